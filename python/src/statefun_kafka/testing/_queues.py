"""The messages that wait in a test, and the orders in which a worker may deliver them."""

from __future__ import annotations

import random
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple

from .._wire.protobuf import function_head, read_address

# The largest batch that a seed makes.
_LARGEST_BATCH = 8

# The largest batch of a function with prefetch, without a seed. It is the default of a worker.
_FULL_BATCH = 1000

# Among more ways than these, a seed draws one and sees whether it is open, instead of looking at them all.
_MANY_WAYS = 64


@lru_cache(maxsize=1 << 16)
def head_of(target: bytes) -> bytes:
    """The function of an address."""
    return function_head(read_address(target)[0])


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
    time: datetime  # at which it would have come without a backlog


class Queues:
    """Without a seed, messages come in the order of their arrival, and singly unless their function has prefetch or takes batches."""

    def __init__(self, seed: int | None, may_forget: Callable[[], bool]) -> None:
        """In an application that may forget addresses, a timer without a token can be cancelled too."""
        self._may_forget = may_forget
        self.has_seed = seed is not None
        self._random = None if seed is None else random.Random(seed)
        self._ways: dict[Way, deque[Queued]] = {}  # none is empty
        # These find messages without a walk through all ways, of which a workflow has one for each open step.
        self._by_target: dict[bytes, dict[Way, None]] = {}
        self._by_function: dict[bytes, OrderedDict[int, Way]] = {}  # by the orders of the messages
        self._by_token: dict[tuple[bytes, str], list[tuple[Way, Queued]]] = {}
        self._taken = 0  # the lowest order in the last batch

    def put(self, way: Way, message: Queued) -> None:
        """Adds a message, whose order is above that of all others."""
        self._ways.setdefault(way, deque()).append(message)
        self._by_target.setdefault(way.target, {})[way] = None
        self._by_function.setdefault(head_of(way.target), OrderedDict())[message.order] = way
        if message.token:
            self._by_token.setdefault((way.target, message.token), []).append((way, message))

    def take(
        self, held: Collection[bytes], prefetching: Collection[bytes], sizes: Mapping[bytes, int]
    ) -> tuple[bytes, list[Queued]] | None:
        """Chooses an address of a function that is not held, and removes its next batch. Sizes has those of App.batch."""
        oldest = self._oldest(held)
        if oldest is None:
            return None
        first = oldest if self._random is None else self._draw(self._random, self._ways, held)
        batch, limit = [self._pop(first)], sizes.get(head_of(first.target))
        if self._random is not None:
            size = 1 + self._random.randrange(min(limit or _LARGEST_BATCH, _LARGEST_BATCH))
            while len(batch) < size and (ways := self._by_target.get(first.target)):
                way = self._draw(self._random, ways, held)
                next_one = self._ways[way][0]
                if next_one.token or (next_one.due and way.sender == way.target and self._may_forget()):  # the batch may cancel it
                    break
                batch.append(self._pop(way))
        elif limit:
            while len(batch) < limit and first in self._ways:
                batch.append(self._pop(first))
        elif not first.sender and head_of(first.target) in prefetching:
            while len(batch) < _FULL_BATCH and self._oldest(held) == first:
                batch.append(self._pop(first))
        self._taken = min(batch).order
        return first.target, batch

    def _oldest(self, held: Collection[bytes]) -> Way | None:
        """The way of the message that has waited longest."""
        oldest = [next(iter(orders.items())) for head, orders in self._by_function.items() if orders and head not in held]
        return min(oldest)[1] if oldest else None

    def cancel(self, target: bytes, token: str) -> None:
        """The last batch of an address cancels a timer that is due. That works for an earlier batch, and by chance for a later one."""
        self._cancel(list(self._by_token.get((target, token), ())))

    def forget(self, target: bytes) -> None:
        """Is cancel for all timers that an address has sent to itself."""
        way = Way(target, target)
        self._cancel([(way, each) for each in self._ways.get(way, ()) if each.due])

    def _cancel(self, timers: list[tuple[Way, Queued]]) -> None:
        for way, timer in timers:
            if self._taken < timer.order or (self._random is not None and self._random.random() < 0.5):
                self._remove(way, timer)

    def _draw(self, chance: random.Random, ways: Collection[Way], held: Collection[bytes]) -> Way:
        """One of the ways whose first message may come next."""
        if len(ways) > _MANY_WAYS:
            way = chance.choice(list(ways))
            if head_of(way.target) not in held and (self._ways[way][0].due is None or way in self._open(self._by_target[way.target])):
                return way
        return chance.choice(self._open(way for way in ways if head_of(way.target) not in held))

    def _open(self, ways: Iterable[Way]) -> list[Way]:
        """The ways whose first message may come next. A delayed message does not overtake an earlier record."""
        firsts = {way: self._ways[way][0] for way in ways}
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
        del self._by_function[head_of(way.target)][message.order]
        if message.token:
            self._by_token[way.target, message.token].remove((way, message))
        if not self._ways[way]:
            del self._ways[way], self._by_target[way.target][way]
