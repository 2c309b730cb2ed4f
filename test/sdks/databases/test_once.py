"""Tries once with the habits of users, on SQLite and on the PostgreSQL at DATABASE_PORT. RELEASED_SDK has the previous release."""

import os
import re
import sqlite3
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import django.db
import psycopg
import pytest
import sqlalchemy as sa
import statefun_kafka as sf
from django.conf import settings
from sqlalchemy import orm
from statefun_kafka._app.log import advice_in
from statefun_kafka._app.records import INGRESSES, Batch, Origin
from statefun_kafka._wire.protobuf import header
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


def counted(ingresses):
    """0 stands for a worker of 0.8."""
    return header(INGRESSES, b"%d" % ingresses) if ingresses else b""


def store(user, block=User.insert, offsets=ALL, *, function="shop/store", is_rehearsal=False, ingresses=1, gap=0, **other):
    origin = Origin("numbers", "a", 0, 0)._replace(**other)
    records = [sf.Record(None, n, offset=n, _gap=gap, _origin=origin, _metadata=counted(ingresses)) for n in offsets]
    with sf.once(user.db, Batch(function, records, is_rehearsal)) as new:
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
    others += [{"source": "shop/a:numbers", "topic_id": "c"}, {"topic_id": ""}, {"source": "shop/a:numbers", "topic_id": ""}]
    with database.connect() as user:
        for other in others * 2:
            store(user, offsets=[0], **other)
    assert database.numbers() == [0] * len(others)


def test_a_topic_with_an_id_is_the_same_under_each_of_its_names(database):
    with database.connect() as user:
        store(user, offsets=[0, 1, 3])  # 2 is a dead letter.
        store(user, offsets=[3, 4], source="shop/a:numbers")
        store(user, source="shop/b:numbers")
        store(user, offsets=range(7))
    assert database.numbers() == list(range(7))


def test_no_gap_of_one_ingress_hides_a_record_of_another(database):
    even, odd = "numbers", "shop/b:numbers"
    calls = [(0, even, 2), (0, odd, 1), (0, odd, 5), (2, even, 4), (2, even, 8), (2, odd, 7), (2, odd, 11)]
    calls += [(1, even, 10)] * 2  # The second ingress was ahead when it was removed.
    with database.connect() as user:
        for ingresses, source, offset in calls:
            store(user, offsets=[offset], gap=1, ingresses=ingresses, source=source)
    assert database.numbers() == [1, 2, 4, 5, 7, 8, 10, 11]


@pytest.mark.parametrize("is_postgres", [False, True])
def test_servers_of_a_release_take_turns_with_new_ones(is_postgres):
    sdk = os.environ["RELEASED_SDK"]

    def released(name, start, stop):
        arguments = f"postgresql://{SERVER}" if is_postgres else FILE, name, str(start), str(stop)
        subprocess.run([sys.executable, Path(__file__).with_name("turn.py"), *arguments], env=os.environ | {"PYTHONPATH": sdk}, check=True)

    database, far = Database(is_postgres, "driver").reset(), "shop/a:numbers"
    with database.connect() as user:
        released(far, 0, 3)
        store(user, offsets=range(2, 5), source=far)
        released(far, 0, 6)
        store(user, offsets=range(4, 7))  # The topic has another name now.
        store(user, offsets=range(4))
        released("numbers", 0, 8)
        released(far, 0, 6)
        store(user, offsets=range(9), source=far)
        released(far, 0, 10)
    assert database.numbers() == list(range(10))


@pytest.mark.parametrize("names", [["numbers"] * 3, ["numbers", "shop/a:numbers", "shop/b:numbers"]])
def test_writers_that_cut_differently_double_nothing(database, names):
    def write(size, name):
        with database.connect() as user:
            barrier.wait()
            for start in range(0, 12, size):
                store(user, offsets=range(start, start + size), source=name)

    barrier = threading.Barrier(3)
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(write, [3, 4, 6], names))
    assert database.numbers() == list(range(12))


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("fault", ["a bad row", "SELECT pg_terminate_backend(pg_backend_pid())"])
def test_a_hidden_error_of_postgres_is_no_success(library, fault):
    database = Database(True, library).reset()
    with database.connect() as user, pytest.raises(ERRORS):
        store(user, partial(follow, f"insert, try {fault}"))
    assert database.numbers() == []


@pytest.mark.parametrize(
    ("commit", "timeout", "inside"), [("off", "0", "local"), ("local", "50ms", "local"), ("remote_apply", "1min", "remote_apply")]
)
def test_the_commit_is_durable_and_the_block_keeps_its_time_out(commit, timeout, inside):
    both, found = "SELECT current_setting('synchronous_commit'), current_setting('lock_timeout')", []
    with Database(True, "autocommit").reset().connect() as user:
        user.sql(f"SET synchronous_commit = '{commit}'; SET lock_timeout = '{timeout}'")
        store(user, lambda *_: found.extend(user.sql(both)))
        found.extend(user.sql(both))
    assert found == [(inside, timeout), (commit, timeout)]


def test_partitions_side_by_side_do_not_abort_each_other_under_serializable():
    database = Database(True, "autocommit").reset()

    def beside_the_second(user, new):
        store(second, offsets=new, partition=1)
        user.insert(new)

    with database.connect() as first, database.connect() as second:
        for user in first, second:
            user.sql("SET default_transaction_isolation = 'serializable'")
        store(first, offsets=[0])
        for offset in 1, 2:  # the second partition's first write, and a later one
            store(first, beside_the_second, offsets=[offset])
    assert database.numbers() == [0, 1, 1, 2, 2]


def test_the_commit_is_durable_even_if_the_block_turns_that_off():
    with Database(True, "autocommit").reset().connect() as user:
        user.sql(  # A deferred trigger runs within the commit.
            """CREATE OR REPLACE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS
                $$ BEGIN RAISE 'the commit has %', current_setting('synchronous_commit'); END $$;
            CREATE CONSTRAINT TRIGGER tell AFTER INSERT ON numbers INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()"""
        )
        with pytest.raises(psycopg.Error, match="the commit has local"):
            store(user, partial(follow, "SET LOCAL synchronous_commit = off, insert"))


@pytest.mark.parametrize(
    ("library", "written", "timeout"),
    [("Session", "numbers", "0"), *product(["driver", "Connection", "Django"], [None, "other", "numbers"], ["50ms"])],
)
def test_the_wait_for_a_frozen_server_ends_and_names_it(library, written, timeout):
    """The holder has created the table, added the row of the lock, or updated that row."""
    database = Database(True, library).reset()

    def freeze(name):
        db = frozen.enter_context(closing(database.open()))
        frozen.enter_context(suppress(ERRORS))
        record = sf.Record(None, 0, _origin=Origin(name, "a", 0, 0), _metadata=counted(1))
        frozen.enter_context(sf.once(db, Batch("shop/store", [record], True)))
        return db.info.backend_pid

    with database.connect() as user, ExitStack() as frozen, closing(database.open(autocommit=True)) as operator:
        user.sql(f"SET lock_timeout = '{timeout}'")
        user.db.commit()
        if written:
            store(user, lambda *_: None, offsets=[9], source=written)
        if written == "numbers":
            freeze("older")
        pid = freeze("shop/a:numbers")
        with pytest.raises(sf.Busy) as caught:
            store(user, source="shop/b:numbers")
        assert f"has the pid {pid}. If that server is frozen or gone, run SELECT pg_terminate_backend({pid})" in str(caught.value)
        operator.execute(f"SELECT pg_terminate_backend({pid}, 60000)")
        store(user, source="shop/b:numbers")
    assert database.numbers() == ALL


@pytest.mark.parametrize("library", ["driver", "Connection", "Django"])  # A Session would not keep the connection that has the role.
def test_a_role_without_rights_is_told_the_statements(library):
    database, role = Database(True, library).reset(), f'"a {library} sink"'
    with database.connect() as user, closing(database.open(autocommit=True)) as owner:
        owner.execute(f"REVOKE CREATE ON SCHEMA public FROM PUBLIC; DROP ROLE IF EXISTS {role}; CREATE ROLE {role}")
        owner.execute(f"GRANT INSERT ON numbers TO {role}")
        user.sql(f"SET ROLE {role}")
        user.db.commit()
        for _ in "the table", "a right":
            with pytest.raises(psycopg.errors.InsufficientPrivilege) as caught:
                store(user)
            owner.execute(re.search("run: (.*)", advice_in(caught.value))[1])
            store(user)
            owner.execute(f"REVOKE DELETE ON statefun_written FROM {role}")
    assert database.numbers() == ALL


@pytest.mark.parametrize("library", ["Session", "Connection"])
@pytest.mark.parametrize("query", ["SELECT set_config('app.tenant', 'acme', true)", "INSERT INTO numbers VALUES (9)"])
def test_a_query_in_a_hook_is_named_and_set_local_works(library, query):
    database, tenants = Database(True, library).reset(), []
    with database.connect() as user:
        if library == "Session":
            sa.event.listen(user.db, "after_begin", lambda _, __, connection: connection.exec_driver_sql(query))
        else:
            sa.event.listen(user.db, "begin", lambda connection: connection.exec_driver_sql(query))
        with pytest.raises(ERRORS) as caught:
            store(user)
        assert "a hook, such as SQLAlchemy's after_begin" in advice_in(caught.value)
        query = "SET LOCAL app.tenant = 'acme'"
        store(user, lambda *_: tenants.extend(user.sql("SHOW app.tenant").scalars()))
    assert tenants == ["acme"]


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
