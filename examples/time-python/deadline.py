"""An order has 15 minutes to be paid. In both topics, the key is the id of the order."""

from dataclasses import dataclass
from datetime import datetime, timedelta

import statefun_kafka as sf

app = sf.App("deadline")
LIMIT = timedelta(minutes=15)
GRACE = timedelta(seconds=5)


@dataclass
class Deadline:
    pass


@dataclass
class Order:
    due: datetime | None = None
    paid: datetime | None = None
    decided: bool = False


@app.function(topic=["orders", "payments"])
async def order(ctx: sf.Context[Order], message: str | Deadline) -> None:
    state = ctx.state
    if isinstance(message, Deadline):
        decide(ctx, "unpaid")
    elif ctx.message.topic == "orders" and state.due is None:
        state.due = ctx.now() + LIMIT
        ctx.send(order, ctx.id, Deadline(), at=state.due + GRACE)
        settle(ctx)  # the payment may have been read first
    elif ctx.message.topic == "payments" and state.paid is None:
        state.paid = ctx.now()
        settle(ctx)


def settle(ctx: sf.Context[Order]) -> None:
    state = ctx.state
    if state.due is None or state.paid is None:
        return
    if state.paid < state.due and not state.decided:
        decide(ctx, "paid")
    else:
        decide(ctx, "unpaid")  # a late payment may come before the timer
        ctx.publish("results", "refund")


def decide(ctx: sf.Context[Order], result: str) -> None:
    if not ctx.state.decided:
        ctx.state.decided = True
        ctx.publish("results", result)
