"""Decides which timers and messages of a test wait: for a function that is held, or for the answer to what a backlog has asked."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property

from .._app.app import App
from .._app.reaches import reaches, timed_out, ways
from .._app.topics import ingress_topics
from .._wire.protobuf import function_head
from ._queues import Way, head_of

LATE = timedelta(seconds=1)
"""A worker trusts timestamps to so much."""

# Records that lie so close together share a call.
_SPAN = timedelta(milliseconds=250)

Dates = Mapping[bytes, datetime]
"""For some addresses, the date of the first timer that is held."""


@dataclass
class _Work:
    """A request or a question of a backlog by time. Until its answer comes, the time of the asker advances only as the clock does."""

    replier: bytes  # a function, or empty for a service or a step
    time: datetime  # of the message that has begun it
    sent: datetime  # by the clock
    began: datetime  # likewise, but without the wait behind earlier work
    patience: timedelta  # so long after began it is forgotten, because no answer may ever come

    def reached(self, clock: datetime) -> datetime:
        return self.time + (clock - self.began)

    def frees_timer(self, time: datetime) -> datetime:
        return self.began + min(time - self.time, self.patience)

    def frees_record(self, time: datetime) -> datetime:
        """Records go at twice the speed, or an address whose requests overlap would never catch up."""
        return min(self.sent + (time - self.time - _SPAN) / 2, self.began + self.patience)


class _Senders:
    """For whose messages each function waits, as a worker reads that from the module."""

    def __init__(self, app: App) -> None:
        self.awaited: dict[bytes, set[bytes]] = {}  # by its timers
        self.sorted: dict[bytes, set[bytes]] = {}  # by time, by its records too
        self.timed_out: dict[bytes, set[bytes]] = {}
        try:
            reached, known, timeouts = reaches(app), ways(app), timed_out(app)
        except ValueError:  # A test may import only some of the functions that the program lists.
            return
        self.timed_out = {function_head(name): set(map(function_head, others)) for name, others in timeouts.items()}
        for topic, keys in ingress_topics(app).items():
            for name in reached[topic]:
                self._add(name, keys["targets"], reached[topic], known[topic])

    def _add(self, name: str, targets: list[str], reached: list[str], known: Mapping[str, list[str]]) -> None:
        head, before = function_head(name), reached[: reached.index(name)]
        comes_back = name in targets or reached.count(name) > 1
        for sender in targets + (reached if comes_back else before):
            if function_head(sender) in self.timed_out.get(head, ()) or not _has_way(known, sender, name):
                continue
            self.awaited.setdefault(head, set()).add(function_head(sender))
            if sender != name and (sender in targets if name in targets else sender in targets + before):
                self.sorted.setdefault(head, set()).add(function_head(sender))


def _has_way(known: Mapping[str, list[str]], sender: str, receiver: str) -> bool:
    found = [sender]
    for name in found:
        if name not in known or receiver in known[name]:
            return True
        found += [each for each in known[name] if each not in found]
    return False


class Waits:
    """Nothing waits for what is later than itself, so the earliest message is free as soon as its function is up."""

    def __init__(self) -> None:
        self.down: set[bytes] = set()  # the functions that the test holds
        self._work: dict[bytes, list[_Work]] = {}  # by the asker, the oldest first
        # The time of the first message that waits:
        self._of_functions: dict[bytes, datetime] = {}
        self._of_addresses: dict[bytes, datetime] = {}

    def serve(self, app: App) -> None:
        self._app, self._by_time = app, app.backlog_order == "time"
        vars(self).pop("_senders", None)

    @cached_property
    def _senders(self) -> _Senders:
        return _Senders(self._app)

    @property
    def is_active(self) -> bool:
        """Whether anything can have to wait."""
        return bool(self.down or self._work)

    def note_message(self, target: bytes, time: datetime) -> None:
        """Notes a message that waits."""
        for times, key in (self._of_addresses, target), (self._of_functions, head_of(target)):
            times[key] = min(time, times.get(key, time))

    def forget_messages(self) -> None:
        """Precedes a new attempt to deliver them. By arrival, those of a function that is down stay in its queue."""
        kept = set() if self._by_time else self.down
        self._of_functions = {head: time for head, time in self._of_functions.items() if head in kept}
        self._of_addresses = {target: time for target, time in self._of_addresses.items() if head_of(target) in kept}

    def holds_timer(self, target: bytes, due: datetime, is_from_clock: bool, earlier: Dates, clock: datetime) -> bool:
        if not self.is_active:
            return False
        head = head_of(target)
        if head in self.down and self._by_time:
            return True
        if target in earlier or (head not in self.down and self._of_addresses.get(target, due) < due):
            return True
        if not is_from_clock and any(clock < work.frees_timer(due) for work in self._work.get(target, ())):
            return True
        return self._may_send_before(self._senders.awaited.get(head, ()), due, earlier, clock)

    def holds_by_time(self, way: Way, time: datetime, is_record: bool, timers: Dates, clock: datetime) -> bool:
        """Records and the messages that they lead to are sorted. Replies, answers and web requests are not."""
        if head_of(way.target) in self.down:
            return True
        senders = self._senders.sorted.get(head_of(way.target), set())
        if not is_record and not (way.sender and head_of(way.sender) in senders):
            return False
        if any(way.target in times and times[way.target] <= time for times in (self._of_addresses, timers)):
            return True
        if any(not work.replier and clock < work.frees_record(time) for work in self._work.get(way.target, ())):
            return True
        return self._may_send_before(senders, time, timers, clock)

    def holds_by_arrival(self, target: bytes, time: datetime, timers: Dates, expiries_after: Callable[[datetime], list[datetime]]) -> bool:
        """A timer or an expiry that is held is a barrier at its address. Messages that were written clearly later wait behind it."""
        barriers = [timers[target]] if target in timers else []
        senders = self._senders.awaited.get(head_of(target), ())
        if first := min((since for head, since in self._of_functions.items() if head in senders), default=None):
            barriers += expiries_after(first)
        return any(each + LATE < time for each in barriers)

    def _may_send_before(self, senders: Collection[bytes], time: datetime, timers: Dates, clock: datetime) -> bool:
        """Whether one of some functions has yet to handle something from before a time."""
        return bool(senders) and (
            any(self._of_functions.get(head, time) < time for head in senders)
            or any(due < time and head_of(target) in senders for target, due in timers.items())
            or any(not work.replier and clock < work.frees_timer(time) for work in self._work_of(senders))
        )

    def _work_of(self, functions: Collection[bytes] | None = None) -> Iterator[_Work]:
        return (work for asker, works in self._work.items() if functions is None or head_of(asker) in functions for work in works)

    def times_out(self, asker: bytes, replier: bytes) -> bool:
        return head_of(replier) in self._senders.timed_out.get(head_of(asker), ())

    def is_asking(self, target: bytes) -> bool:
        return target in self._work

    def begin_work(self, asker: bytes, replier: bytes, time: datetime, clock: datetime, delay: timedelta) -> None:
        """The delay is the shortest of the call that has asked."""
        self._work.setdefault(asker, []).append(_Work(replier, time, clock, clock, max(clock - time, delay)))

    def end_work(self, asker: bytes, sender: bytes, clock: datetime) -> datetime | None:
        """Takes an answer, whose sender is empty for a service. It returns the time that the answer gets, if it was awaited."""
        works = self._work[asker]
        at = next((at for at, work in enumerate(works) if self._answers(sender, asker, work)), None)
        if at is None:
            return None
        ended = works.pop(at)
        if not works:
            del self._work[asker]
        for work in self._work_of():  # A backlog asks at once what was spread over hours, so later work has waited for this one.
            if bool(work.replier) == bool(ended.replier) and (ended.time <= work.time + LATE if sender else ended.sent <= work.sent + LATE):
                work.began = clock
        return min(ended.reached(clock), clock)

    def _answers(self, sender: bytes, asker: bytes, work: _Work) -> bool:
        if not sender or not work.replier:
            return not sender and not work.replier
        return sender != asker and (head_of(sender) == work.replier or self.times_out(asker, sender))

    def forget_work(self, clock: datetime) -> None:
        """Ends the waits whose patience is over."""
        left = {asker: [work for work in works if clock < work.began + work.patience] for asker, works in self._work.items()}
        self._work = {asker: works for asker, works in left.items() if works}

    def next_change(self, clock: datetime, times: Iterable[datetime]) -> datetime | None:
        """When the clock may next free one of the timers and messages with these times."""
        ordered, moments = sorted(times) if self._work else [], []
        for work in self._work_of():
            moments.append(work.began + work.patience)
            for frees in work.frees_timer, work.frees_record:
                at = bisect_right(ordered, clock, key=frees)
                moments += map(frees, ordered[at : at + 1])
        return min(moments, default=None)
