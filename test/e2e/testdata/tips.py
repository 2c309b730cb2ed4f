"""The windows of windows_released_test.go. This must run on the previous release too, and tips/main.go does the same in Go."""

import os
from dataclasses import dataclass
from datetime import datetime, timedelta

import statefun_kafka as sf

NAME = os.environ["APPLICATION"]
app = sf.App(NAME, backlog_order="arrival")


@dataclass
class Fare:
    time: datetime
    tip: int


@dataclass
class Tips:
    cents: int = 0

    def add(self, fare: Fare) -> None:
        self.cents += fare.tip


@app.window(
    topic=f"{NAME}-items",
    size=timedelta(days=1),
    time=lambda fare: fare.time,
    grace=timedelta(milliseconds=50),
    early=timedelta(milliseconds=1),
)
def driver(ctx: sf.Context, window: sf.Window[Tips]) -> None:
    ctx.publish(f"{NAME}-receipts", window)
