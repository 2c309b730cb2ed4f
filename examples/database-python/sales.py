"""Writes each sale, and each shop's total of the day, to the SQLite file sales.db."""

import sqlite3
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime, timedelta

import statefun_kafka as sf

# The program reads its own topic days. By time, a restart would write old timestamps there, which status reports.
# The totals are the same in both orders, because a sale's timestamp selects its day.
app = sf.App("sales", backlog_order="arrival")

TABLES = """
CREATE TABLE IF NOT EXISTS sales (shop text, cents integer);
CREATE TABLE IF NOT EXISTS days (shop text, day text, part text, revision integer, cents integer, PRIMARY KEY (shop, day, part));
"""
UPSERT = """INSERT INTO days VALUES (?, ?, ?, ?, ?) ON CONFLICT (shop, day, part)
    DO UPDATE SET revision = excluded.revision, cents = excluded.cents WHERE days.revision < excluded.revision"""


@dataclass
class Sale:
    cents: int


@dataclass
class Total:
    cents: int = 0

    def add(self, sale: Sale) -> None:
        self.cents += sale.cents


@dataclass
class Day:
    start: datetime
    part: str
    revision: int
    value: Total


def connect() -> closing[sqlite3.Connection]:
    """Partitions run side by side in threads, so each call has its own connection."""
    db = sqlite3.connect("sales.db")
    db.executescript(TABLES)
    return closing(db)


@app.batch(topic="sales")
def store_sales(ctx: sf.Context, records: list[sf.Record[Sale]]) -> None:
    with connect() as db, sf.once(db, records) as new:
        db.executemany("INSERT INTO sales VALUES (?, ?)", [(r.key, r.value.cents) for r in new])


@app.window(topic="sales", size=timedelta(days=1), early=timedelta(seconds=1), parts=True)
def daily(ctx: sf.Context, window: sf.Window[Total]) -> None:
    ctx.publish("days", window)


@app.batch(topic="days")
def store_days(ctx: sf.Context, records: list[sf.Record[Day]]) -> None:
    with connect() as db, sf.once(db, records) as new:
        db.executemany(UPSERT, [(r.key, str(r.value.start.date()), r.value.part, r.value.revision, r.value.value.cents) for r in new])


if __name__ == "__main__":
    with connect() as db:
        print("sales:", *db.execute("SELECT * FROM sales"))
        print("totals:", *db.execute("SELECT shop, sum(cents) FROM days GROUP BY shop"))
