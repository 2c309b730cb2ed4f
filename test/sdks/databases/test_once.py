"""Tries once with the habits of users, on SQLite and on the PostgreSQL at DATABASE_PORT."""

import os
import sqlite3
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Any, NamedTuple

import django.db
import psycopg
import pytest
import sqlalchemy as sa
import statefun_kafka as sf
from django.conf import settings
from sqlalchemy import orm
from statefun_kafka._app.records import Batch, Origin
from statefun_kafka.testing import TestKit

FOLDER = tempfile.TemporaryDirectory()
FILE, PORT = f"{FOLDER.name}/db", os.environ["DATABASE_PORT"]
SERVER = f"postgres@127.0.0.1:{PORT}/postgres"
ALL = list(range(6))

LOGIN = {"NAME": "postgres", "USER": "postgres", "HOST": "127.0.0.1", "PORT": PORT}
settings.configure(
    DATABASES={
        "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": FILE, "OPTIONS": {"timeout": 60}},
        "postgres": {"ENGINE": "django.db.backends.postgresql", "CONN_MAX_AGE": None, **LOGIN},
    }
)
django.setup()


class User(NamedTuple):
    db: Any  # what once gets
    sql: Callable[[str], Any]
    driver: Callable[[], Any]

    def insert(self, values):
        for n in values:
            self.sql(f"INSERT INTO numbers VALUES ({n})")


class Database(NamedTuple):
    is_postgres: bool
    library: str

    def open(self, autocommit=False):
        if self.is_postgres:
            return psycopg.connect(f"postgresql://{SERVER}", autocommit=autocommit)
        return sqlite3.connect(FILE, timeout=60, isolation_level=None if autocommit else "DEFERRED")

    @contextmanager
    def connect(self):
        if self.library == "Django":
            with closing(django.db.connections["postgres"] if self.is_postgres else django.db.connection) as db:
                yield User(db, lambda text: db.cursor().execute(text), lambda: db.connection)
        elif self.library in ("Connection", "Session"):
            engine = sa.create_engine(
                "postgresql+psycopg://" if self.is_postgres else "sqlite://", creator=self.open, poolclass=sa.NullPool
            )
            with orm.Session(engine) if self.library == "Session" else engine.connect() as db:
                connection = db.connection if self.library == "Session" else lambda: db
                yield User(db, lambda text: db.execute(sa.text(text)), lambda: connection().connection.dbapi_connection)
        else:
            with closing(self.open(self.library == "autocommit")) as db:
                yield User(db, db.execute, lambda: db)

    def reset(self):
        with closing(self.open(autocommit=True)) as db:
            db.execute("DROP TABLE IF EXISTS numbers")
            db.execute("DROP TABLE IF EXISTS statefun_written")
            db.execute("CREATE TABLE numbers (n integer CHECK (n >= 0))")
        return self

    def numbers(self):
        with closing(self.open()) as db:
            return sorted(n for (n,) in db.execute("SELECT n FROM numbers"))


LIBRARIES = "driver", "autocommit", "Connection", "Session", "Django"


@pytest.fixture(params=[Database(is_postgres, each) for is_postgres in (False, True) for each in LIBRARIES], ids=str)
def database(request):
    return request.param.reset()


def store(user, block=User.insert, offsets=ALL, *, function="shop/store", is_rehearsal=False, **other):
    origin = Origin("numbers", "a", 0, 0)._replace(**other)
    with sf.once(user.db, Batch(function, [sf.Record(None, n, offset=n, _origin=origin) for n in offsets], is_rehearsal)) as new:
        block(user, [each.value for each in new])


STEPS = {
    "insert": User.insert,
    "a bad row": lambda user, _: user.insert([-1]),
    "commit()": lambda user, _: user.db.commit(),
    "rollback()": lambda user, _: user.db.rollback(),
    "the driver's commit()": lambda user, _: user.driver().commit(),
    "the driver's rollback()": lambda user, _: user.driver().rollback(),
    "raise": lambda *_: 1 / 0,
}
ERRORS = ZeroDivisionError, RuntimeError, sqlite3.Error, psycopg.Error, sa.exc.SQLAlchemyError, django.db.Error


def follow(habit, user, new):
    """A step that STEPS lacks is SQL."""
    for step in habit.split(", "):
        name = step.removeprefix("try ")
        with suppress(ERRORS if name != step else ()):
            STEPS[name](user, new) if name in STEPS else user.sql(name)


@pytest.mark.parametrize(
    "habit",
    [
        "insert, raise",
        "insert, a bad row",
        "insert, commit()",
        "insert, try the driver's commit()",
        "insert, try COMMIT, insert",
        "insert, rollback()",
        "insert, try rollback(), try insert, try commit(), raise",
        "insert, the driver's rollback(), insert, the driver's commit()",
        "insert, ROLLBACK, insert",
        "insert, ROLLBACK, BEGIN, insert, COMMIT",
    ],
)
def test_a_spoiled_block_writes_nothing_and_its_repeat_writes_all(database, habit):
    with database.connect() as user:
        store(user, lambda *_: None, partition=1)  # On SQLite, creating the table would hide a fault.
        with pytest.raises(ERRORS):
            store(user, partial(follow, habit))
        user.db.commit()  # It must find nothing left over.
        assert database.numbers() == []
        store(user)
    assert database.numbers() == ALL


def test_a_savepoint_lets_the_block_go_on(database):
    with database.connect() as user:
        store(user, partial(follow, "SAVEPOINT mine, try a bad row, ROLLBACK TO mine, insert"))
    assert database.numbers() == ALL


def test_a_rehearsal_writes_nothing_and_the_connection_stays_usable(database):
    with database.connect() as user:
        store(user, is_rehearsal=True)
        user.insert([9])
        user.db.commit()
        assert database.numbers() == [9]
        store(user)
    assert database.numbers() == [*ALL, 9]


def test_an_open_transaction_is_refused_and_kept(database):
    with database.connect() as user:
        user.sql("BEGIN")
        user.insert([9])
        with pytest.raises(RuntimeError, match="one is open"):
            store(user)
        user.sql("COMMIT")
    assert database.numbers() == [9]


def test_a_cut_log_and_other_sources_have_their_own_ranges(database):
    others = [{}, {"epoch": 1}, {"topic_id": "b"}, {"source": "it's 5%s?"}, {"function": "shop/other"}, {"partition": 1}]
    with database.connect() as user:
        for other in others * 2:
            store(user, offsets=[0], **other)
    assert database.numbers() == [0] * len(others)


def test_writers_that_cut_differently_double_nothing(database):
    def write(size):
        with database.connect() as user:
            barrier.wait()
            for start in range(0, 12, size):
                store(user, offsets=range(start, start + size))

    barrier = threading.Barrier(3)
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(write, [3, 4, 6]))
    assert database.numbers() == list(range(12))


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("fault", ["a bad row", "SELECT pg_terminate_backend(pg_backend_pid())"])
def test_a_hidden_error_of_postgres_is_no_success(library, fault):
    database = Database(True, library).reset()
    with database.connect() as user, pytest.raises(ERRORS):
        store(user, partial(follow, f"insert, try {fault}"))
    assert database.numbers() == []


def test_a_batch_function_gets_a_new_connection_of_django_after_a_restart():
    database, app = Database(True, "Django").reset(), sf.App("shop")

    @app.batch(topic="numbers")
    def write(ctx: sf.Context, records: list[sf.Record[int]]) -> None:
        with sf.once(db := django.db.connections["postgres"], records) as new:
            db.cursor().executemany("INSERT INTO numbers VALUES (%s)", [(each.value,) for each in new])

    kit = TestKit(app, repeat=True)
    for n in 1, 2:
        kit.produce("numbers", n)
        with database.open() as db:
            db.execute(
                "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = 'postgres' AND pid <> pg_backend_pid()"
            )
    assert database.numbers() == [1, 2]
