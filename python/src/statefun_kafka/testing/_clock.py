"""How time passes in a test, also while the workers are down."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from itertools import chain

from .._app.reaches import reaches
from .._app.topics import ingress_topics
from .._wire.protobuf import function_head
from ._untaken import KEEPERS
from ._wide import WIDEST, WideCalls
from ._worker import Unread


class Clock(WideCalls):
    """The part of TestKit that lets time pass."""

    def advance(self, time: timedelta) -> None:
        """Lets time pass. Delayed messages arrive on the way, each at its time."""
        if time < timedelta():
            raise ValueError("the clock does not go back")
        end = self.now + time
        while not self._workers_are_down and (change := self._next_change()) and change <= end:
            self._fire_timers(max(change, self.now))
            self._resume()
        self._fire_timers(end)
        if not (self._workers_are_down or self._unread or self._waits.down):  # A message that still waits may need the states.
            for target in [target for target, name in self._states if name in KEEPERS]:
                if self._return_signals(target):
                    self._deliver()

    def _next_change(self) -> datetime | None:
        return self._waits.next_change(self.now, chain((each.time for each in self._unread), (each.due for each in self._waiting)))

    def _fire_timers(self, end: datetime) -> None:
        while first := self._due_timers(end)[0]:
            self.now = max(self.now, first.due)
            self._release(first)
            if not self._due_timers(self.now)[0]:
                self._deliver()
        self.now = end

    def _deliver(self) -> None:
        super()._deliver()
        while self._has_answer and not self._present:
            self._replay()

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Within it, all workers are down: records wait in their topics, and advance fires no timer.

        At the end, the kit works off the backlog as a worker does: the rows of tables, the other records, and then the timers that are
        due. Each record sees the state that had not expired when the record was written. With backlog_order="time", all of these
        come in the order of their times. An address that asks for something there goes on only as the clock does, until the answer comes.
        """
        if self._workers_are_down:
            raise RuntimeError("the workers are down already")
        self._workers_are_down = True
        try:
            yield
        finally:
            self._workers_are_down = False
        if self._app.backlog_order == "time":
            self._resume()
        else:
            self._catch_up(self._take_unread())

    @contextmanager
    def _holding(self, head: bytes) -> Iterator[None]:
        """Keeps messages from a function or a step. In the order of time, those of a function become a backlog."""
        is_function = head in self._own
        if is_function:
            self._waits.down.add(head)
        if not is_function or self._app.backlog_order != "time":
            self._held.add(head)
        try:
            yield
        finally:
            self._waits.down.discard(head)
            self._held.discard(head)
        if is_function and not self._workers_are_down:
            self._resume()
        self._deliver()

    def _take_unread(self) -> list[Unread]:
        backlog, self._unread, self._has_answer = self._unread, [], False
        self._waits.forget_messages()
        return backlog

    def _take_sorted(self) -> list[Unread]:
        return sorted(self._take_unread(), key=lambda each: each.time)

    def _resume(self) -> None:
        """Goes through all that has waited, in the order of its times. What still has to wait becomes a backlog once more."""
        if self._app.backlog_order == "time":
            self._replay()
            self._deliver()
            return
        try:
            for each in self._take_sorted():
                self._next_held = each.time
                self._fire_held_timers()
                self._read([each])
        finally:
            self._next_held = None
        self._fire_held_timers()

    def _fire_held_timers(self) -> None:
        """Each timer also waits for what the messages and timers before it lead to."""
        self._deliver()
        while first := self._due_timers(self.now)[0]:
            self._release(first)
            self._deliver()

    def _replay(self) -> None:
        """Goes through the time of a backlog again, while the clock stands still. It stops at an awaited answer."""
        self._waits.forget_work(self.now)
        backlog = self._take_sorted()
        end = self._present = self.now
        self.now = min([end, *(each.time for each in backlog[:1]), *(each.time for each in self._waiting)])
        try:
            at = 0
            while at < len(backlog):
                self._fire_timers(max(backlog[at].time, self.now))
                if self._has_answer:
                    break
                timer = self._due_timers(end)[0]
                if not (taken := self._call_wide(backlog[at : at + WIDEST], timer.due if timer else None)):
                    self._read([backlog[at]])
                at += taken or 1
                self._deliver()
            self._unread += backlog[at:]
            self._fire_timers(end)
        finally:
            self.now, self._present = end, None

    def _catch_up(self, backlog: list[Unread]) -> None:
        tables = {name for name, keys in ingress_topics(self._app).items() if keys.get("first")}
        # The timers of these functions also wait for what the records lead to.
        self._behind = {function_head(name) for names in reaches(self._app).values() for name in names}
        try:
            self._read([each for each in backlog if each.way.topic in tables])
            self._deliver()
            self._read([each for each in backlog if each.way.topic not in tables])
            self.advance(timedelta())
            self._deliver()
        finally:
            self._behind = set()
        self.advance(timedelta())

    def _read(self, backlog: list[Unread]) -> None:
        for each in backlog:
            with self._at_time(each.time):
                self._queue(each.way, each.value, is_answer=each.is_answer)
