"""Saves the last text of a document when nobody has edited it for 30 seconds. The key is the document."""

from dataclasses import dataclass
from datetime import datetime, timedelta

import statefun_kafka as sf

app = sf.App("debounce")
QUIET = timedelta(seconds=30)
GRACE = timedelta(seconds=5)


@dataclass
class Save:
    due: datetime


@dataclass
class Draft:
    text: str | None = None
    due: datetime | None = None


@app.function(topic="edits")
async def document(ctx: sf.Context[Draft], message: str | Save) -> None:
    if isinstance(message, Save):
        if message.due == ctx.state.due:  # a cancelled timer may still arrive
            save(ctx)
        return
    if ctx.state.due and ctx.state.due <= ctx.now():  # this edit has overtaken the timer
        save(ctx)
    due = ctx.now() + QUIET
    ctx.state = Draft(message, due)
    ctx.cancel("save")
    ctx.send(document, ctx.id, Save(due), at=due + GRACE, token="save")


def save(ctx: sf.Context[Draft]) -> None:
    ctx.publish("saved", ctx.state.text)
    ctx.state = Draft()
