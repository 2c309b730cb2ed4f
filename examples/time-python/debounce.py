"""Saves the last text of a document when nobody has edited it for 30 seconds. The key is the document."""

from dataclasses import dataclass
from datetime import datetime, timedelta

import statefun_kafka as sf

app = sf.App("debounce", backlog_order="time")
QUIET = timedelta(seconds=30)


@dataclass
class Save:
    pass


@dataclass
class Draft:
    text: str | None = None
    due: datetime | None = None


@app.function(topic="edits")
async def document(ctx: sf.Context[Draft], message: str | Save) -> None:
    if isinstance(message, str):
        ctx.state = Draft(message, ctx.now() + QUIET)
        ctx.cancel("save")
        ctx.send(document, ctx.id, Save(), after=QUIET, token="save")
    elif ctx.now() == ctx.state.due:  # a cancelled timer may still arrive
        ctx.publish("saved", ctx.state.text)
        ctx.state = Draft()
