"""The sink of batches_released_test.go. This must run on the previous release too."""

import os
import sqlite3
from contextlib import closing

import statefun_kafka as sf

NAME = os.environ["APPLICATION"]
app = sf.App(NAME)


@app.batch(topic=f"{NAME}-items", size=8)
def store(ctx: sf.Context, records: list[sf.Record[str]]) -> None:
    with closing(sqlite3.connect(os.environ["DATABASE"], timeout=60)) as db:
        with sf.once(db, records) as new:
            db.execute("CREATE TABLE IF NOT EXISTS entries (entry text)")
            db.executemany("INSERT INTO entries VALUES (?)", [(record.value,) for record in new])
        for record in records:
            (rows,) = db.execute("SELECT count(*) FROM entries WHERE entry = ?", (record.value,)).fetchone()
            ctx.publish(f"{NAME}-receipts", str(rows), key=record.value)
