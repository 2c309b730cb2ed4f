"""The sink of docs/write/database.md, and a map without state. BENCH_TARGET names one."""

import os
from dataclasses import dataclass

import psycopg
import statefun_kafka as sf

INPUT, OUTPUT, TARGET = (os.environ[f"BENCH_{name}"] for name in ("IN", "OUT", "TARGET"))

app = sf.App("bench")


@dataclass
class Order:
    seq: int
    cents: int


@dataclass
class Total:
    seq: int
    count: int
    cents: int


if TARGET == "postgres":

    @app.batch(topic=INPUT, size=5000)
    def store(ctx: sf.Context, records: list[sf.Record[Order]]) -> None:
        with (
            psycopg.connect() as db,
            sf.once(db, records) as new,
            db.cursor().copy("COPY orders (seq, customer, cents) FROM STDIN") as copy,
        ):
            for record in new:
                copy.write_row((record.value.seq, record.key, record.value.cents))

else:

    @app.batch(topic=INPUT, size=5000)
    async def check(ctx: sf.Context, records: list[sf.Record[Order]]) -> None:
        for record in records:
            ctx.publish(OUTPUT, Total(record.value.seq, 1, record.value.cents), key=record.key)
