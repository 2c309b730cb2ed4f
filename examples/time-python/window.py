"""Counts the visits of each page in each minute. The key is the page."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import statefun_kafka as sf

app = sf.App("window", backlog_order="time")
SIZE = timedelta(minutes=1)
GRACE = timedelta(seconds=5)
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass
class Close:
    start: datetime


@dataclass
class Windows:
    counts: dict[datetime, int] = field(default_factory=dict)  # by the start of the window


@app.function(topic="visits")
async def page(ctx: sf.Context[Windows], message: str | Close) -> None:
    counts = ctx.state.counts
    if isinstance(message, Close):
        ctx.publish("counts", {"start": message.start, "visits": counts.pop(message.start)})
        if not counts:
            ctx.forget()
        return
    start = ctx.now() - (ctx.now() - EPOCH) % SIZE
    if start not in counts:
        ctx.send(page, ctx.id, Close(start), at=start + SIZE + GRACE)
    counts[start] = counts.get(start, 0) + 1
