"""Keeps a signal from overtaking a timer that was due before the signal was written.

After an outage, such a signal can be delivered before the timer. The journal alone cannot tell that it is late: a timer's due time there
counts from wf.now(), which can be far behind the worker's clock, and the clock of the signal's producer can be ahead.

So a signal whose time is past that of an open timer waits in the inbox, and the run sends itself a probe: a delayed message without a
delay. Delayed messages keep the order of their times. If the probe comes first, the timer was not due, and the run gets the signal.
If the timer comes first, it says when it was really due, and the run gets only the earlier signals before it.

The wait must not harm a signal that was in time. So it ends when a Cancel or a racing reply would overtake the signal, and when the
inbox is full. Then the order of arrival decides.
"""

from collections.abc import Container
from typing import NamedTuple

from .._format.journal import Entry, Inbox, Packed
from .._format.names import Tag
from .._replay.run import Run


def overdue(header: str | None) -> range:
    """From when a timer or a probe was due until it fired. A signal with a still later time has a wrong clock, because it has come already.

    Without the header, no signal is late, and the order of arrival decides.
    """
    due, fired = map(int, header.split()) if header else (0, -1)
    return range(due, fired + 1)


class Probe(NamedTuple):
    """A probe that has come back."""

    timer: Tag | None  # the newest timer for which it was sent
    overdue: range

    def clears(self, signal: Packed, run: Run, timer: int) -> bool:
        """Whether the signal comes before an open timer. A duration that began after the probe ends after it, but a date may be past."""
        was_set = self.timer is not None and self.timer.run == run.recorder.journal.run and timer <= self.timer.index
        return (was_set or timer not in run.timers.dates) and signal.at not in self.overdue[1:]


def passed_timer(run: Run, signal: Packed, probe: Probe | None) -> int | None:
    """The index of the newest open timer that may have been due when the signal was written."""
    passed = run.timers.due_by(signal.at)
    return max((index for index in passed if not (probe and probe.clears(signal, run, index))), default=None)


def earlier_date(run: Run, due: int) -> Entry | None:
    """The first open timer whose date is before a time. A run that catches up sets such timers after later ones have fired."""
    first = run.timers.first_date()
    return first if first is not None and first.due < due else None


def next_in_time(inbox: Inbox, types: Container[str], late: range) -> Packed | None:
    """The next signal of the types that comes before a timer. The signals of one source keep their order, whatever their times are."""
    first_late: dict[str, Packed] = {}
    for signal in (each for each in inbox.signals if each.type in types):
        if signal.at in late:
            first_late.setdefault(signal.source, signal)
        elif signal.source not in first_late:
            return signal
        elif signal.at < late.start:  # so those that were written before it were in time too
            return first_late[signal.source]
    return None
