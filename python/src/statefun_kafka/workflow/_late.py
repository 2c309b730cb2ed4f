"""Keeps a signal from overtaking a timer that was due before the signal was written.

After an outage, such a signal can be delivered before the timer. The journal alone cannot tell that it is late: a timer's due time there
counts from wf.now(), which can be far behind the worker's clock, and the clock of the signal's producer can be ahead.

So a signal whose time is past that of an open timer waits in the inbox, and the run sends itself a probe: a delayed message without a
delay. Delayed messages keep the order of their times. If the probe comes first, the timer was not due, and the run gets the signal.
If the timer comes first, it says when it was really due, and the run gets only the earlier signals before it.
"""

from __future__ import annotations

from typing import NamedTuple

from ._journal import Journal, Packed


def passed_timer(journal: Journal, signal: Packed) -> int | None:
    """The index of the newest open timer that may have been due when the signal was written."""
    steps = enumerate(journal.steps)
    return max((index for index, each in steps if 0 < each.due <= signal.at and not each.done and not each.left), default=None)


class Firing(NamedTuple):
    """What the arrival of a timer or a probe proves. The default is for other messages, and proves nothing."""

    # From when the message was due until it fired. A signal with a still later time has come before that time, so its clock is wrong.
    overdue: range = range(0)
    probed: str | None = ""  # the timer that a probe names; None if the message is a timer itself

    @classmethod
    def of(cls, header: str | None, probed: str | None) -> Firing:
        """An older worker sets no header. Then no signal is late, and the order of arrival decides."""
        due, fired = map(int, header.split()) if header else (0, -1)
        return cls(range(due, fired + 1), probed)

    def skipped(self) -> range:
        """The times of the signals that come after the timer at hand."""
        return self.overdue if self.probed is None else range(0)

    def clears(self, signal: Packed, journal: Journal, timer: int) -> bool:
        """Whether a signal that is not skipped comes before an open timer. A probe knows nothing of timers and signals after its time."""
        if self.probed is None:
            return True
        run, _, index = self.probed.partition(".")
        return run == journal.run and timer <= int(index) and signal.at not in self.overdue[1:]
