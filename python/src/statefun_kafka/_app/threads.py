"""The threads of steps that block."""

from __future__ import annotations

import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue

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
