"""Finds the driver with the most tips in each hour. The key of a fare is its driver."""

from datetime import datetime, timedelta

import statefun_kafka as sf
from msgspec import Struct

app = sf.App("taxi", backlog_order="time")


class Fare(Struct):
    time: datetime
    tip: int


class Total(Struct, order=True):
    cents: int
    driver: str
    hour: datetime


class Tips(Struct):
    cents: int = 0

    def add(self, fare: Fare) -> None:
        self.cents += fare.tip


class Best(Struct):
    total: Total | None = None

    def add(self, total: Total) -> None:
        self.total = max(total, self.total or total)


@app.window(topic="fares", size=timedelta(hours=1), time=lambda fare: fare.time)
async def driver(ctx: sf.Context, window: sf.Window[Tips]) -> None:
    ctx.send(best, "all", Total(window.value.cents, ctx.id, window.start))


@app.window(size=timedelta(hours=1), time=lambda total: total.hour)
async def best(ctx: sf.Context, window: sf.Window[Best]) -> None:
    ctx.publish("best", window.value.total)
