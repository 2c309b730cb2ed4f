"""A sum of each customer's orders, in the shapes of ../shapes.go. BENCH_TARGET names one."""

import os
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated

import statefun_kafka as sf

INPUT, OUTPUT, TARGET = (os.environ[f"BENCH_{name}"] for name in ("IN", "OUT", "TARGET"))
SHAPE = TARGET.removesuffix("-time")

app = sf.App("bench", backlog_order="time") if TARGET.endswith("time") else sf.App("bench")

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


def add(ctx: sf.Context[Customer], order: Order) -> None:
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
