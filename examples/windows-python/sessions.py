"""Counts the clicks of each session, which ends after 30 minutes without a click. The key is the visitor."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

import statefun_kafka as sf

app = sf.App("sessions", backlog_order="time")
GAP = timedelta(minutes=30)
GRACE = timedelta(seconds=5)


@dataclass
class Session:
    first: datetime
    last: datetime
    clicks: int


@dataclass
class Visitor:
    sessions: list[Session] = field(default_factory=list)


@app.function(topic="clicks")
async def visitor(ctx: sf.Context[Visitor], message: str | Session) -> None:
    sessions, time = ctx.state.sessions, ctx.now()
    if isinstance(message, str):
        new = Session(time, time, 1)
        for near in [each for each in sessions if each.first - GAP < time < each.last + GAP]:
            sessions.remove(near)
            new = Session(min(new.first, near.first), max(new.last, near.last), new.clicks + near.clicks)
        sessions.append(new)
        ctx.send(visitor, ctx.id, new, after=GAP + GRACE)
    elif message in sessions:  # no click has changed the session since
        sessions.remove(message)
        ctx.publish("sessions", message)
        if not sessions:
            ctx.forget()
