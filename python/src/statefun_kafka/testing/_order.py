"""Warns where the kit keeps an order that a worker may not keep in a backlog.

The warnings go to the log. Python's own warnings would fail right programs under -W error.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import cached_property

from .._app.app import App
from .._app.log import log
from .._app.messages import Address
from .._app.reaches import reaches, timed_out
from .._app.topics import ingress_topics

# A worker reports no message that is less late.
_TOLERANCE = timedelta(seconds=1)

_Way = tuple[str, str]  # a sending and a receiving function


class OrderWarnings:
    """Watches the messages between the functions of an application, and warns once for each way."""

    def __init__(self, app: App) -> None:
        self._app = app
        self._by_time = app.backlog_order == "time"
        self._functions = {bound.name for bound in app.functions() if not bound.is_workflow}
        self._timed: set[str] = set()
        self._is_back: dict[_Way, bool] = {}  # of all ways so far: whether the way has closed a cycle
        self._replies: dict[Address, tuple[str, datetime, datetime | None]] = {}  # the sender, the time, and the next timer
        self._undeclared: set[_Way] = set()
        self._overtaken: set[_Way] = set()

    def note_timer(self, function: str) -> None:
        """Notes that a function gets a delayed message."""
        if function not in self._timed:
            self._timed.add(function)
            for way in self._is_back:
                self._check_declared(*way)

    def note_message(self, sender: Address, to: Address, now: datetime, timers: Iterable[datetime]) -> None:
        """Notes a message without a delay. The timers are those that its receiver has sent to itself, the earliest first."""
        if sender == to or to.function not in self._functions:
            return
        way = sender.function, to.function
        if way not in self._is_back:
            self._is_back[way] = self._leads(to.function, sender.function)
            self._check_declared(*way)
        if not self._is_back[way]:
            self.note_record(to, now)
        elif self._by_time and way not in self._overtaken:
            self._replies[to] = sender.function, now, next(iter(timers), None)

    def note_record(self, to: Address, now: datetime) -> None:
        """Notes a record, or a message that is sorted like one. It waits for a reply only behind a timer, which the reply may cancel."""
        if to not in self._replies:
            return
        sender, time, timer = self._replies[to]
        if now > time + _TOLERANCE and (timer is None or now < timer) and (sender, to.function) not in self._overtaken:
            self._overtaken.add((sender, to.function))
            log.warning(
                "in a backlog, a later record for %s can overtake the message that comes back from %s: "
                "keep the record in the state until that message has come, or set a timer that is due before the record",
                to.function,
                sender,
            )

    def _leads(self, start: str, end: str) -> bool:
        reached = [start]
        for name in reached:
            reached += [to for (sender, to), is_back in self._is_back.items() if sender == name and not is_back and to not in reached]
        return end in reached

    @cached_property
    def _topics(self) -> list[tuple[list[str], list[str]]]:
        """The targets of each topic, and the functions that it reaches."""
        try:
            reached = reaches(self._app)
        except ValueError:  # A test may import only some of the functions that the program lists.
            return []
        return [(keys["targets"], reached[name]) for name, keys in ingress_topics(self._app).items()]

    def _check_declared(self, sender: str, to: str) -> None:
        is_sorted = self._by_time and any(to in targets + reached for targets, reached in self._topics)
        if not (is_sorted or to in self._timed) or (sender, to) in self._undeclared:
            return
        # The receivers of a target may stand anywhere in the list, and those of another function behind it.
        lists = [
            each if sender in targets else each[each.index(sender) + 1 :] for targets, each in self._topics if sender in targets + each
        ]
        returns = any(to in targets and to in reached and sender in reached for targets, reached in self._topics)
        if lists and not returns and not any(to in each for each in lists) and sender not in timed_out(self._app).get(to, ()):
            self._undeclared.add((sender, to))
            log.warning(
                "%s sends to %s on a way that the module does not declare, so in a backlog its messages can be overtaken: "
                "list the receiver in sends_to=[…] of the sender, or in reaches=[…] of the topic",
                sender,
                to,
            )
