"""Pairs each click with each purchase that is less than ten minutes away from it. In both topics, the key is the customer."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import statefun_kafka as sf

app = sf.App("join")
WITHIN = timedelta(minutes=10)
GRACE = timedelta(seconds=5)
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass
class Event:
    topic: str | None
    time: datetime
    value: str


@dataclass
class Forget:
    period: str


@dataclass
class Recent:
    events: list[Event] = field(default_factory=list)


@app.function(topic=["clicks", "purchases"])
async def customer(ctx: sf.Context, message: str | Forget) -> None:
    if isinstance(message, Forget):  # only a timer of this function shows that both topics have been read so far
        ctx.send(period, message.period, message)
        return
    own = (ctx.now() - EPOCH) // WITHIN
    for number in [own] if ctx.message.topic == "clicks" else [own - 1, own, own + 1]:
        id = f"{number}/{ctx.id}"
        ctx.send(period, id, Event(ctx.message.topic, ctx.now(), message))
        ctx.send(customer, ctx.id, Forget(id), at=EPOCH + (number + 2) * WITHIN + GRACE)


@app.function
async def period(ctx: sf.Context[Recent], message: Event | Forget) -> None:
    """Has a customer's clicks of ten minutes, and the purchases around them."""
    if isinstance(message, Forget):
        ctx.state = Recent()
        return
    for old in ctx.state.events:
        if old.topic != message.topic and abs(message.time - old.time) < WITHIN:
            click, purchase = (message, old) if message.topic == "clicks" else (old, message)
            ctx.publish("pairs", {"click": click.value, "purchase": purchase.value}, key=ctx.id.partition("/")[2])
    ctx.state.events.append(message)
