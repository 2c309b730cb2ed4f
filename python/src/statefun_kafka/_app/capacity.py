"""The limit concurrent of a step within one process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from .log import log
from .steps import MARGIN, Declaration

GRACE = 30.0
"""The seconds for which a thread may outlive its time-out. After that it is stuck."""

_PLACE_WAIT = MARGIN.total_seconds() / 2  # The worker must not give the request up before the time-out of the step.


class Capacity:
    """The places of one step. Nothing can stop a thread, so it keeps its place until it ends."""

    def __init__(self, step: Declaration, on_stuck: Callable[[], None]) -> None:
        self._step, self._on_stuck = step, on_stuck
        self._free = asyncio.Semaphore(step.concurrent)
        self._stuck: set[asyncio.Future[Any]] = set()

    async def take(self) -> bool:
        """Waits a little for a place. False means that there is none."""
        if not self._free.locked():
            return await self._free.acquire()
        try:
            async with asyncio.timeout(0 if self.is_stuck() else _PLACE_WAIT):
                return await self._free.acquire()
        except TimeoutError:
            return False

    def release(self, thread: asyncio.Future[Any] | None) -> None:
        """Frees the place of an attempt, as soon as its thread has ended."""
        if thread is None or thread.done():
            self._free.release()
            return
        timer = thread.get_loop().call_later(GRACE, self._note_stuck, thread)

        def ended(_: object) -> None:
            timer.cancel()
            self._stuck.discard(thread)
            self._free.release()

        thread.add_done_callback(ended)

    def is_stuck(self) -> bool:
        """Whether stuck threads have all places."""
        return len(self._stuck) >= self._step.concurrent

    def refusal(self) -> str:
        """Says why there is no place."""
        name, places = self._step.name, self._step.concurrent
        if self.is_stuck():
            return f"threads of the step {name} are stuck in all of its places (concurrent={places}): restart this process"
        return f"concurrent={places} is reached in this process, where threads count also after their time-out"

    def _note_stuck(self, thread: asyncio.Future[Any]) -> None:
        self._stuck.add(thread)
        text = "a thread of the step %s still runs %g seconds after its time-out, and %d of %d places are stuck: give its client a time-out"
        log.error(text, self._step.name, GRACE, len(self._stuck), self._step.concurrent)
        if self.is_stuck():
            self._on_stuck()
