"""The sum of each id's payments in each window. peers/quix/programs.py has the same program on Quix Streams."""

import os
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import statefun_kafka as sf

INPUT, OUTPUT = os.environ["BENCH_IN"], os.environ["BENCH_OUT"]
SIZE = timedelta(milliseconds=int(os.environ["BENCH_TARGET"].removeprefix("window-")))

app = sf.App("bench", backlog_order="time" if os.environ["BENCH_SCENARIO"].endswith("-time") else "arrival")


@dataclass
class Payment:
    time: int  # in milliseconds
    cents: int


@dataclass
class Sum:
    cents: int = 0

    def add(self, payment: Payment) -> None:
        self.cents += payment.cents


def time_of(payment: Payment) -> datetime:
    return datetime.fromtimestamp(payment.time / 1000, UTC)


@app.window(topic=INPUT, size=SIZE, grace=timedelta(0), time=time_of)
async def sums(ctx: sf.Context, window: sf.Window[Sum]) -> None:
    if window.value.cents:  # A payment of 0 only serves to close a window of Quix Streams.
        start, end = int(window.start.timestamp()) * 1000, int(window.end.timestamp()) * 1000
        ctx.publish(OUTPUT, {"start": start, "end": end, "cents": window.value.cents})
