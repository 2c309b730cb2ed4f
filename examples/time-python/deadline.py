"""An order has 15 minutes to be paid. In both topics, the key is the id of the order."""

from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf

app = sf.App("deadline", backlog_order="time")
LIMIT = timedelta(minutes=15)


@dataclass
class Deadline:
    pass


@dataclass
class Order:
    placed: bool = False
    paid: bool = False
    expired: bool = False


@app.function(topic=["orders", "payments"])
async def order(ctx: sf.Context[Order], message: str | Deadline) -> None:
    state = ctx.state
    if isinstance(message, Deadline) and not state.paid:
        state.expired = True
        ctx.publish("results", "unpaid")
    elif ctx.message.topic == "orders" and not state.placed:
        state.placed = True
        ctx.send(order, ctx.id, Deadline(), after=LIMIT)
        if state.paid:
            ctx.publish("results", "paid")
    elif ctx.message.topic == "payments" and not state.paid:
        state.paid = True
        if state.placed:
            ctx.publish("results", "refund" if state.expired else "paid")
