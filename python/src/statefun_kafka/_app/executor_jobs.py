"""The work that a step with async def hands to threads, as with asyncio.to_thread or Django's sync_to_async.

A time-out cancels only the wait for such a job. Its thread goes on, and a compensation must not overtake it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from . import django_connections

_current: ContextVar[ExecutorJobs | None] = ContextVar("executor_jobs", default=None)


class ExecutorJobs:
    """The jobs that the present task, and the tasks that it creates, begin until close."""

    def __init__(self) -> None:
        self.is_open = True
        self._ends: dict[asyncio.Future[Any], Future[None]] = {}  # by what the step awaits
        _current.set(self)

    def add(self, awaited: asyncio.Future[Any], end: Future[None]) -> None:
        self._ends[awaited] = end
        awaited.add_done_callback(self._forget)

    def close(self) -> list[Future[None]]:
        """Returns the ends of the jobs that run on, although the wait for them was cancelled."""
        self.is_open = False
        ends, self._ends = self._ends, {}
        return [end for awaited, end in ends.items() if awaited.cancelled() and not end.cancel()]

    def _forget(self, awaited: asyncio.Future[Any]) -> None:
        if not awaited.cancelled():
            self._ends.pop(awaited, None)


def watch_executors(loop: asyncio.AbstractEventLoop) -> None:
    """Wraps the loop's run_in_executor, because asyncio has no other way to tell when a cancelled job ends."""
    if not isinstance(loop.run_in_executor, _Watched):
        with suppress(AttributeError):  # The loops of asyncio and uvloop allow it. Steps must run on others too.
            setattr(loop, "run_in_executor", _Watched(loop.run_in_executor))  # noqa: B010, mypy refuses the assignment


class _Watched:
    """A run_in_executor that changes nothing outside attempts, or for executors that may pickle their jobs."""

    def __init__(self, run: Callable[..., asyncio.Future[Any]]) -> None:
        self._run = run

    def __call__(self, executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        jobs = _current.get()
        if jobs is None or not jobs.is_open or not (executor is None or type(executor) is ThreadPoolExecutor):
            return self._run(executor, func, *args)
        end: Future[None] = Future()

        def job() -> Any:
            if executor is None:  # Each thread of the loop's pool has connections of its own.
                django_connections.close_broken()
            if not end.set_running_or_notify_cancel():
                return None
            try:
                return func(*args)
            finally:
                end.set_result(None)

        awaited = self._run(executor, job)
        jobs.add(awaited, end)
        return awaited
