"""Does the same as store.go."""

import os
import time
from dataclasses import dataclass
from pathlib import Path

import psycopg
import statefun_kafka as sf

REFUSED = 77
LINGERING = 0.1

app = sf.App("python")


@sf.typename("shop/Order")
@dataclass
class Order:
    n: int


@app.batch("store-python", topic="orders", size=200)
def store(ctx: sf.Context, records: list[sf.Record[Order]]) -> None:
    for r in records:
        ctx.publish("python", str(r.value.n))
    with psycopg.connect(os.environ["DATABASE_URL"]) as db, sf.once(db, records) as new:
        values, places = [r.value.n for r in new], [f"{r.partition}/{r.offset}" for r in new]
        db.execute("INSERT INTO orders SELECT 'python', unnest(%s::int[]), unnest(%s::text[])", (values, places))
        if REFUSED in values and not Path("repaired").exists():
            raise sf.InvalidMessage("the order is refused")
        time.sleep(LINGERING)
        db.execute("INSERT INTO repeats VALUES ('python', %s)", (len(records) - len(new),))
    time.sleep(LINGERING)
