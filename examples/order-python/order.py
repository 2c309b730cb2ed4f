"""A saga: an order reserves an article, then charges a card. If a step fails or takes too long, the earlier ones are undone."""

from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf

app = sf.App("shop", backlog_order="arrival")  # so that an order from a backlog still gets its whole time limit

TIME_LIMIT = timedelta(minutes=1)
CARD_LIMIT = 10_000  # cents


@dataclass
class Place:
    article: str
    cents: int


@dataclass
class Reserve:
    pass


@dataclass
class Reserved:
    ok: bool


@dataclass
class Release:
    pass


@dataclass
class Charge:
    cents: int


@dataclass
class Charged:
    ok: bool


@dataclass
class Refund:
    pass


@dataclass
class TooLate:
    pass


@dataclass
class Order:
    step: str = "new"
    article: str = ""
    cents: int = 0


@app.function(topic="orders", times_out=["stock", "card"])  # TooLate fires also while these fail
async def order(ctx: sf.Context[Order], message: Place | Reserved | Charged | TooLate) -> None:
    """One address for each order."""
    state = ctx.state
    match state.step, message:
        case "new", Place(article, cents):
            state.step, state.article, state.cents = "reserving", article, cents
            ctx.send(stock, article, Reserve())
            ctx.send(order, ctx.id, TooLate(), after=TIME_LIMIT, token="late")
        case "reserving", Reserved(True):
            state.step = "charging"
            ctx.send(card, ctx.id, Charge(state.cents))
        case "reserving", Reserved(False) | TooLate():
            finish(ctx, "refused")
        case "charging", Charged(True):
            finish(ctx, "paid")
        case "charging", Charged(False) | TooLate():
            ctx.send(card, ctx.id, Refund())  # arrives after the charge: one sender's messages keep their order
            ctx.send(stock, state.article, Release())
            finish(ctx, "refused")
        case "refused", Reserved(True):  # the stock answered too late
            ctx.send(stock, state.article, Release())
        case _:  # an order that was placed twice, a late answer of the card, or a timer that was due when it was cancelled
            pass


def finish(ctx: sf.Context[Order], result: str) -> None:
    ctx.state.step = result
    ctx.cancel("late")
    ctx.publish("results", result)


@dataclass
class Stock:
    left: int = 5


@app.function
async def stock(ctx: sf.Context[Stock], message: Reserve | Release) -> None:
    """One address for each article, of which there are five at first."""
    match message:
        case Reserve() if ctx.state.left > 0:
            ctx.state.left -= 1
            ctx.reply(Reserved(True))
        case Reserve():
            ctx.reply(Reserved(False))
        case Release():
            ctx.state.left += 1


@dataclass
class Payment:
    cents: int = 0


@app.function
async def card(ctx: sf.Context[Payment], message: Charge | Refund) -> None:
    """One address for the payment of each order. A real one would ask a bank, with ctx.request."""
    match message:
        case Charge(cents) if cents <= CARD_LIMIT:
            ctx.state.cents = cents
            ctx.reply(Charged(True))
        case Charge():
            ctx.reply(Charged(False))
        case Refund():
            ctx.state.cents = 0
