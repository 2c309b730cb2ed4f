"""Counts the visits of each page in each minute. The key is the page."""

from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf

app = sf.App("window", backlog_order="time")
SIZE = timedelta(minutes=1)


@dataclass
class Visits:
    count: int = 0

    def add(self, visit: str) -> None:
        self.count += 1


@app.window(topic="visits", size=SIZE)
async def page(ctx: sf.Context, window: sf.Window[Visits]) -> None:
    ctx.publish("counts", {"start": window.start, "visits": window.value.count})
