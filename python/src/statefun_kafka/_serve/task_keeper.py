"""Keeps pending tasks alive while the server collects garbage.

A loop refers to its tasks weakly, so a task that the program does not keep is garbage while it waits
on a stream. Many programs have such tasks, which end well as long as collections are rare.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from itertools import chain, compress, repeat, tee
from typing import Any

THRESHOLD = 20_000
"""The number of new objects after which Python itself collects in a server."""

OLDEST = 2
"""The generation of a full collection."""

# In these versions, a collection of the middle generation also takes a part of the oldest.
_IS_INCREMENTAL = (3, 14, 0) <= sys.version_info[:3] < (3, 14, 5)


def has_own_plan() -> bool:
    """Whether the program itself decides when garbage is collected."""
    return not gc.isenabled() or gc.get_threshold()[0] != THRESHOLD


class _Keeper:
    """Holds the pending tasks of all running loops for the time of a collection."""

    def __init__(self) -> None:
        # The server's collections make Python's own reach the older generations sooner, so
        # tasks are held in those too.
        self._first_generation = 1
        self._held: list[asyncio.Task[Any]] = []
        self._found = 0  # the tasks of the last full collection
        self._fewest = 0  # the tasks of any full collection, since the last one that has held none

    def __call__(self, phase: str, info: dict[str, int]) -> None:
        """Python calls this before and after each collection."""
        self._held = []
        if phase == "start" and info["generation"] >= self._first_generation and not has_own_plan():
            self._held = _pending_tasks(info["generation"])
            if info["generation"] == OLDEST:
                self._found = len(self._held)

    def collect(self, generation: int) -> None:
        """Collects a generation and the younger ones."""
        if self not in gc.callbacks:
            gc.callbacks.append(self)
        self._collect(0 if _IS_INCREMENTAL and generation < OLDEST else generation, hold_from=0)
        # Tasks that wait for ever must not pile up. Python itself would have collected several
        # times for so many new tasks, so no program can rely on them.
        if self._found > self._fewest + THRESHOLD:
            self._collect(OLDEST, hold_from=OLDEST + 1)
            self._found = self._fewest = len(_pending_tasks(OLDEST))
        self._fewest = min(self._fewest, self._found)

    def _collect(self, generation: int, hold_from: int) -> None:
        self._first_generation = hold_from
        try:
            gc.collect(generation)
        finally:
            self._first_generation = 1


keeper = _Keeper()  # A process has one heap, however many servers it has.


def _pending_tasks(generation: int) -> list[asyncio.Task[Any]]:
    """The tasks that a collection may destroy, though they could go on.

    asyncio.all_tasks knows only one loop. It also takes milliseconds for thousands of old tasks,
    which the frequent collections of young objects leave alone.
    """
    return [each for each in (_all_tasks() if generation == OLDEST else _young_tasks(generation)) if _can_go_on(each)]


def _young_tasks(generation: int) -> list[asyncio.Task[Any]]:
    # No Python code may run while the list of objects exists: another thread would get its turn, and
    # could not resize a tuple that it is filling. So these are all builtins, and not isinstance,
    # which runs the code of proxies.
    objects, again = tee(chain.from_iterable(map(gc.get_objects, range(generation + 1))))
    tasks = compress(objects, map(issubclass, map(type, again), repeat(asyncio.Task)))
    del objects, again
    return list(tasks)


def _all_tasks() -> list[asyncio.Task[Any]]:
    """To look at all objects as _young_tasks does would take twice as long as the collection."""
    if sys.version_info < (3, 12):
        references = list(vars(asyncio.tasks)["_all_tasks"].data)  # Other threads cannot interrupt this copy.
        return [task for each in references if (task := each()) is not None]
    classes: list[type] = [asyncio.Task]
    for cls in classes:
        classes.extend(cls.__subclasses__())
    return [each for each in gc.get_referrers(*classes) if issubclass(type(each), asyncio.Task)]


def _can_go_on(task: asyncio.Task[Any]) -> bool:
    """The task of a loop that the program has dropped would keep the sockets of that loop open."""
    try:
        return not task.done() and task.get_loop().is_running()
    except RuntimeError:  # The task is just being made.
        return False
