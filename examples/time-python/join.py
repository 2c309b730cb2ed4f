"""Pairs each click with each purchase that is less than ten minutes away from it. In both topics, the key is the customer."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

import statefun_kafka as sf

app = sf.App("join", backlog_order="time")
WITHIN = timedelta(minutes=10)
GRACE = timedelta(seconds=5)


@dataclass
class Event:
    topic: str | None
    time: datetime
    value: str


@dataclass
class Forget:
    pass


@dataclass
class Recent:
    events: list[Event] = field(default_factory=list)


@app.function(topic=["clicks", "purchases"])
async def customer(ctx: sf.Context[Recent], message: str | Forget) -> None:
    if isinstance(message, Forget):
        ctx.state.events = [each for each in ctx.state.events if each.time + WITHIN + GRACE > ctx.now()]
        if not ctx.state.events:
            ctx.forget()  # An empty list would be stored for ever.
        return
    new = Event(ctx.message.topic, ctx.now(), message)
    for old in ctx.state.events:
        if old.topic != new.topic and abs(new.time - old.time) < WITHIN:
            click, purchase = (new, old) if new.topic == "clicks" else (old, new)
            ctx.publish("pairs", {"click": click.value, "purchase": purchase.value})
    ctx.state.events.append(new)
    ctx.send(customer, ctx.id, Forget(), at=new.time + WITHIN + GRACE)
