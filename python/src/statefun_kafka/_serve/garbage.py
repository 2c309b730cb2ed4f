"""When the server has Python collect garbage."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from collections.abc import Callable

from .task_keeper import OLDEST, THRESHOLD, has_own_plan, keeper

_DEFAULTS = (700, 2000)  # of the first threshold, in the versions of Python

# The pause between two collections of each generation, in seconds. What a function holds
# over an await survives the young ones, so the old generation needs its turn too.
_PAUSES = (0.02, 0.2, 1.0)

# A full collection looks at all that lives, so its pause is at least so many seconds for each
# object. Its duration would be no measure, because that grows with the garbage too.
_PAUSE_PER_OBJECT = 1e-5

# The count misses the members of long lists, and all objects under PYTHONMALLOC=malloc. So the look
# at what lives is also held to this share of the time.
_MOST_SHARE = 0.03


class Collector:
    """Collects seldom by the number of objects, and by time too while calls come.

    Suspended runs and the calls of a request are many living objects, at which Python's own setting
    looks too often. But a threshold counts no bytes, so a high one alone would keep large garbage.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, is_busy: Callable[[], object]) -> None:
        if gc.get_threshold()[0] in _DEFAULTS:
            gc.set_threshold(THRESHOLD)
        self._loop, self._is_busy = loop, is_busy
        self._due = [loop.time() + pause for pause in _PAUSES]
        self._timer: asyncio.TimerHandle | None = None
        self._scan_time = 0.0  # the seconds of a full collection that finds nothing
        self._has_calls = False  # since the last look
        self._is_idle = True  # Otherwise the next look comes soon.

    def note_call(self) -> None:
        """Says that a call begins, which may leave garbage."""
        self._has_calls = True
        if self._is_idle:
            self.cancel()
            self._is_idle, self._timer = False, self._loop.call_later(_PAUSES[0], self._look)

    def cancel(self) -> None:
        """Drops the next look at the garbage."""
        if self._timer is not None:
            self._timer.cancel()

    def _look(self) -> None:
        if has_own_plan():
            self._is_idle = True
            return
        now = self._loop.time()
        due = [generation for generation, at in enumerate(self._due) if at <= now]
        if due:
            self._collect(due[-1])
        self._is_idle = not (self._has_calls or self._is_busy())
        self._has_calls = False
        if not self._is_idle:
            self._timer = self._loop.call_later(_PAUSES[0], self._look)
        elif OLDEST not in due:  # An idle server wakes once more, for what the calls have left.
            self._timer = self._loop.call_at(self._due[OLDEST], self._look)

    def _collect(self, generation: int) -> None:
        took, pause = _timed_collection(generation), _PAUSES[generation]
        if generation == OLDEST:
            pause = max(pause, sys.getallocatedblocks() * _PAUSE_PER_OBJECT)
            if took > pause * _MOST_SHARE:
                # Only a collection without garbage tells what the living objects cost.
                if not took / 2 <= self._scan_time <= took * 2:
                    self._scan_time = _timed_collection(generation)
                pause = max(pause, self._scan_time / _MOST_SHARE)
        self._due[generation] = self._loop.time() + pause


def _timed_collection(generation: int) -> float:
    """The seconds of processor time, which a busy machine does not stretch."""
    began = time.thread_time()
    keeper.collect(generation)
    return time.thread_time() - began
