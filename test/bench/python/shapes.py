"""A sum of each customer's orders, in the shapes of ../shapes.go. BENCH_TARGET names one."""

import os
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Annotated

import statefun_kafka as sf

INPUT, OUTPUT, TARGET = (os.environ[f"BENCH_{name}"] for name in ("IN", "OUT", "TARGET"))
SHAPE = TARGET.removesuffix("-time")

app = sf.App("bench", backlog_order="time" if TARGET.endswith("time") else "arrival")

WITHIN = timedelta(minutes=10)

Number = int


@dataclass
class Order:
    seq: int
    customer: str
    cents: int


if not TYPE_CHECKING:  # A type checker allows one meaning for each name.
    if SHAPE == "ttl":
        Number = Annotated[int, sf.State(expire_after_write=timedelta(days=30))]
    elif SHAPE == "pydantic":
        import pydantic

        Order = pydantic.create_model("Order", seq=(int, ...), customer=(str, ...), cents=(int, ...))


@dataclass
class Total:
    seq: int
    count: int
    cents: int


@dataclass
class Customer:
    count: Number = 0
    cents: Number = 0


@dataclass
class Late:
    pass


@dataclass
class Checked:
    order: Order


@dataclass
class Seen(Customer):
    orders: Annotated[sf.Map[int, bool], sf.State(expire_after_write=timedelta(days=1))] = field(default_factory=sf.Map)


@dataclass
class Recent(Customer):
    orders: Annotated[sf.Map[tuple[datetime, int], int], sf.State(expire_after_write=WITHIN)] = field(default_factory=sf.Map)


def add(ctx: sf.Context[Customer] | sf.Context[Seen] | sf.Context[Recent], order: Order) -> None:
    state = ctx.state
    state.count += 1
    state.cents += order.cents
    ctx.publish(OUTPUT, Total(order.seq, state.count, state.cents))


async def customer(ctx: sf.Context[Customer], order: Order) -> None:
    add(ctx, order)


if SHAPE == "stateless":

    @app.function(topic=INPUT)
    async def check(ctx: sf.Context, order: Order) -> None:
        ctx.publish(OUTPUT, Total(order.seq, 1, order.cents))

elif SHAPE == "deadline":

    @app.function(topic=INPUT)
    async def deadline(ctx: sf.Context[Customer], message: Order | Late) -> None:
        if isinstance(message, Order):
            add(ctx, message)
            ctx.send(deadline, ctx.id, Late(), after=timedelta(hours=3))

elif SHAPE == "debounce":

    @app.function(topic=INPUT)
    async def debounce(ctx: sf.Context[Customer], message: Order | Late) -> None:
        if isinstance(message, Order):
            add(ctx, message)
            ctx.cancel("save")
            ctx.send(debounce, ctx.id, Late(), after=timedelta(seconds=30), token="save")

elif SHAPE == "duplicates":

    @app.function(topic=INPUT, prefetch=lambda order: {"orders": [order.seq]})
    async def unique(ctx: sf.Context[Seen], order: Order) -> None:
        if order.seq not in ctx.state.orders:
            ctx.state.orders[order.seq] = True
            add(ctx, order)

elif SHAPE == "join":

    def partners(ctx: sf.Context[Recent], order: Order) -> dict[str, list[sf.Range]]:
        return {"orders": [sf.Range((ctx.now() - WITHIN,), (ctx.now() + WITHIN,), limit=1000)]}

    @app.function(topic=INPUT, prefetch=partners)
    async def join(ctx: sf.Context[Recent], order: Order) -> None:
        now = ctx.now()
        pairs = sum(1 for _ in ctx.state.orders.range((now - WITHIN,), (now + WITHIN,), limit=1000))
        ctx.state.orders[now, order.seq] = pairs
        add(ctx, order)

elif SHAPE == "cycle":

    @app.function(topic=INPUT)
    async def ask(ctx: sf.Context[Customer], message: Order | Checked) -> None:
        if isinstance(message, Order):
            ctx.send(answer, ctx.id, message)
        else:
            add(ctx, message.order)

    @app.function
    async def answer(ctx: sf.Context, order: Order) -> None:
        ctx.send(ask, ctx.id, Checked(order))

elif SHAPE == "chain":
    second = app.function(customer)

    @app.function(topic=INPUT)
    async def route(ctx: sf.Context, order: Order) -> None:
        ctx.send(second, order.customer, order)

else:
    app.function(topic=sf.Topic(INPUT, id="customer") if SHAPE == "field" else INPUT)(customer)

if SHAPE == "beside":

    @app.function(topic=f"{OUTPUT}-side")
    async def other(ctx: sf.Context[Customer], value: sf.Value) -> None:
        ctx.state.count += 1
