"""How time passes in a test, also while the workers are down."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta

from .._app.reaches import reaches
from .._app.topics import ingress_topics
from .._wire.protobuf import function_head
from ._queues import head_of
from ._wide import WIDEST, WideCalls
from ._worker import Unread, Waiting


class Clock(WideCalls):
    """The part of TestKit that lets time pass."""

    def advance(self, time: timedelta) -> None:
        """Lets time pass. Delayed messages arrive on the way, each at its time."""
        if time < timedelta():
            raise ValueError("the clock does not go back")
        end = self.now + time
        while (first := self._next_timer()) and first.due <= end:
            self.now = max(self.now, first.due)
            self._release(first)
            if not (following := self._next_timer()) or following.due > self.now:
                self._deliver()
        self.now = end

    def _next_timer(self) -> Waiting | None:
        if self._workers_are_down:
            return None
        return next((each for each in self._waiting if head_of(each.message.target) not in self._behind), None)

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Within it, all workers are down: records wait in their topics, and advance fires no timer.

        At the end, the kit works off the backlog as a worker does: the rows of tables, the other records, and then the timers that are
        due. Each record sees the state that had not expired when the record was written. With backlog_order="time", all of these
        come in the order of their times.
        """
        if self._workers_are_down:
            raise RuntimeError("the workers are down already")
        began, self._workers_are_down = self.now, True
        try:
            yield
        finally:
            self._workers_are_down = False
        backlog, self._unread = self._unread, []
        if self._app.backlog_order == "time":
            self._replay(backlog, began)
        else:
            self._catch_up(backlog)

    @contextmanager
    def _holding(self, head: bytes) -> Iterator[None]:
        """Keeps messages from a function or a step. In the order of time, those of a function become a backlog."""
        held = self._behind if self._app.backlog_order == "time" and head in self._own else self._held
        began = self.now
        held.add(head)
        try:
            yield
        finally:
            held.discard(head)
        if held is self._behind:
            backlog, self._unread = self._unread, []
            self._replay(backlog, began)
        self._deliver()

    def _replay(self, backlog: list[Unread], began: datetime) -> None:
        """Goes through the time of a backlog again. Messages for a function that is still held become a backlog once more."""
        end = self._present = self.now
        self.now = began
        try:
            backlog, at = sorted(backlog, key=lambda each: each.time), 0
            while at < len(backlog):
                self.advance(max(backlog[at].time - self.now, timedelta()))
                timer = self._next_timer()
                if not (taken := self._call_wide(backlog[at : at + WIDEST], timer.due if timer else None)):
                    self._read([backlog[at]])
                at += taken or 1
                self._deliver()
            self.advance(end - self.now)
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
                self._queue(each.way, each.value)
