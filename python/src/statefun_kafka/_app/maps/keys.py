"""Writes the keys of maps as texts that keep their order. internal/protocol/mapkey defines the form.

Errors leave the key out, because an application may mask its keys.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from typing import Any, Literal, NamedTuple, get_args, get_origin
from uuid import UUID

from ..._codec.classes import hints_of
from ..._wire.maps import END, HIGHEST_LIMIT, LONGEST_KEY, Scan
from ..types import members

_SEPARATOR = b"\x01"  # between the parts of a tuple
_SIGN = 1 << 63


@dataclass(frozen=True, slots=True)
class Range:
    """The arguments of Map.range, for the prefetch of a function."""

    start: Any = None
    stop: Any = None
    _: KW_ONLY
    limit: int
    reverse: bool = False
    prefix: Any = None


class Part(NamedTuple):
    """The type of a key, or of one part of a tuple."""

    name: str  # as workers know it
    cls: type
    encode: Callable[[Any], bytes]
    decode: Callable[[str], Any]


def _encode_text(key: str) -> bytes:
    if "\0" in key:
        raise ValueError("it has the character NUL: write binary keys as hexadecimal digits")
    return key.encode()


def _encode_int(key: int) -> bytes:
    if not -_SIGN <= key < _SIGN:
        raise ValueError("it has more than 64 bits: use a text")
    return b"%019d" % key if key >= 0 else b"-%019d" % (key + _SIGN)


def _encode_time(key: datetime) -> bytes:
    if key.utcoffset() is None:
        raise ValueError("it has no time zone: give it one, such as tzinfo=UTC")
    if getattr(key, "nanosecond", 0):  # a Timestamp of pandas
        raise ValueError("it has nanoseconds, which a datetime cannot hold: round it to microseconds")
    return key.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "000Z").encode()


_PARTS = (
    Part("text", str, _encode_text, str),
    Part("int", int, _encode_int, lambda text: int(text[1:]) - _SIGN if text.startswith("-") else int(text)),
    Part("time", datetime, _encode_time, datetime.fromisoformat),
    Part("text", date, lambda key: key.isoformat().encode(), date.fromisoformat),
    Part("text", UUID, lambda key: str(key).encode(), UUID),
)


def _part(annotation: Any) -> Part:
    cls, *others = {each for member in members(annotation) for each in _classes_of(member)}
    for part in () if others else _PARTS:
        if cls is part.cls:
            return part
        if isinstance(cls, type) and issubclass(cls, Enum) and all(type(each.value) is part.cls for each in cls):
            return _enum_part(cls, part)
    advice = "use str, int, datetime, date, UUID, an enum, or a flat tuple of these"
    if cls in (Decimal, float) and not others:
        advice = "use an int in the smallest unit, such as cents. As a text, 10 would sort before 9"
    raise TypeError(f"{annotation!r} cannot be the key of a Map: {advice}")


def _classes_of(annotation: Any) -> list[Any]:
    """The classes that the keys have. Some annotations only narrow a class."""
    if get_origin(annotation) is Literal:
        return [type(each) for each in get_args(annotation)]
    if getattr(annotation, "__module__", "") == "pydantic.types" and annotation.__name__ == "AwareDatetime":
        return [datetime]
    return [get_origin(annotation) or annotation]


def _enum_part(cls: type[Enum], value: Part) -> Part:
    return Part(value.name, cls, lambda key: value.encode(key.value), lambda text: cls(value.decode(text)))


@lru_cache(maxsize=256)
def _part_for(cls: Any) -> Part:
    """How objects of a class are written, which may be a subclass of a key type."""
    return next((each for each in _PARTS if cls is not bool and issubclass(cls, each.cls)), None) or _part(cls)


class Keys:
    """The keys of a Map that is no field yet. Each key is written as its own class says."""

    _label = "a Map"

    def encode(self, key: Any) -> bytes:
        data = self._encode(key, is_bound=False)
        if len(data) > LONGEST_KEY:
            raise ValueError(
                f"a key of {self._label} has {len(data)} bytes, and may have {LONGEST_KEY}: "
                "use a hash of it as the key, and keep the whole text in the entry"
            )
        return data

    def scan(self, asked: Range) -> Scan:
        if not isinstance(asked.limit, int) or asked.limit < 0:
            raise ValueError(f"a range of {self._label} has limit={asked.limit!r}: give the most entries that one message may read")
        start = b"" if asked.start is None else self._bound(asked.start)
        stop = END if asked.stop is None else self._bound(asked.stop)
        if asked.prefix is not None:
            if not isinstance(asked.prefix, str | tuple):
                raise TypeError(f"a prefix of {self._label} must be the beginning of a text or of a tuple: else give start and stop")
            prefix = self._encode(asked.prefix, is_bound=True)
            start, stop = max(start, prefix), min(stop, prefix + (END if isinstance(asked.prefix, str) else b"\x02"))
        return Scan(start, stop, min(asked.limit, HIGHEST_LIMIT), bool(asked.reverse))

    def _bound(self, key: Any) -> bytes:
        """No key has NUL, so a text with NUL stands for the lowest possible text above it. In a tuple, that has no U+0001 either."""
        if isinstance(key, str) and "\0" in key:
            key = key.partition("\0")[0] + "\x01"
        elif isinstance(key, tuple):
            for at, part in enumerate(key):
                if isinstance(part, str) and "\0" in part:
                    return self._encode((*key[:at], part.partition("\0")[0] + "\x02"), is_bound=True)
        return self._encode(key, is_bound=True)

    def _encode(self, key: Any, is_bound: bool) -> bytes:
        if isinstance(key, tuple):
            return self._join([_part_for(each.__class__) for each in key], key)
        return self._encode_part(_part_for(key.__class__), key)

    def _join(self, parts: list[Part], key: tuple[Any, ...]) -> bytes:
        texts = list(map(self._encode_part, parts, key))
        if any(_SEPARATOR in each for each in texts):
            raise ValueError(f"a key of {self._label} has the character U+0001, which separates the parts of a tuple: leave it out")
        return _SEPARATOR.join(texts)

    def _encode_part(self, part: Part, key: Any) -> bytes:
        # To Python, a bool is an int and a datetime is a date. Neither would come back as it is.
        if type(key) is not part.cls and (
            not isinstance(key, part.cls) or isinstance(key, bool) or (part.cls is date and isinstance(key, datetime))
        ):
            raise TypeError(f"a key of {self._label} has {type(key).__name__} where {part.cls.__name__} is declared: convert it")
        try:
            return part.encode(key)
        except (ValueError, OverflowError) as error:
            raise ValueError(f"a key of {self._label} cannot be written: {error}") from None


class DeclaredKeys(Keys):
    """The keys of a field."""

    def __init__(self, attribute: str, annotation: Any) -> None:
        self._label = f"the map {attribute}"
        cls, *others = members(annotation)
        is_named = isinstance(cls, type) and issubclass(cls, tuple)
        within = tuple(hints_of(cls).values()) if is_named else get_args(cls) if get_origin(cls) is tuple else ()
        self._is_tuple = len(within) > 1 and Ellipsis not in within and not others
        self._make_tuple: Callable[[list[Any]], Any] = getattr(cls, "_make", tuple)
        self._parts = [_part(each) for each in (within if self._is_tuple else [annotation])]
        self.name = ",".join(each.name for each in self._parts)
        self._class = None if self._is_tuple else self._parts[0].cls

    def encode(self, key: Any) -> bytes:
        if type(key) is self._class:  # Most keys are plain texts or integers, which need few checks.
            if type(key) is str and key.isascii() and len(key) <= LONGEST_KEY and "\0" not in key:
                return key.encode()
            if type(key) is int and 0 <= key < _SIGN:
                return _encode_int(key)
        return super().encode(key)

    def decode(self, data: bytes) -> Any:
        try:
            texts = data.split(_SEPARATOR) if self._is_tuple else [data]
            values = [part.decode(text.decode()) for part, text in zip(self._parts, texts, strict=True)]
            key = self._make_tuple(values) if self._is_tuple else values[0]
            if self.encode(key) == data:  # With another spelling, such as a UUID in capitals, the key would not find its entry.
                return key
        except ValueError:
            pass
        raise ValueError(
            f"{self._label} has a stored key that does not fit its declared type, such as a time with nanoseconds or a value that an "
            "enum has lost: declare a type that takes it, or remove the entry with 'statefun-kafka state delete'"
        )

    def _encode(self, key: Any, is_bound: bool) -> bytes:
        if not self._is_tuple:
            return self._encode_part(self._parts[0], key)
        if not isinstance(key, tuple) or not (1 if is_bound else len(self._parts)) <= len(key) <= len(self._parts):
            names = ", ".join(each.cls.__name__ for each in self._parts)
            raise TypeError(f"a key of {self._label} must be a tuple of ({names}). Only in a range it may be shorter, as in stop=(first,)")
        return self._join(self._parts, key)
