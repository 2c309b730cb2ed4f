"""The settings of @app.window, and the windows that a time falls into."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from ..messages import EPOCH, LAST_DATE, MILLISECOND

Bounds = tuple[int, int]
"""The start and the end of a window, in milliseconds since 1970."""

_MOST_WINDOWS = 100  # of one message
_LONGEST = timedelta(days=36_500)
_FIRST_DATE = (datetime.min.replace(tzinfo=UTC) - EPOCH) // MILLISECOND


class Settings:
    """All durations are in milliseconds. Without early results, early is 0. If closed windows stay, keep is None."""

    def __init__(
        self, size: timedelta, every: timedelta | None, grace: timedelta, keep: timedelta | None, early: timedelta | None, parts: bool
    ) -> None:
        if not isinstance(parts, bool):
            raise TypeError(f"parts={parts!r} is no bool: write parts=True, or leave it out")
        self.parts = parts
        self.size = _milliseconds("size", size, least=1)
        self.every = self.size if every is None else _milliseconds("every", every, least=1)
        self.grace = _milliseconds("grace", grace, least=0)
        self.keep = None if keep is None else _milliseconds("keep", keep, least=0)
        self.early = 0 if early is None else _milliseconds("early", early, least=1)
        self.overlap = -(-self.size // self.every)
        """In how many windows a message is at most."""
        if self.every > self.size:
            raise ValueError(f"every={every} is longer than size={size}, so some messages would be in no window: shorten every")
        if self.overlap > _MOST_WINDOWS:
            raise ValueError(
                f"with size={size} and every={every}, each message would change {self.overlap} windows, and may change {_MOST_WINDOWS}: "
                "lengthen every, and use early= for frequent results"
            )
        if self.early >= self.size + self.grace:
            raise ValueError(f"with early={early}, a window would close before its first early result: shorten early, or leave it out")

    def windows_at(self, time: int) -> list[Bounds]:
        """The windows that hold a time, the earliest first. There are none if a bound might be no datetime."""
        size, every = self.size, self.every
        if not _FIRST_DATE + size <= time <= LAST_DATE - size:
            return []
        start = time - size - (time - size) % every + every
        return [(start, start + size)] if size == every else [(each, each + size) for each in range(start, time + 1, every)]


def _milliseconds(name: str, value: timedelta, least: int) -> int:
    if not isinstance(value, timedelta):
        raise TypeError(f"{name}={value!r} is no timedelta: write, for example, {name}=timedelta(minutes=5)")
    if value % MILLISECOND or not least * MILLISECOND <= value <= _LONGEST:
        raise ValueError(f"{name}={value} must be whole milliseconds, from {least} ms to {_LONGEST.days} days")
    return value // MILLISECOND
