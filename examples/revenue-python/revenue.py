"""Adds up the revenue of each product. Debezium writes the prices, and a shop writes events of many types without keys."""

from dataclasses import dataclass

import statefun_kafka as sf

app = sf.App("shop", backlog_order="time")  # also after an outage, a sale gets the price of its time


@dataclass
class Row:
    cents: int


@dataclass
class Change:
    after: Row | None  # None if the row was deleted


@dataclass
class Sold:
    receipt: str
    units: int


@dataclass
class Refunded:
    receipt: str
    cents: int


@dataclass
class Product:
    price: int | None = None
    revenue: int = 0


prices = sf.Topic("db.public.prices", Change | None, value_format="debezium", first=True)
events = sf.Topic("events", id="product.sku", type_header="type", types={"sold": Sold, "refunded": Refunded}, other_types="skip")


@app.function(topic=[prices, events])
async def product(ctx: sf.Context[Product], message: Change | Sold | Refunded | None) -> None:
    match message:
        case Change(after=Row(cents)):
            ctx.state.price = cents
        case Change() | None:  # the event of a deletion, or its tombstone
            ctx.state.price = None
        case Sold(receipt, units) if ctx.state.price is not None:
            book(ctx, receipt, units * ctx.state.price)
        case Sold(receipt):
            ctx.publish("unpriced", receipt)
        case Refunded(receipt, cents):
            book(ctx, receipt, -cents)


def book(ctx: sf.Context[Product], receipt: str, cents: int) -> None:
    ctx.state.revenue += cents
    ctx.publish("revenue", {"receipt": receipt, "total": ctx.state.revenue})
