"""Finds the time of a message, or says which field lacks it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from copy import deepcopy
from datetime import datetime
from functools import lru_cache
from traceback import walk_tb
from typing import Any

from ..._codec.classes import fields_of
from ..._codec.invalid import InvalidMessage
from ..messages import EPOCH, FORWARD, MILLISECOND, MessageInfo

TimeOf = Callable[[Any], datetime | None]


@lru_cache(maxsize=1024)
def datetime_of(bound: int) -> datetime:
    """The start or the end of a window. All ids have the same windows."""
    return EPOCH + bound * MILLISECOND


def timestamp_of(function: str, metadata: bytes) -> int:
    """The milliseconds of ctx.now(). The clock cannot stand in for them, because it would choose a wrong window."""
    info = MessageInfo(function, metadata)
    if (micros := info._microseconds()) is not None:
        return micros // 1000
    if info._find_id() is None:
        raise LookupError(f"the message has no timestamp: give the window time=…, or {FORWARD}")
    raise invalid_time(None, None, "is missing or after the year 9999: producers must write milliseconds")


def time_in(time_of: TimeOf, message: Any) -> int:
    """The milliseconds since 1970 of the time that the program finds in a message."""
    try:
        time = time_of(message)
    except (ValueError, OverflowError, OSError) as error:  # datetime.fromtimestamp raises each of them
        raise invalid_time(time_of, message, f"cannot be read: {error}", error) from None
    except LookupError as error:
        raise invalid_time(time_of, message, f"is missing: {error}", error) from None
    except (TypeError, AttributeError) as error:
        if message is not None and None not in _fields_read(time_of, message, error).values():
            raise  # A bug must not turn sound messages into dead letters.
        raise invalid_time(time_of, message, "is missing", error) from None
    if time is None:
        raise invalid_time(time_of, message, "is missing")
    if not isinstance(time, datetime):
        raise TypeError(
            f"time= must return a datetime, and returns {type(time).__name__}: "
            "declare the field as a datetime, or convert it, as with datetime.fromtimestamp(SECONDS, UTC)"
        )
    try:
        since = time - EPOCH
    except TypeError:
        advice = "let the producer write one, or add it in time=, as with .replace(tzinfo=UTC)"
        raise invalid_time(time_of, message, f"has no time zone: {advice}") from None
    return (since.days * 86_400 + since.seconds) * 1000 + since.microseconds // 1000  # Dividing a timedelta is much slower.


def invalid_time(time_of: TimeOf | None, message: Any, cause: str, error: Exception | None = None) -> InvalidMessage:
    """The error for a message whose time chooses no window."""
    if time_of is None:
        return InvalidMessage(f"the timestamp of the message {cause}")
    fields = ", ".join(_fields_read(time_of, message, error))
    return InvalidMessage(f"{fields}: the time {cause}" if fields else f"the time of the message {cause}")


def _fields_read(time_of: TimeOf, message: Any, error: Exception | None) -> dict[str, Any]:
    """The values of the fields that time= names, or a helper or property in which it has failed, by their paths."""
    frames = [frame for frame, _ in walk_tb(error.__traceback__)][1:] if error else []
    # Code that has not got the message, such as a library's, has the name of a field only by chance.
    parts = {id(each) for each in _containers(message)} if frames else set()
    codes = [frame.f_code for frame in frames if not parts.isdisjoint(map(id, frame.f_locals.values()))]
    codes += [time_of.__code__] if hasattr(time_of, "__code__") else []
    names = {name for code in codes for name in code.co_names + code.co_consts if isinstance(name, str)}
    # An attrgetter has no code, and tells its path only in its text.
    named = _fields_named(names or repr(time_of).replace("'", ".").split("."), message, "")
    absent = _absent_keys(time_of, message)
    return {path: part for path, part in named.items() if not any(each.startswith(f"{path}.") for each in absent)} | dict.fromkeys(absent)


def _absent_keys(time_of: TimeOf, message: Any) -> list[str]:
    """The paths for which get of a dict gives None to time=. No error tells them, so time= runs again on a copy that notes them."""
    absent: list[str] = []
    with suppress(Exception):  # The error of the first run is the one that counts.
        copies = {id(each): _WatchedDict(each, path, absent) for path, each in _dicts(message, "")}
        memo: dict[int, Any] = dict(copies)  # With it, deepcopy puts these copies in the places of the dicts.
        for each in copies.values():
            each.update({key: deepcopy(part, memo) for key, part in each.items()})
        if copies:
            time_of(deepcopy(message, memo))
    return absent


class _WatchedDict(dict[Any, Any]):
    def __init__(self, items: dict[Any, Any], path: str, absent: list[str]) -> None:
        super().__init__(items)
        self._path, self._absent = path, absent

    def get(self, key: Any, default: Any = None, /) -> Any:
        value, path = super().get(key, default), f"{self._path}{key}"
        if value is None:
            self._absent.append(path)
        return _WatchedDict(value, f"{path}.", self._absent) if type(value) is dict else value  # as in get("a", {}).get("b")


def _dicts(value: Any, path: str) -> Iterator[tuple[str, dict[Any, Any]]]:
    """The dicts in a value, each with the beginning of the paths of its keys."""
    if isinstance(value, dict):
        yield path, value
    for name, part in enumerate(value) if isinstance(value, list | tuple) else _fields(value).items():
        yield from _dicts(part, f"{path}{name}.")


def _fields(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {each.name: getattr(value, each.name, None) for each in fields_of(value.__class__) or ()}


def _containers(value: Any) -> Iterator[Any]:
    """A value and all its parts, as far as they have fields."""
    if fields := _fields(value):
        yield value
        for part in fields.values():
            yield from _containers(part)


def _fields_named(names: Collection[str], value: Any, path: str) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name, part in _fields(value).items():
        if name in names:
            found |= _fields_named(names, part, f"{path}{name}.") or {path + name: part}
    return found
