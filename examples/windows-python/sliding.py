"""At each payment, counts the payments of the last ten minutes. The key is the card."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Annotated

import statefun_kafka as sf

app = sf.App("sliding", backlog_order="time")
SIZE = timedelta(minutes=10)
GRACE = timedelta(seconds=5)
ALL = 1_000_000  # more than a call can read, so none is left out in silence


@dataclass
class Card:
    counts: Annotated[sf.Map[datetime, int], sf.State(expire_after_write=SIZE + GRACE)] = field(default_factory=sf.Map)


@app.function(topic="payments", prefetch=lambda ctx, _: {"counts": sf.Range(ctx.now() - SIZE, limit=ALL)})
async def card(ctx: sf.Context[Card], payment: str) -> None:
    time = ctx.now()
    end = time + timedelta.resolution
    recent = dict(ctx.state.counts.range(end - SIZE, end, limit=ALL))
    ctx.state.counts[time] = recent.get(time, 0) + 1
    ctx.publish("counts", sum(recent.values()) + 1)
