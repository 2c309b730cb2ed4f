"""The sleeps and time-outs of a run. Each is a delayed message to the run's own address, whose token is the step's key."""

from bisect import bisect_left, insort
from datetime import datetime, timedelta
from heapq import heappop, heappush

from ..._app.messages import EPOCH, LAST_DATE, MILLISECOND
from .._format.journal import Entry, Wake
from .determinism import Determinism
from .recorder import Recorder


class Timers:
    def __init__(self, recorder: Recorder, determinism: Determinism) -> None:
        self._recorder, self._determinism = recorder, determinism
        self.open: dict[int, timedelta | datetime] = {}  # by index, the time that the code has asked for
        self.dates: set[int] = set()  # the timers whose Entry.due is exact: a duration counts from the worker's clock
        self.timeouts: set[int] = set()  # the time-outs whose blocks the code is in
        # These find timers without a walk through all open ones. They are filled on demand, and keep closed ones for a while.
        self._unsorted: list[int] = []
        self._by_due: list[tuple[int, int]] = []  # Entry.due and the index
        self._dates_by_due: list[tuple[int, int]] = []  # a heap

    def due(self, kind: str, time: timedelta | datetime) -> int:
        """When a timer ends. It is rounded up, so that the timer is never early. A date before 1970 is as past as any other."""
        if isinstance(time, timedelta):
            due = self._recorder.now + max(0, -(time // -MILLISECOND))
        elif not isinstance(time, datetime):
            raise TypeError(f"{time!r} is no time for wf.{kind}: write, for example, timedelta(seconds=5), or a datetime with a time zone")
        elif time.utcoffset() is None:
            raise ValueError(f'the date {time.isoformat()} of wf.{kind} has no time zone: give it one, such as ZoneInfo("Europe/Berlin")')
        else:
            due = -((EPOCH - time) // MILLISECOND)
        if due > LAST_DATE:
            raise ValueError(f"wf.{kind} would end after the year 9999: to wait without a limit, leave it out")
        return max(1, due)

    def start(self, index: int, kind: str, time: timedelta | datetime, due: int) -> None:
        """Sets the timer of a step that has just begun. In a replay, the time in the journal stays."""
        entry, now = self._recorder.journal.steps[index], self._recorder.now
        self.open[index] = time
        self._unsorted.append(index)
        if not self._recorder.replaying:
            entry.due = due
            self.schedule(index, time if isinstance(time, datetime) else (due - now) * MILLISECOND, now)
        if entry.due != due:
            self._determinism.check_moved_timer(entry, due)
        elif isinstance(time, datetime):
            self.dates.add(index)
        if kind == "timeout":
            self.timeouts.add(index)

    def due_by(self, at: int) -> list[int]:
        """The open timers that are due by a time."""
        self._sort()
        count = bisect_left(self._by_due, (at + 1, 0))
        self._by_due[:count] = due = [each for each in self._by_due[:count] if each[1] in self.open]
        return [index for _, index in due]

    def first_date(self) -> Entry | None:
        """The open timer with the earliest date."""
        self._sort()
        while self._dates_by_due and self._dates_by_due[0][1] not in self.open:
            heappop(self._dates_by_due)
        return self._recorder.journal.steps[self._dates_by_due[0][1]] if self._dates_by_due else None

    def _sort(self) -> None:
        for index in filter(self.open.__contains__, self._unsorted):
            insort(self._by_due, timer := (self._recorder.journal.steps[index].due, index))
            if index in self.dates:
                heappush(self._dates_by_due, timer)
        self._unsorted.clear()

    def close(self, index: int) -> None:
        self.open.pop(index, None)

    def leave(self, index: int, cancel: bool) -> None:
        """Notes that the code has left the block of a time-out."""
        self.timeouts.discard(index)
        if cancel and not self._recorder.replaying:
            self._recorder.change(index).left = True
            self.cancel(index)

    def schedule(self, index: int, time: timedelta | datetime, now: int) -> None:
        """Sends the delayed message that ends a timer or a backoff."""
        recorder = self._recorder
        ctx, wake = recorder.context(index, now), Wake(recorder.journal.tag(index))
        if recorder.journal.reverted:  # the worker refuses a token that is in use
            ctx.cancel(ctx.message.id)
        at, after = (max(time, EPOCH + MILLISECOND), None) if isinstance(time, datetime) else (None, time)
        ctx.send(recorder.definition.name, recorder.id, wake, at=at, after=after, token=ctx.message.id)

    def cancel(self, index: int) -> None:
        ctx = self._recorder.context(index)
        ctx.cancel(ctx.message.id)
