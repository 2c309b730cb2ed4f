"""Counts the visits of each page in each minute. The key is the page."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import statefun_kafka as sf

app = sf.App("window")
SIZE = timedelta(minutes=1)
GRACE = timedelta(seconds=5)
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass
class Close:
    pass


@dataclass
class Windows:
    counts: dict[datetime, int] = field(default_factory=dict)  # by the start of the window


@app.function(topic="visits")
async def page(ctx: sf.Context[Windows], message: str | Close) -> None:
    counts = ctx.state.counts
    for start in sorted(counts):  # a later record closes windows too, so that they do not pile up in a backlog
        if start + SIZE + GRACE <= ctx.now():
            ctx.publish("counts", {"start": start, "visits": counts.pop(start)})
    if isinstance(message, str):
        start = ctx.now() - (ctx.now() - EPOCH) % SIZE
        if start not in counts:
            ctx.send(page, ctx.id, Close(), at=start + SIZE + GRACE)
        counts[start] = counts.get(start, 0) + 1
