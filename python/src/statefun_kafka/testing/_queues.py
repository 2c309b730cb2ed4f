"""The messages that wait in a test, and the orders in which a worker may deliver them."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

# The largest batch that a seed makes.
_LARGEST_BATCH = 8


class Way(NamedTuple):
    """Messages that take the same way keep their order."""

    target: bytes
    sender: bytes = b""  # empty for a record
    topic: str = ""


class Queued(NamedTuple):
    """A message that waits for its call."""

    order: int
    sender: bytes
    value: bytes
    due: datetime | None  # of a message that was delayed
    token: str  # of a delayed message to the sender's own id


class Queues:
    """Without a seed, messages are delivered singly and in the order of their arrival."""

    def __init__(self, seed: int | None) -> None:
        self._random = None if seed is None else random.Random(seed)
        self._ways: dict[Way, deque[Queued]] = {}  # none is empty
        self._taken = 0  # the lowest order in the last batch

    def put(self, way: Way, message: Queued) -> None:
        """Adds a message, whose order is above that of all others."""
        self._ways.setdefault(way, deque()).append(message)

    def take(self, is_ready: Callable[[bytes], bool]) -> tuple[bytes, list[Queued]] | None:
        """Chooses an address that is ready, and removes its next batch."""
        ways = self._open(is_ready)
        if not ways:
            return None
        first = min(ways, key=lambda way: self._ways[way][0]) if self._random is None else self._random.choice(ways)
        batch = [self._pop(first)]
        if self._random is not None:
            size = 1 + self._random.randrange(_LARGEST_BATCH)
            while len(batch) < size and (ways := self._open(lambda target: target == first.target)):
                way = self._random.choice(ways)
                if self._ways[way][0].token:  # the batch may cancel it
                    break
                batch.append(self._pop(way))
        self._taken = min(batch).order
        return first.target, batch

    def cancel(self, target: bytes, token: str) -> None:
        """The last batch of an address cancels a timer that is due. That works for an earlier batch, and by chance for a later one."""
        for way, queue in list(self._ways.items()):
            for timer in [each for each in queue if way.target == target and each.token == token]:
                if self._taken < timer.order or (self._random is not None and self._random.random() < 0.5):
                    self._remove(way, timer)

    def _open(self, is_wanted: Callable[[bytes], bool]) -> list[Way]:
        """The ways whose first message may come next. A delayed message does not overtake an earlier record."""
        firsts = {way: queue[0] for way, queue in self._ways.items() if is_wanted(way.target)}
        oldest_record: dict[bytes, int] = {}
        for way, first in firsts.items():
            if not way.sender:
                oldest_record[way.target] = min(first.order, oldest_record.get(way.target, first.order))
        return [way for way, first in firsts.items() if first.due is None or first.order <= oldest_record.get(way.target, first.order)]

    def _pop(self, way: Way) -> Queued:
        message = self._ways[way][0]
        self._remove(way, message)
        return message

    def _remove(self, way: Way, message: Queued) -> None:
        self._ways[way].remove(message)
        if not self._ways[way]:
            del self._ways[way]
