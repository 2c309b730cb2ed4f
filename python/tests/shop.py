"""The functions of the tests: a cart with a reminder, an order that reserves and pays, and one for what is rare."""

import uuid
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Annotated

import statefun_kafka as sf

app = sf.App("shop", backlog_order="arrival")


@dataclass
class Item:
    name: str


@dataclass
class Reminder:
    pass


@dataclass
class Cart:
    names: list[str] = field(default_factory=list)


@app.function(topic="items")
async def cart(ctx: sf.Context[Cart], message: Item | Reminder) -> None:
    if isinstance(message, Item):
        ctx.state.names.append(message.name)
        ctx.cancel("reminder")
        ctx.send(cart, ctx.id, Reminder(), after=timedelta(seconds=5), token="reminder")
    else:
        ctx.publish("mails", "In your cart: " + ", ".join(ctx.state.names))


@sf.typename("bank/Charge")
@dataclass
class Charge:
    order: str


@dataclass
class Paid:
    pass


@dataclass
class Take:
    order: str


@dataclass
class Taken:
    left: int


@dataclass
class TooLate:
    pass


@dataclass
class Order:
    step: str = "new"
    article: str | None = None


bank: sf.Function[Charge] = sf.Function("bank/card")


@app.function(topic="orders", times_out=["stock"])
async def order(ctx: sf.Context[Order], message: str | Taken | Paid | TooLate) -> None:
    """An order of one article: it takes the article, then the money, in a minute altogether."""
    state = ctx.state
    if isinstance(message, str):
        state.step, state.article = "taking", message
        ctx.send(stock, message, Take(ctx.id))
        ctx.send(order, ctx.id, TooLate(), after=timedelta(minutes=1), token="late")
    elif isinstance(message, Taken) and state.step == "taking":
        state.step = "paying"
        ctx.send(bank, "card", Charge(ctx.id))
    elif isinstance(message, Paid) and state.step == "paying":
        state.step = "paid"
        ctx.cancel("late")
    elif isinstance(message, TooLate) and state.step in ("taking", "paying"):
        state.step = "refused"


@dataclass
class Stock:
    left: int = 10


@app.function
def stock(ctx: sf.Context[Stock], message: Take) -> None:
    ctx.state.left -= 1
    ctx.reply(Taken(ctx.state.left))


@dataclass
class Everything:
    text: str = ""
    number: int = 0
    ratio: float = 0.5
    flag: bool = False
    data: bytes = b""
    when: datetime | None = None
    old: Annotated[list[str], sf.State(name="names", type="example/Names")] = field(default_factory=list)
    short: Annotated[str, sf.State(expire_after_write=timedelta(seconds=4))] = ""
    called: Annotated[str, sf.State(expire_after_call=timedelta(seconds=4))] = ""


@app.function(topic=["numbers", "more-numbers"])
async def everything(ctx: sf.Context[Everything], message: int | sf.Value) -> None:
    state = ctx.state
    if isinstance(message, sf.Value):
        ctx.publish("values", message.data, key=message.typename, headers={"a": "1", "b": None}, timestamp=ctx.now())
    elif message == 0:
        ctx.publish("seen", state)
    elif message == 1:
        state.text, state.number, state.ratio, state.flag, state.data = "grüße", -(2**40), 1.5, True, b"\x00\xff"
        state.when, state.old, state.short, state.called = ctx.now(), ["a"], "s", "c"
    elif message == 2:
        ctx.state = Everything()
    elif message == 3:
        ctx.publish("ids", f"{ctx.message.id} {ctx.random().random()} {ctx.now().isoformat()}")
        ctx.send(everything, ctx.id + "-next", 4)
    elif message == 4:
        ctx.publish("ids", ctx.message.id)
    elif message == 5:
        ctx.publish("ids", str(uuid.uuid4()))
    elif message == 6:
        raise sf.Busy("the bank is busy", after=timedelta(seconds=2))
    elif message == 7:
        ctx.request("bank", sf.Request(path="charges", json={"cents": 5}, key="p-1", tag={"id": ctx.id}))
    elif message == 8:
        ctx.forward(everything, ctx.id + "-next") if ctx.id == "x" else ctx.publish("ids", f"{ctx.message.id} {ctx.message.offset}")
