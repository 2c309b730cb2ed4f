"""Writes the offsets from START to before STOP. A test runs it with the SDK of a release: turn.py DATABASE NAME START STOP."""

import sqlite3
import sys
from contextlib import closing

import psycopg
import statefun_kafka as sf
from statefun_kafka._app.records import Batch, Origin

url, name, start, stop = sys.argv[1:]
records = [sf.Record(None, n, offset=n, _origin=Origin(name, "a", 0, 0)) for n in range(int(start), int(stop))]
connect = psycopg.connect if url.startswith("postgresql:") else sqlite3.connect
with closing(connect(url)) as db, sf.once(db, Batch("shop/store", records, False)) as new:
    for each in new:
        db.execute(f"INSERT INTO numbers VALUES ({each.value})")
