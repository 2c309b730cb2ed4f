"""Looks after Django's database connections, if the program has loaded Django.

Django keeps a connection for each thread, and replaces a broken one only between two web requests.
A server of functions has no such requests, so one restart of the database would fail it for good.
"""

import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from typing import Any

from .log import is_new_failure, log


def is_loaded() -> bool:
    """Whether connections can exist. Another thread may be halfway through importing Django."""
    return hasattr(sys.modules.get("django.db"), "connections") and sys.modules["django.conf"].settings.configured


@contextmanager
def as_in_a_request() -> Iterator[None]:
    """Surrounds the program's code in a thread."""
    shared_thread.close_broken()  # The code may call asyncio.run.
    close_old()
    close_broken()
    try:
        yield
    finally:
        close_old()


def close_old() -> None:
    """Does for this thread what Django does around a request, so CONN_MAX_AGE holds."""
    _for_each(lambda connection: connection.close_if_unusable_or_obsolete())


def close_broken() -> None:
    """Tests the open connections of this thread. Otherwise each broken one would cost an attempt."""
    _for_each(lambda connection: connection.in_atomic_block or connection.is_usable() or connection.close())


def _for_each(action: Callable[[Any], object]) -> None:
    if not is_loaded():
        return
    try:
        for connection in sys.modules["django.db"].connections.all(initialized_only=True):
            if connection.connection is not None:
                action(connection)
    except Exception as error:  # A step that has done its work must not fail here.
        if is_new_failure("django", str(error)):
            log.warning("a database connection of Django cannot be checked or closed: %r", error)


class _SharedThread:
    """The one thread in which Django runs the queries of all async code."""

    def __init__(self) -> None:
        self._check: Future[None] | None = None

    def close_broken(self) -> None:
        """Queues a check ahead of the caller's queries. Old connections stay, because other tasks use them.

        The caller does not wait, so a slow query holds up no code that needs no database.
        """
        check = self._check
        if is_loaded() and (check is None or check.running() or check.done()):
            with suppress(RuntimeError):  # The process is ending.
                self._check = sys.modules["asgiref.sync"].SyncToAsync.single_thread_executor.submit(close_broken)


shared_thread = _SharedThread()
