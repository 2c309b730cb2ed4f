"""Writes each record of a batch to a database once, by committing ranges of offsets together with the user's rows.

The highest offset would not do: a dead letter lies below it, and so would be lost when it is replayed.
"""

from __future__ import annotations

import asyncio
import sys
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from importlib import import_module
from itertools import groupby
from operator import attrgetter
from typing import Any

from .log import is_new_failure, log
from .records import Batch, Origin, Record, V, current_batch

# Users' databases have this table, and the Go SDK shares it, so its columns can never change.
_KEY = "function_name, topic, topic_id, topic_partition, stop_offset, leader_epoch"
TABLE = f"""CREATE TABLE IF NOT EXISTS statefun_written (
    function_name text NOT NULL, topic text NOT NULL, topic_id text NOT NULL, topic_partition integer NOT NULL,
    leader_epoch integer NOT NULL, start_offset bigint NOT NULL, stop_offset bigint NOT NULL,
    PRIMARY KEY ({_KEY}))"""
_INSERT = "INSERT INTO statefun_written VALUES (?, ?, ?, ?, ?, ?, ?)"
_LOCK = f"{_INSERT} ON CONFLICT ({_KEY}) DO UPDATE SET start_offset = -1"
_TAKE = """DELETE FROM statefun_written
    WHERE function_name = ? AND topic = ? AND topic_id = ? AND topic_partition = ?
        AND stop_offset >= ? AND start_offset <= ?
    RETURNING leader_epoch, start_offset, stop_offset"""
_UNKNOWN_EPOCH = -1  # of a record that an older worker has stored, as a waiting message or a dead letter

# IF NOT EXISTS alone races, and needs the right to create even if the table exists.
_CREATE = f"""DO $$ BEGIN IF to_regclass('statefun_written') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('statefun_written')); {TABLE}; END IF; END $$"""
# A commit has to run the query of a held cursor, and this one fails. A rollback removes the cursor.
_GUARD = "DECLARE statefun_once CURSOR WITH HOLD FOR SELECT current_setting('once commits when its block ends: do not commit in it')"

_WHOLE = "once takes the whole batch, one time: filter the records and write all tables inside its block"
_SHARED = "once needs a connection of its own, because partitions run side by side: connect inside the function, or use a pool"
_DRIVERS = (
    "give it psycopg.connect(…), pool.connection(), engine.connect() or Session(engine), with postgresql+psycopg:// for SQLAlchemy. "
    "With another driver, leave once out, and make topic, partition and offset a unique key of the table"
)
_OPEN = "once begins its own transaction, but one is open: end it first, or move its statements into the block"
_SPOILED = "once has written nothing: its block must not commit or roll back, and needs a savepoint to go on after a database error"

_Statement = tuple[str, tuple[str | int, ...]]
_Run = Callable[[list[_Statement]], list[Any]]  # gives the rows of the last statement

_users: dict[int, object] = {}  # by the id of each connection that once uses now


class _Rehearsed(Exception):
    """Rolls back."""


@contextmanager
def once(db: Any, records: list[Record[V]]) -> Iterator[list[Record[V]]]:
    """Begins a transaction, gives the records that the database lacks, and commits when the block ends.

    Use it in a ``def`` of ``App.batch``, one time, with the whole batch: ``with sf.once(db, records) as new:``. Each record in new counts
    as written when the block ends. The table statefun_written keeps their offsets under the name of the function.

    db is a connection of psycopg 3 or sqlite3, or a Connection or Session of SQLAlchemy or a connection of Django that uses one. It must
    have no open transaction, and no other thread may use it meanwhile. A connection of sqlite3 loses its authorizer.

    If the block raises, commits or rolls back, nothing is written, and the with statement raises. The call then fails even if the function
    catches the error, unless a later once succeeds. A rehearsal is rolled back.
    """
    batch = records if isinstance(records, Batch) else current_batch.get()
    if batch is None:
        raise TypeError(f"{_WHOLE}. In a test, let the TestKit call the function")
    try:
        if batch is not records or len(batch) != batch.size or batch.is_writing or batch.is_written:
            raise TypeError(_WHOLE)
        if asyncio._get_running_loop():  # A repeated call would block the loop while it waits for the first one, which needs the loop.
            raise TypeError("once blocks: declare the function with def, and not with async def")
        batch.failure, batch.is_writing = None, True
        try:
            with _transaction(db, batch.is_rehearsal) as run:
                yield _claim(run, batch)
            batch.is_written = True
        finally:
            batch.is_writing = False
    except BaseException as error:
        batch.failure = error
        raise


@contextmanager
def _transaction(db: Any, is_rehearsal: bool) -> Iterator[_Run]:
    with suppress(_Rehearsed), ExitStack() as stack:
        driver, will_commit = _begin(db, stack)
        with (_sqlite if _is(driver, "sqlite3", "Connection") else _postgres)(driver) as run:
            yield run
            if not will_commit():
                raise RuntimeError(_SPOILED)
            if _is(db, "sqlalchemy.orm", "Session"):
                db.flush()
        if is_rehearsal:
            raise _Rehearsed


def _is(db: object, module: str, name: str) -> bool:
    return isinstance(db, getattr(sys.modules.get(module), name, ()))


def _begin(db: Any, stack: ExitStack) -> tuple[Any, Callable[[], bool]]:
    """Begins a transaction that ends with the stack. Gives the driver's connection, and whether db still means to commit."""
    if _is(db, "django.utils.connection", "ConnectionProxy") or _is(db, "django.db.backends.base.base", "BaseDatabaseWrapper"):
        if not db.get_autocommit():
            raise RuntimeError(f"{_OPEN}. Django needs AUTOCOMMIT, and no atomic() around once")
        stack.enter_context(_alone_with(db.connection))
        borrowed = stack.enter_context(_borrow(db.connection))
        stack.enter_context(import_module("django.db.transaction").atomic(db.alias))
        db.on_commit(borrowed.close)  # The user's hooks may write.
        return db.connection, lambda: not db.needs_rollback
    stack.enter_context(_alone_with(db))
    if (is_session := _is(db, "sqlalchemy.orm", "Session")) or _is(db, "sqlalchemy", "Connection"):
        connection = db.get_bind() if is_session else db
        if _is(connection, "sqlalchemy", "Engine"):  # At a rollback, a Session would give its own connection back to the pool.
            connection = stack.enter_context(connection.connect())
        if db.in_transaction() or connection.in_transaction():
            raise RuntimeError(f"{_OPEN}. Use no begin() around once")
        stack.enter_context(_alone_with(driver := connection.connection.dbapi_connection))
        stack.enter_context(_borrow(driver))
        transaction = stack.enter_context(db.begin())
        stack.push(lambda failure, *_: _quietly(db.rollback) if failure else None)  # After a failed commit, begin() keeps new objects.
        if is_session:
            db.connection(bind_arguments={"bind": connection})
        return driver, lambda: transaction.is_active
    stack.enter_context(_borrow(db))
    stack.push(lambda failure, *_: None if failure else db.commit())
    return db, lambda: True


@contextmanager
def _alone_with(connection: object) -> Iterator[None]:
    """Two threads could both find a global connection idle, and one would then roll back what the other takes for committed."""
    user = object()
    if _users.setdefault(id(connection), user) is not user:
        raise RuntimeError(_SHARED)
    try:
        yield
    finally:
        del _users[id(connection)]


def _borrow(driver: Any) -> ExitStack:
    """Changes settings of an idle connection. The result rolls back what is still open, and restores them."""
    settings: dict[str, int]
    if _is(driver, "psycopg", "Connection"):
        if driver.info.transaction_status.name in ("ACTIVE", "INTRANS", "INERROR"):
            raise RuntimeError(_OPEN)
        if driver.read_only or driver.info.parameter_status("default_transaction_read_only") == "on":
            raise RuntimeError("once cannot write: the connection is read-only")
        # So nothing can be written after a rollback. The client keeps both: a setting on the server would leak through PgBouncer.
        settings = {"autocommit": False, "read_only": True}
    elif _is(driver, "sqlite3", "Connection"):
        if driver.in_transaction:
            raise RuntimeError(f"{_OPEN}. With autocommit=False, sqlite3 always has one")
        settings = {"autocommit": -1} if hasattr(driver, "autocommit") else {}  # With True, commit() and rollback() do nothing.
    else:
        given = f"{type(driver).__module__}.{type(driver).__name__}"
        raise TypeError(f"once takes a connection of psycopg 3 or sqlite3, also through SQLAlchemy or Django, and no {given}: {_DRIVERS}")
    undo = ExitStack()
    for name, value in settings.items():
        undo.callback(_quietly, setattr, driver, name, getattr(driver, name))
        setattr(driver, name, value)
    undo.callback(_quietly, driver.rollback)
    return undo


def _quietly(call: Callable[..., object], *arguments: object) -> None:
    with suppress(Exception):  # The connection may be gone.
        call(*arguments)


@contextmanager
def _postgres(driver: Any) -> Iterator[_Run]:
    """Lets no commit through, and raises unless the transaction has lasted."""
    psycopg = sys.modules["psycopg"]
    errors = psycopg.errors

    def run(statements: list[_Statement]) -> list[Any]:
        with psycopg.ClientCursor(driver, row_factory=psycopg.rows.tuple_row) as cursor:  # One round trip, and nothing is prepared.
            cursor.execute(";".join(cursor.mogrify(text.replace("?", "%s"), values) for text, values in statements))
            while cursor.nextset():
                pass
            return list(cursor.fetchall()) if cursor.description else []

    run([("SET TRANSACTION READ WRITE", ()), (_GUARD, ()), (_CREATE, ())])
    try:
        yield run
        run([("CLOSE statefun_once", ())])
    except (errors.InvalidCursorName, errors.InFailedSqlTransaction, errors.ReadOnlySqlTransaction) as error:
        raise RuntimeError(_SPOILED) from error


@contextmanager
def _sqlite(driver: Any) -> Iterator[_Run]:
    """Lets no commit through, and raises unless the transaction has lasted. It removes an authorizer that the connection had."""
    import sqlite3

    is_spoiled = False

    def run(statements: list[_Statement]) -> list[Any]:
        with closing(driver.cursor()) as cursor:
            cursor.row_factory, found = None, []
            for statement in statements:
                found = cursor.execute(*statement).fetchall()
            return found

    def authorize(action: int, what: str | None, *_: object) -> int:
        nonlocal is_spoiled
        if driver.in_transaction and (action, what) != (sqlite3.SQLITE_TRANSACTION, "COMMIT"):
            return sqlite3.SQLITE_OK
        is_spoiled = True
        return sqlite3.SQLITE_DENY

    driver.rollback()  # Django has sent a plain BEGIN, which would not wait for other writers.
    run([("BEGIN IMMEDIATE", ()), (TABLE, ())])
    # Cached statements bypass the authorizer, but a rollback expires them if it undoes a change of the schema.
    run([("CREATE TEMP VIEW statefun_once AS SELECT 1", ()), ("DROP VIEW statefun_once", ())])
    driver.set_authorizer(authorize)
    try:
        yield run
        is_spoiled |= not driver.in_transaction
    finally:
        _quietly(driver.set_authorizer, None)
        if is_spoiled:
            raise RuntimeError(_SPOILED)


def _claim(run: _Run, batch: Batch) -> list[Record[Any]]:
    """Waits for other writers of the partition, stores the ranges of the records, and gives those that were missing."""
    new = [each for origin, part in groupby(batch, attrgetter("_origin")) for each in _claim_of(run, batch.function, origin, list(part))]
    if len(new) < len(batch) and is_new_failure(f"once in {batch.function}", place := f"{batch[0].topic}/{batch[0].partition}"):
        text = "once leaves out %d of %d records of %s, which %s has written before (repeats are hidden for up to a minute)"
        log.warning(text, len(batch) - len(new), len(batch), place, batch.function)
    return new


def _claim_of(run: _Run, function: str, origin: Origin, records: list[Record[Any]]) -> list[Record[Any]]:
    partition = function, origin.source, origin.topic_id, origin.partition
    near = min([each.offset - each._gap for each in records]), max([each.offset for each in records]) + 1
    # Unlike an advisory lock, the update of a row also stops a writer whose snapshot is old.
    ranges = run([(_LOCK, (*partition, -1, -1, -1)), (_TAKE, (*partition, *near))])
    written: dict[int, list[int]] = {origin.epoch: []}
    for epoch, start, stop in sorted(ranges):
        written.setdefault(epoch, []).extend((start, stop))
    # An unknown epoch matches every other, because a reset of the offsets gives the same record with its true one.
    for epoch, others in written.items():
        if epoch != origin.epoch and _UNKNOWN_EPOCH in (epoch, origin.epoch):
            records = [each for each in records if not _has(others, each.offset)]
    own = written[origin.epoch]
    new = [each for each in records if _add(own, each)]
    run([(_INSERT, (*partition, epoch, *bounds[at : at + 2])) for epoch, bounds in written.items() for at in range(0, len(bounds), 2)])
    return new


def _has(bounds: list[int], offset: int) -> bool:
    return bisect_right(bounds, offset) % 2 == 1


def _add(bounds: list[int], record: Record[Any]) -> bool:
    """Adds a new record and its gap to sorted ranges, each a start and a stop. The result is whether the record is new."""
    start, stop = record.offset - record._gap, record.offset + 1
    if bounds and bounds[-1] == start:
        bounds[-1] = stop
        return True
    if _has(bounds, record.offset):
        return False
    first, last = bisect_left(bounds, start), bisect_right(bounds, stop)
    bounds[first:last] = [start][first % 2 :] + [stop][last % 2 :]
    return True
