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

from .._wire.protobuf import read_headers
from .log import advise, is_new_failure, log
from .messages import Busy
from .records import INGRESSES, Batch, Origin, Record, V, current_batch

# Users' databases have this table, and the Go SDK shares it, so its columns can never change.
_KEY = "function_name, topic, topic_id, topic_partition, stop_offset, leader_epoch"
TABLE = f"""CREATE TABLE IF NOT EXISTS statefun_written (
    function_name text NOT NULL, topic text NOT NULL, topic_id text NOT NULL, topic_partition integer NOT NULL,
    leader_epoch integer NOT NULL, start_offset bigint NOT NULL, stop_offset bigint NOT NULL,
    PRIMARY KEY ({_KEY}))"""
_INSERT = "INSERT INTO statefun_written VALUES (?, ?, ?, ?, ?, ?, ?)"
_LOCK = f"{_INSERT} ON CONFLICT ({_KEY}) DO UPDATE SET start_offset = -1"
_PARTITION = "function_name = ? AND topic = ? AND topic_id = ? AND topic_partition = ?"
_NEAR = f"statefun_written WHERE {_PARTITION} AND stop_offset >= ? AND start_offset <= ?"
_READ = f"SELECT leader_epoch, start_offset, stop_offset FROM {_NEAR}"
_TAKE = f"DELETE FROM {_NEAR} RETURNING leader_epoch, start_offset, stop_offset"
# This gives the other values of a column. It takes one step in the index for each, where DISTINCT would
# read all ranges. It steps away from the batch's own value, because a look at another partition's row
# lets the two abort each other under SERIALIZABLE.
_OTHERS = """WITH RECURSIVE names (below, above) AS (SELECT CAST(? AS text), CAST(? AS text) UNION ALL SELECT
    (SELECT max({0}) FROM statefun_written WHERE {1} AND {0} < below),
    (SELECT min({0}) FROM statefun_written WHERE {1} AND {0} > above)
    FROM names WHERE coalesce(below, above) IS NOT NULL)
    SELECT below FROM names WHERE below <> ? UNION ALL SELECT above FROM names WHERE above <> ?"""
_OTHER_FUNCTIONS, _OTHER_NAMES = _OTHERS.format("function_name", "TRUE"), _OTHERS.format("topic", "function_name = ?")
# A row with this stop marks a name as one of several through which the function has got the topic at the same time. The gaps of one
# such name can cover records of another, also after an ingress is removed, so no ranges of that partition are copied any more.
_KEPT_APART = -2
_MARK = f"SELECT 1 FROM statefun_written WHERE {_PARTITION} AND stop_offset = {_KEPT_APART}"
_HAS_WRITTEN = "SELECT 1 FROM statefun_written WHERE function_name = ? AND topic_id = ? AND stop_offset >= 0 LIMIT 1"
_TOPICS_OF = "SELECT DISTINCT topic FROM statefun_written WHERE function_name = ? AND topic_id = ? AND stop_offset > 0"
_UNKNOWN_EPOCH = -1  # of a record that was stored without its epoch, as a waiting message or a dead letter

# IF NOT EXISTS alone races, and needs the right to create even if the table exists.
_CREATE = f"""DO $$ BEGIN IF to_regclass('statefun_written') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('statefun_written')); {TABLE}; END IF; END $$"""
# A commit has to run the query of a held cursor, and this one fails. A rollback removes the cursor.
_GUARD = "DECLARE statefun_once CURSOR WITH HOLD FOR SELECT current_setting('once commits when its block ends: do not commit in it')"
# A frozen server keeps its locks. The wait is short, so that the worker gets the error before its call times out. All settings end
# with the transaction, because others would leak through PgBouncer.
_LIMIT_WAIT = (
    "SELECT set_config('statefun.lock_timeout', current_setting('lock_timeout'), true)",
    "SELECT set_config('lock_timeout', '3s', true) WHERE current_setting('lock_timeout')::interval NOT BETWEEN '1ms' AND '3s'",
)
_RESTORE_WAIT = "SELECT set_config('lock_timeout', current_setting('statefun.lock_timeout'), true)"
# The worker never repeats a call that has succeeded, so the commit has to be on the disk by then.
# With on, it would also wait for a standby, which the program has chosen not to do.
_DURABLE = "SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'"

_HOLDER = f"""SELECT pid FROM pg_locks JOIN statefun_written ON transactionid = xmax
    WHERE granted AND {_PARTITION} AND stop_offset = -1"""
# Others cannot see the row or the table that a transaction has added, so its first lock can only be narrowed down to these.
_WRITERS = """SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid IN (
    SELECT pid FROM pg_locks LEFT JOIN pg_class ON pg_class.oid = relation WHERE granted AND mode <> 'AccessShareLock'
        AND (relname = 'statefun_written' OR locktype = 'advisory' AND objid = hashtext('statefun_written')::oid))
    ORDER BY age(backend_xid) DESC"""

_WHOLE = "once takes the whole batch, one time: filter the records and write all tables inside its block"
_SHARED = "once needs a connection of its own, because partitions run side by side: connect inside the function, or use a pool"
_DRIVERS = (
    "give it psycopg.connect(…), pool.connection(), engine.connect() or Session(engine), with postgresql+psycopg:// for SQLAlchemy. "
    "With another driver, leave once out, and make topic, partition and offset a unique key of the table"
)
_OPEN = "once begins its own transaction, but one is open: end it first, or move its statements into the block"
_SPOILED = "once has written nothing: its block must not commit or roll back, and needs a savepoint to go on after a database error"
_HOOK = (
    "a hook, such as SQLAlchemy's after_begin, has run a query before once could set up its transaction: "
    "move the query into the block of once, or use SET LOCAL in the hook"
)

_Partition = tuple[str, str, str, int]  # function, name of the topic, its id, and partition
_Statement = tuple[str, tuple[str | int, ...]]
_Run = Callable[[list[_Statement]], list[list[Any]]]  # gives the rows of each statement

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

    In a repeated call, new can be empty. On PostgreSQL, once raises Busy after it has waited three seconds for the partition's lock.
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
            ingresses = _ingresses_of(batch)
            with _transaction(db, _locks_of(batch, ingresses), batch.is_rehearsal) as run:
                yield _claim(run, batch, ingresses)
            batch.is_written = True
        finally:
            batch.is_writing = False
    except BaseException as error:
        batch.failure = error
        raise


@contextmanager
def _transaction(db: Any, locks: list[_Partition], is_rehearsal: bool) -> Iterator[_Run]:
    with suppress(_Rehearsed), ExitStack() as stack:
        driver, will_commit = _begin(db, stack)
        with (_sqlite if _is(driver, "sqlite3", "Connection") else _postgres)(driver, locks) as run:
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
        try:
            transaction = stack.enter_context(db.begin())
            stack.push(lambda failure, *_: _quietly(db.rollback) if failure else None)  # After a failed commit, begin() keeps new objects.
            if is_session:
                db.connection(bind_arguments={"bind": connection})
        except Exception as error:
            if _is(getattr(error, "orig", None), "psycopg.errors", "ReadOnlySqlTransaction"):
                advise(error, _HOOK)
            raise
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
def _postgres(driver: Any, locks: list[_Partition]) -> Iterator[_Run]:
    """Takes the locks, lets no commit through, and raises unless the transaction has lasted."""
    psycopg = sys.modules["psycopg"]
    errors = psycopg.errors

    def run(statements: list[_Statement]) -> list[list[Any]]:
        with psycopg.ClientCursor(driver, row_factory=psycopg.rows.tuple_row) as cursor:  # One round trip, and nothing is prepared.
            cursor.execute(";".join(cursor.mogrify(text.replace("?", "%s"), values) for text, values in statements))
            found = [cursor.fetchall() if cursor.description else []]
            while cursor.nextset():
                found.append(cursor.fetchall() if cursor.description else [])
            return found

    def ask(text: str, *values: str | int) -> list[str]:
        """Gives a column for an error's text, or nothing. It ends the transaction, which has failed."""
        with suppress(psycopg.Error):
            driver.rollback()
            return [str(each) for (each,) in run([("SET LOCAL lock_timeout = '100ms'", ()), (text, values)])[-1]]
        return []

    def run_own(statements: list[_Statement]) -> list[list[Any]]:
        try:
            return run(statements)
        except errors.ActiveSqlTransaction as error:
            advise(error, _HOOK)
            raise
        except (errors.InsufficientPrivilege, errors.InvalidSchemaName) as error:
            advise(error, _advice_on_rights(ask("SELECT quote_ident(current_user)")))
            raise
        except errors.LockNotAvailable as error:
            advice = _advice_on_lock([pid for each in locks for pid in ask(_HOLDER, *each)][:1] or ask(_WRITERS))
            if locks and is_new_failure(f"locks of {locks[0][0]}", advice):
                log.warning("a batch of %s waits (repeats are hidden for up to a minute): %s", locks[0][0], advice)
            raise Busy(advice) from error  # The holder may only be slow, so this must use up no attempt.

    set_up = "SET TRANSACTION READ WRITE", _GUARD, _DURABLE, *_LIMIT_WAIT, _CREATE
    run_own([*((each, ()) for each in set_up), *_lock(locks), (_RESTORE_WAIT, ())])
    try:
        yield run_own
        run([("CLOSE statefun_once", ()), (_DURABLE, ())])  # The block may have changed the setting.
    except (errors.InvalidCursorName, errors.InFailedSqlTransaction, errors.ReadOnlySqlTransaction) as error:
        raise RuntimeError(_SPOILED) from error


def _advice_on_rights(roles: list[str]) -> str:
    grant = f"GRANT SELECT, INSERT, UPDATE, DELETE ON statefun_written TO {roles[0] if roles else 'ROLE'}"
    # The link comes first, because the command status shortens the text.
    need = "once needs its table, and rights on it (see docs/reference/once.md#the-table-of-offsets)"
    return f"{need}. Let the owner of the schema run: {' '.join(TABLE.split())}; {grant}"


def _advice_on_lock(pids: list[str]) -> str:
    if not pids:
        return "once has waited for another transaction that held the partition's lock, and cannot find it any more"
    return (
        f"the holder of the partition's lock has the pid {' or '.join(pids)}. "
        f"If that server is frozen or gone, run SELECT pg_terminate_backend({pids[0]})"
    )


@contextmanager
def _sqlite(driver: Any, locks: list[_Partition]) -> Iterator[_Run]:
    """Does the same as _postgres. It removes an authorizer that the connection had."""
    import sqlite3

    is_spoiled = False

    def run(statements: list[_Statement]) -> list[list[Any]]:
        with closing(driver.cursor()) as cursor:
            cursor.row_factory = None
            return [cursor.execute(*each).fetchall() for each in statements]

    def authorize(action: int, what: str | None, *_: object) -> int:
        nonlocal is_spoiled
        if driver.in_transaction and (action, what) != (sqlite3.SQLITE_TRANSACTION, "COMMIT"):
            return sqlite3.SQLITE_OK
        is_spoiled = True
        return sqlite3.SQLITE_DENY

    driver.rollback()  # Django has sent a plain BEGIN, which would not wait for other writers.
    run([("BEGIN IMMEDIATE", ()), (TABLE, ()), *_lock(locks)])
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


def _topic_of(name: str) -> str:
    """The worker puts the id of an ingress before a shared topic, and before a topic of another cluster. No topic has a colon."""
    return name.rpartition(":")[2]


def _ingresses_of(batch: Batch) -> int:
    """Through how many ingresses the function gets the topic. One record of a call tells it, but none of a worker of 0.8."""
    name = INGRESSES.encode()
    counts = (dict(read_headers(each._metadata)).get(INGRESSES) for each in batch if name in each._metadata)
    return int(next(filter(None, counts), 0))


def _is_known_by_id(origin: Origin, ingresses: int) -> bool:
    """Whether ranges under the topic's other names can count. With several ingresses, each may skip the records of the others."""
    return bool(origin.topic_id) and ingresses == 1


def _locks_of(batch: Batch, ingresses: int) -> list[_Partition]:
    """Names that share their ranges share the lock of the plain name. Servers of 0.8 take only the lock of their own name."""
    locks = (
        (batch.function, name, origin.topic_id, origin.partition)
        for origin, _ in groupby(batch, attrgetter("_origin"))
        for name in (_topic_of(origin.source) if _is_known_by_id(origin, ingresses) else origin.source, origin.source)
    )
    return list(dict.fromkeys(locks))


def _lock(locks: list[_Partition]) -> list[_Statement]:
    """Unlike an advisory lock, the update of a row also stops a writer whose snapshot is old."""
    return [(_LOCK, (*each, -1, -1, -1)) for each in locks]


def _claim(run: _Run, batch: Batch, ingresses: int) -> list[Record[Any]]:
    """Stores the ranges of the records, and gives those that were missing."""
    parts = groupby(batch, attrgetter("_origin"))
    new = [each for origin, part in parts for each in _claim_of(run, batch.function, origin, list(part), ingresses)]
    if len(new) < len(batch) and is_new_failure(f"once in {batch.function}", place := f"{batch[0].topic}/{batch[0].partition}"):
        text = "once leaves out %d of %d records of %s, which %s has written before (repeats are hidden for up to a minute)"
        log.warning(text, len(batch) - len(new), len(batch), place, batch.function)
    return new


def _claim_of(run: _Run, function: str, origin: Origin, records: list[Record[Any]], ingresses: int) -> list[Record[Any]]:
    partition = function, origin.source, origin.topic_id, origin.partition
    near = min([each.offset - each._gap for each in records]), max([each.offset for each in records]) + 1
    marks: list[_Statement] = [(_LOCK, (*partition, -1, -1, _KEPT_APART))] if ingresses > 1 else []
    own_name = origin.source, origin.source
    names, ranges, *_ = run([(_OTHER_NAMES, (*own_name, function, function, *own_name)), (_TAKE, (*partition, *near)), *marks])
    if not ranges:
        _refuse_namesake(run, function, origin)
    written: dict[int, list[int]] = {origin.epoch: []}
    for epoch, start, stop in sorted(ranges):
        written.setdefault(epoch, []).extend((start, stop))
    # Ranges under the topic's other names are copied and stay, because servers of 0.8 read only those under their own name.
    if _is_known_by_id(origin, ingresses):
        for epoch, start, stop in _under_other_names(run, partition, [name for (name,) in names], near):
            if (start := max(start, near[0])) < (stop := min(stop, near[1])):  # More could overlap a range that was not taken.
                _merge(written.setdefault(epoch, []), start, stop)
    # An unknown epoch matches every other, because a reset of the offsets gives the same record with its true one.
    for epoch, others in written.items():
        if epoch != origin.epoch and _UNKNOWN_EPOCH in (epoch, origin.epoch):
            records = [each for each in records if not _has(others, each.offset)]
    own = written[origin.epoch]
    new = [each for each in records if _add(own, each)]
    run([(_INSERT, (*partition, epoch, *bounds[at : at + 2])) for epoch, bounds in written.items() for at in range(0, len(bounds), 2)])
    return new


def _refuse_namesake(run: _Run, function: str, origin: Origin) -> None:
    """A renamed application reads its topics again, and its functions have new names. Only the operator knows whether the sink is new."""
    topic, short = _topic_of(origin.source), function.rpartition("/")[2]
    others = [other for (other,) in run([(_OTHER_FUNCTIONS, (function,) * 4)])[0] if other.rpartition("/")[2] == short]
    if not others or run([(_HAS_WRITTEN, (function, origin.topic_id))])[0]:
        return
    for other in others:
        if any(_topic_of(name) == topic for (name,) in run([(_TOPICS_OF, (other, origin.topic_id))])[0]):
            raise RuntimeError(
                f"once could write {topic} twice, because {other} has written it: see docs/reference/once.md#a-renamed-application. "
                f"If {function} is the same sink, run UPDATE statefun_written SET function_name = '{function}' "
                f"WHERE function_name = '{other}'; if it fills other tables, "
                f"run INSERT INTO statefun_written VALUES ('{function}', '', '{origin.topic_id}', -1, -1, 0, 0)"
            )


def _under_other_names(run: _Run, partition: _Partition, names: list[str], near: tuple[int, int]) -> list[Any]:
    function, own, topic_id, number = partition
    others = [(function, name, topic_id, number) for name in names if _topic_of(name) == _topic_of(own)]
    if not others:
        return []
    # Marks are read last, because they are committed with the ranges.
    found = run([*((_READ, (*each, *near)) for each in others), *((_MARK, each) for each in (*others, partition))])
    return [] if any(found[len(others) :]) else [each for ranges in found[: len(others)] for each in ranges]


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
    _merge(bounds, start, stop)
    return True


def _merge(bounds: list[int], start: int, stop: int) -> None:
    first, last = bisect_left(bounds, start), bisect_right(bounds, stop)
    bounds[first:last] = [start][first % 2 :] + [stop][last % 2 :]
