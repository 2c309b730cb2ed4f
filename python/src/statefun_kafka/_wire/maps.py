"""The messages in which a worker and a function talk about a map. internal/protocol/mapstate defines them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from operator import itemgetter
from typing import Any, NamedTuple

import msgspec

from .protobuf import field, fields, length

# How the three type names of a map begin. They all end with the types of its keys and entries.
MAP = "statefun.kafka.map["
VIEW = "statefun.kafka.view["
CHANGES = "statefun.kafka.changes["

LONGEST_KEY = 127
HIGHEST_LIMIT = (1 << 31) - 1
END = b"\xff"  # is above all keys, as no UTF-8 text has this byte

Span = tuple[bytes, bytes]
"""The keys from the first bound up to, but not including, the second."""

ALL: Span = (b"", END)
STOP = itemgetter(1)

_EMPTY_MAP = b"\x12\x05\x0a\x00\x12\x01\xff"  # a view that covers ALL
_ASKED = b"\x18\x01"


def covers(spans: list[Span], key: bytes) -> bool:
    """Whether one of the sorted spans has the key."""
    at = bisect_right(spans, key, key=STOP)
    return at < len(spans) and spans[at][0] <= key


def after(key: bytes) -> bytes:
    """The lowest bound that is above a key."""
    return key + b"\x01"


class Scan(NamedTuple):
    """Asks for the first entries of a span, or in reverse for the last ones."""

    start: bytes
    stop: bytes
    limit: int
    reverse: bool


Reads = dict[bytes, dict[bytes | Scan, None]]
"""The keys and scans that a call asks for, by the name of the map, in order and without duplicates."""


class View(msgspec.Struct, gc=False):
    """What a request tells of a map, as the map was before the call."""

    entries: dict[bytes, bytes]
    covered: list[Span]  # The map has no other entries there. They are sorted, and neither overlap nor touch.
    asked: bool = False  # whether the function has asked for entries in this call before


def read_view(data: bytes) -> View:
    if data == _EMPTY_MAP:
        return View({}, [ALL])
    entries, covered, asked = {}, [], False
    at, end = 0, len(data)
    # Most entries and spans are short, so that each of their lengths is one byte.
    while at + 5 < end and (size := data[at + 1]) < 128 and data[at + 2] == 0x0A:
        middle, stop = at + 4 + data[at + 3], at + 2 + size
        if not middle + 2 <= stop <= end or data[middle] != 0x12 or data[middle + 1] != stop - middle - 2:
            break
        if data[at] == 0x12:
            covered.append((data[at + 4 : middle], data[middle + 2 : stop]))
        elif data[at] == 0x0A:
            entries[data[at + 4 : middle]] = data[middle + 2 : stop]
        else:
            break
        at = stop
    if at == end or data[at:] == _ASKED:
        return View(entries, covered, at < end)
    for key, content in _fields(data[at:]):
        if key == 0x0A:
            parts = dict(_fields(content))
            entries[parts.get(0x0A, b"")] = parts[0x12]
        elif key == 0x12:
            covered.append(_read_scan(content)[:2])
        elif key == 0x18:
            asked = bool(content)
    return View(entries, covered, asked)


def write_view(view: View) -> bytes:
    spans = b"".join(field(b"\x12", _pair(*span)) for span in view.covered)
    return _entries(sorted(view.entries.items())) + spans + _number(b"\x18", view.asked)


def write_changes(clear: bool, entries: Mapping[bytes, bytes | None]) -> bytes:
    """The map is cleared before the entries are written. None deletes an entry."""
    return _entries(entries.items()) + (b"\x10\x01" if clear else b"")


def read_changes(data: bytes) -> tuple[bool, dict[bytes, bytes | None]]:
    found = _fields(data)
    entries = (dict(_fields(content)) for key, content in found if key == 0x0A)
    return (0x10, 1) in found, {each[0x0A]: each.get(0x12) for each in entries}


def write_wanted(reads: Reads, messages: int) -> bytes:
    """A FromFunction that asks for entries. The batch ends after so many messages, and 0 marks a prefetch."""
    maps = (field(b"\x0a", field(b"\x0a", name) + b"".join(map(_key_or_scan, asked))) for name, asked in reads.items())
    return field(b"\xaa\x06", field(b"\xa2\x06", b"".join(maps) + _number(b"\x10", messages)))


def read_wanted(data: bytes) -> tuple[Reads, int]:
    """The arguments of write_wanted, from the innermost of its fields."""
    found = _fields(data)
    reads: Reads = {}
    for (_, name), *asked in (_fields(content) for key, content in found if key == 0x0A):
        reads[name] = dict.fromkeys(content if key == 0x12 else _read_scan(content) for key, content in asked)
    return reads, dict(found).get(0x10, 0)


def _fields(data: bytes) -> list[tuple[int, Any]]:
    """The key of a field tells whether it has bytes or a number, which a type checker cannot know."""
    return fields(data)


def _read_scan(data: bytes) -> Scan:
    parts = dict(_fields(data))
    return Scan(parts.get(0x0A, b""), parts.get(0x12, b""), parts.get(0x18, 0), bool(parts.get(0x20)))


def _key_or_scan(asked: bytes | Scan) -> bytes:
    if isinstance(asked, bytes):
        return field(b"\x12", asked)
    return field(b"\x1a", _pair(asked.start, asked.stop) + _number(b"\x18", asked.limit) + _number(b"\x20", asked.reverse))


def _entries(entries: Iterable[tuple[bytes, bytes | None]]) -> bytes:
    parts = []
    for key, value in entries:
        if value is not None and (size := len(key) + len(value) + 4) < 128:  # Each length is one byte.
            parts.append(b"\x0a%c\x0a%c%b\x12%c%b" % (size, len(key), key, len(value), value))
        else:
            parts.append(field(b"\x0a", _pair(key, value)))
    return b"".join(parts)


def _pair(first: bytes, second: bytes | None) -> bytes:
    return field(b"\x0a", first) + (b"" if second is None else field(b"\x12", second))


def _number(key: bytes, n: int) -> bytes:
    return key + length(n) if n else b""
