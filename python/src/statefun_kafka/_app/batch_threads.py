"""Runs the calls of batch functions that block."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from datetime import timedelta
from typing import Any

from . import capacity
from .log import log
from .messages import Busy
from .threads import in_thread

_MOST_OLD = 4  # threads of one partition
_PAUSE = timedelta(seconds=5)


class BatchThreads:
    """Nothing can stop a thread, and the worker repeats a call that hangs. Without a limit, threads and their records would pile up."""

    def __init__(self, on_stuck: Callable[[], None]) -> None:
        self._on_stuck = on_stuck
        self._old: dict[asyncio.Future[Any], tuple[str, str]] = {}  # the addresses of threads that have run for longer than GRACE

    async def run(self, function: str, id: str, call: Callable[[], object]) -> object:
        """Returns or raises what the call does."""
        if refusal := self.refusals().get((function, id)):
            raise Busy(refusal, after=_PAUSE)
        thread = in_thread(call)
        timer = thread.get_loop().call_later(capacity.GRACE, self._note_old, thread, (function, id))

        def ended(_: object) -> None:
            timer.cancel()
            self._old.pop(thread, None)

        thread.add_done_callback(ended)
        result, error = await asyncio.shield(thread)
        if error is not None:
            raise error
        return result

    def refusals(self) -> dict[tuple[str, str], str]:
        """Says for each stuck address why this process takes no more of its calls."""
        return {
            (function, id): f"{threads} threads of {function} are stuck with records of {id}: give its client a time-out"
            for (function, id), threads in Counter(self._old.values()).items()
            if threads >= _MOST_OLD
        }

    def _note_old(self, thread: asyncio.Future[Any], address: tuple[str, str]) -> None:
        self._old[thread] = address
        if refusal := self.refusals().get(address):
            log.error("%s", refusal)
            self._on_stuck()
