"""A service that functions send requests to, as the program declares it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

_UNITS = (("d", timedelta(days=1)), ("h", timedelta(hours=1)), ("min", timedelta(minutes=1)), ("s", timedelta(seconds=1)))


@dataclass(frozen=True, eq=False)
class Service:
    """An HTTP egress, to which ``ctx.request`` sends requests. ``App.service`` makes one."""

    name: str
    """NAMESPACE/NAME."""
    keys: dict[str, Any]
    """The keys of its document in the module, without the id."""
    place: str
    """FILE:LINE of its declaration."""

    def __repr__(self) -> str:
        return f"<service {self.name}>"  # its headers may have a secret


def whole(argument: str, value: int | None) -> int | None:
    """Checks a number. The worker checks its range."""
    if value is not None and type(value) is not int:
        raise TypeError(f"{argument}={value!r} is no whole number: write, for example, {argument}=20")
    return value


def duration(argument: str, value: timedelta | None) -> str | None:
    """A time as a module has it."""
    if value is None:
        return None
    if not isinstance(value, timedelta):
        raise TypeError(f"{argument}={value!r} is no timedelta: write, for example, {argument}=timedelta(seconds=30)")
    for name, unit in (*_UNITS, ("ms", timedelta(milliseconds=1))):
        if value > timedelta() and not value % unit:
            return f"{value // unit}{name}"
    raise ValueError(f"{argument}={value!r} has to be a whole number of milliseconds, above zero")
