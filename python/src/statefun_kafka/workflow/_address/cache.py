"""Keeps suspended runs between calls, so that a step does not cost a replay of all steps before it.

The journal that comes with a call is the truth. A kept run is used only if that journal is its own, or continues its own, as it does
after calls that other processes have answered. After an aborted transaction neither holds, and the run is replayed.
"""

import atexit
import os
import time
from collections import OrderedDict
from collections.abc import Sequence
from contextlib import suppress
from threading import Lock

import msgspec
from msgspec.structs import replace

from .._format import paging
from .._format.journal import Journal
from .._replay.run import Run

_SETTING = "STATEFUN_WORKFLOW_CACHE_MIB"

# Python cannot say what a coroutine holds. These are estimates for a run, for a step, and for the objects made of a byte of JSON.
_RUN_BYTES, _STEP_BYTES, _GROWTH = 16 << 10, 512, 4

# In a burst, each run would push out the one that is called next. So a run that is cheap to replay pushes out only idle ones.
_CHEAP_BYTES, _IDLE_SECONDS = 32 << 10, 30


class Kept(msgspec.Struct):
    """A run, and the head of its journal as it was answered."""

    run: Run
    head: bytes
    changed: set[int]  # the entries in that head
    size: int
    since: float


class Cache:
    """The runs that were called last, up to a number of bytes."""

    def __init__(self, limit: int) -> None:
        self.limit, self.size = limit, 0
        self._runs: OrderedDict[tuple[object, str], Kept] = OrderedDict()
        self._lock = Lock()  # a program may call an App from several threads

    def take(self, definition: object, id: str) -> Kept | None:
        """Takes a run out. So a call that fails leaves no run behind that is ahead of its journal."""
        with self._lock:
            if (kept := self._runs.pop((definition, id), None)) is not None:
                self.size -= kept.size
            return kept

    def put(self, run: Run, head: bytes, changed: set[int]) -> None:
        """Keeps a run, and drops those that have waited longest."""
        size = _RUN_BYTES + _STEP_BYTES * len(run.steps) + _GROWTH * run.size + run.attempts.argument_bytes
        if run.recorder.journal.aside or run.recorder.journal.spent:  # which only the pages measure
            size += _GROWTH * sum(run.recorder.journal.pages)
        kept, dropped = Kept(run, head, changed, size, time.monotonic()), []
        with self._lock:
            if not self._admits(kept) or self._runs.setdefault((run.recorder.definition, run.recorder.id), kept) is not kept:
                dropped.append(run)
            else:
                self.size += size
            while self.size > self.limit:
                _, oldest = self._runs.popitem(last=False)
                self.size -= oldest.size
                dropped.append(oldest.run)
        for each in dropped:
            drop(each)

    def _admits(self, kept: Kept) -> bool:
        if self.size + kept.size <= self.limit or kept.size > self.limit:
            return kept.size <= self.limit
        return kept.size > _CHEAP_BYTES or kept.since - next(iter(self._runs.values())).since > _IDLE_SECONDS

    def clear(self) -> None:
        with self._lock:
            dropped, self._runs, self.size = self._runs, OrderedDict(), 0
        for each in dropped.values():
            drop(each.run)


def drop(run: Run) -> None:
    """Ends the code of a run. Code that refuses to end must not fail the call of another run."""
    with suppress(TypeError):
        run.scheduler.close()


def catch_up(kept: Kept, head: Journal, pages: Sequence[bytes]) -> bool:
    """Replays what a journal has beyond that of a kept run. If it does not continue that one, the run is of no more use."""
    old = kept.run.recorder.journal
    if not (head.can_have_pages() and old.can_have_pages()) or (head.run, head.epoch, head.began) != (old.run, old.epoch, old.began):
        return False
    try:
        kept.run.recorder.definition.refuse_newer(head)
        entries = paging.entries_since(head, pages, sum(old.pages), old.sum)
        line, known = entries.pop(paging.START, None), old if head.pages else head
        start, spent = (line.result, line.spent) if line else (known.start, known.spent)
        if start != old.start or spent != old.spent or not entries.keys() >= kept.changed:
            return False
        results = [(each.result, each.result.added) for each in entries.values() if each.result]
        distance, journal = kept.run.determinism.distance(), replace(head, start=start, aside=old.aside, spent=spent, steps=old.steps)
        fits = kept.run.catch_up(journal, entries) and kept.run.determinism.distance() == distance  # else another version may match better
        return fits and all(each.added == added for each, added in results)  # only a replay stores what new fields have got
    except Exception:  # a replay from the start tries the other versions too, and names the cause
        return False


def _limit() -> int:
    text = os.environ.get(_SETTING, "").strip() or "128"
    if not text.isdecimal():
        raise ValueError(f"{_SETTING}={text} is no number of MiB: write, for example, {_SETTING}=256")
    return int(text) << 20


runs = Cache(_limit())
atexit.register(runs.clear)  # or the garbage collector would end the code, whose finally blocks would then take steps
