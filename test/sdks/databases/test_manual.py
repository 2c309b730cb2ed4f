"""Runs the mirror and the statements that the manual shows, on the PostgreSQL at DATABASE_PORT."""

import os
import random
import re
import runpy
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
import statefun_kafka as sf
from statefun_kafka._app.once import TABLE
from statefun_kafka._app.records import Batch, Origin

DOCS = Path(__file__).parents[3] / "docs"
LOGIN = {
    "PGHOST": "127.0.0.1",
    "PGHOSTADDR": "127.0.0.1",
    "PGPORT": os.environ["DATABASE_PORT"],
    "PGUSER": "postgres",
    "PGDATABASE": "postgres",
}


def block_after(heading, page, language):
    return re.search(rf"\n## {heading}\n.*?```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)[1]


@pytest.fixture
def db(monkeypatch):
    for name, value in LOGIN.items():
        monkeypatch.setenv(name, value)
    with psycopg.connect(autocommit=True) as db:
        db.execute("DROP TABLE IF EXISTS customers, statefun_written CASCADE")
        db.execute(block_after("Mirror a topic", "write/database.md", "sql"))
        yield db


@pytest.fixture
def give(db, tmp_path, monkeypatch):
    """Calls the mirror with the fields of customers, which lie in a partition from an offset on."""
    (file := tmp_path / "mirror.py").write_text(block_after("Mirror a topic", "write/database.md", "python"))
    monkeypatch.setattr(sf.App, "batch", lambda *_, **__: lambda function: function)  # The test kit has only one partition.
    mirror = runpy.run_path(str(file))

    def give(partition, offset, *customers):
        origin = Origin("customers", "ID", partition, 0)
        records = [sf.Record(None, mirror["Customer"](*each), offset=n, _origin=origin) for n, each in enumerate(customers, offset)]
        mirror["store"](None, Batch("customers-sink/store", records, False))

    yield give
    mirror["engine"].dispose()


def live(db):
    return dict(db.execute("SELECT * FROM live_customers").fetchall())


def test_the_mirror_takes_a_repeated_call_and_a_row_twice_in_a_batch(db, give):
    for _ in range(2):
        give(0, 0, (1, 1, "Ada"), (1, 3, "Ada L."), (1, 2, "A."))
    assert live(db) == {1: "Ada L."}


def test_the_mirror_follows_a_key_to_another_partition(db, give):
    give(0, 100, (1, 1, "old"))
    give(3, 0, (1, 3, "new"))
    give(0, 101, (1, 2, "late"))
    assert live(db) == {1: "new"}


def test_a_deleted_row_stays_deleted_when_a_reset_completes_a_restored_database(db, give):
    log = (1, 1, "Ada"), (2, 1, "Bob"), (2, 2, None, True)
    give(0, 0, log[0])
    give(0, 2, log[2])  # The restored database lacks the record before this one, and the sink has gone on.
    give(0, 0, *log)
    assert live(db) == {1: "Ada"}


def test_partitions_that_update_the_same_rows_do_not_deadlock(db, give):
    def write(partition):
        barrier.wait()
        give(partition, 0, *((id, partition, str(partition)) for id in random.Random(partition).sample(range(200), 200)))

    db.execute(TABLE)  # To create it would put the calls in order.
    barrier = threading.Barrier(4)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(write, range(4)))
    assert live(db) == dict.fromkeys(range(200), "3")


def test_the_reference_has_the_table_of_once():
    assert block_after("The table of offsets", "reference/once.md", "sql").partition(";")[0].split() == TABLE.split()


def test_new_records_at_the_offsets_of_lost_ones_are_written_after_the_ranges_are_cut(db, give):
    give(3, 499, (1, 1, "kept"), (2, 1, "lost"))
    give(3, 502, (3, 1, "lost"))
    db.execute(block_after("After the brokers' disks are restored", "reference/once.md", "sql"))
    give(3, 499, *((id, 2, "new") for id in (1, 2, 4, 3)))
    assert live(db) == {1: "kept", 2: "new", 3: "new", 4: "new"}
