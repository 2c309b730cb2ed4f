"""Pairs each click with each purchase that is less than ten minutes away from it. In both topics, the key is the customer."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Annotated

import statefun_kafka as sf

app = sf.App("join", backlog_order="time")
WITHIN = timedelta(minutes=10)
GRACE = timedelta(seconds=5)
ALL = 1_000_000  # more than a call can read, so too many partners fail the call and none is left out

# The id of the message keeps records of the same time apart. It can be too long for a key, so the key has its hash.
Records = Annotated[sf.Map[tuple[datetime, str], str], sf.State(expire_after_write=WITHIN + GRACE)]


@dataclass
class Recent:
    clicks: Records = field(default_factory=sf.Map)
    purchases: Records = field(default_factory=sf.Map)


def prefetch(ctx: sf.Context[Recent], value: str) -> dict[str, list[sf.Range]]:
    others = "purchases" if ctx.message.topic == "clicks" else "clicks"
    return {others: [sf.Range((ctx.now() - WITHIN,), (ctx.now() + WITHIN,), limit=ALL)]}


@app.function(topic=["clicks", "purchases"], prefetch=prefetch)
async def customer(ctx: sf.Context[Recent], value: str) -> None:
    now, is_click = ctx.now(), ctx.message.topic == "clicks"
    own, others = (ctx.state.clicks, ctx.state.purchases) if is_click else (ctx.state.purchases, ctx.state.clicks)
    for _, partner in others.range((now - WITHIN + timedelta.resolution,), (now + WITHIN,), limit=ALL):
        click, purchase = (value, partner) if is_click else (partner, value)
        ctx.publish("pairs", {"click": click, "purchase": purchase})
    own[now, sha256(ctx.message.id.encode()).hexdigest()] = value
