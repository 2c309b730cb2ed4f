"""The totals of a customer's orders. peers/quix/programs.py has the same program on Quix Streams."""

import os
from dataclasses import dataclass, field

import statefun_kafka as sf

INPUT, OUTPUT, TARGET = (os.environ[f"BENCH_{name}"] for name in ("IN", "OUT", "TARGET"))

app = sf.App("bench")


@dataclass
class Order:
    seq: int
    id: str
    cents: int
    article: str
    country: str


@dataclass
class Total:
    seq: int
    count: int
    cents: int


@dataclass
class Customer:
    count: int = 0
    cents: int = 0


@dataclass
class CustomerWithOrders(Customer):
    seen: sf.Map[str, bool] = field(default_factory=sf.Map)


async def totals(ctx: sf.Context[Customer], order: Order) -> None:
    state = ctx.state
    state.count += 1
    state.cents += order.cents
    ctx.publish(OUTPUT, Total(order.seq, state.count, state.cents))


async def deduplicated(ctx: sf.Context[CustomerWithOrders], order: Order) -> None:
    state = ctx.state
    if order.id not in state.seen:
        state.seen[order.id] = True
        state.count += 1
        state.cents += order.cents
    ctx.publish(OUTPUT, Total(order.seq, state.count, state.cents))


if TARGET == "map":
    app.function(topic=INPUT)(deduplicated)
elif TARGET == "prefetch":
    app.function(topic=INPUT, prefetch=lambda order: {"seen": [order.id]})(deduplicated)
else:
    app.function(topic=INPUT)(totals)
