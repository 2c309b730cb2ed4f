"""The threads of steps and batch functions that block."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue
from typing import Any

_IDLE = 60.0  # seconds without work, after which a thread ends


class Threads:
    """Runs each job at once, in a thread that is idle or new. With a ThreadPoolExecutor, a step that hangs would keep the process alive."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[tuple[Callable[[], None], Callable[[], None]]] = SimpleQueue()
        self._idle = threading.Semaphore(0)

    def run(self, job: Callable[[], None], done: Callable[[], None]) -> None:
        """The thread calls done when it is free for the next job. Neither function may raise."""
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._work, name="statefun-step", daemon=True).start()
        self._jobs.put((job, done))

    def _work(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        try:
            job, done = self._jobs.get(timeout=_IDLE)
        except Empty:
            return not self._idle.acquire(blocking=False)  # If run has taken the count, a job is on its way.
        job()
        self._idle.release()
        done()
        return True


_threads = Threads()


def in_thread(call: Callable[[], Any]) -> asyncio.Future[list[Any]]:
    """The future gets a result and an exception. It cannot raise the exception, which may be a StopIteration."""
    loop = asyncio.get_running_loop()
    future, context = loop.create_future(), contextvars.copy_context()
    result: list[Any] = [None, None]

    def job() -> None:
        try:
            result[0] = context.run(call)
        except BaseException as error:
            result[1] = error

    def done() -> None:
        with contextlib.suppress(RuntimeError):  # The server has stopped.
            loop.call_soon_threadsafe(future.set_result, result)

    _threads.run(job, done)
    return future
