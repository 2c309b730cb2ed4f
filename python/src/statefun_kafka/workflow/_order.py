"""Finds uses of one step function that have traded places, so that each would get the result of another.

Arguments may change under a run, so a journal has no digest of them. It has a mark of the small ones, such as ids and amounts. Other marks
are an edit. The same marks in another order are another order.
"""

from __future__ import annotations

from collections.abc import Iterable
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID
from zlib import crc32

_LONGEST_TEXT = 200
_MOST_FIELDS = 16
_NUMBERS = frozenset((int, bool, float, Decimal, UUID))


def mark_of(arguments: Iterable[Any]) -> int:
    """A checksum of the small arguments, and of the small fields of the others. Its cost does not grow with a conversation."""
    parts = []
    for each in arguments:
        if part := _text(each):
            parts.append(part)
        elif names := getattr(each, "__struct_fields__", None) or getattr(each, "__dataclass_fields__", None):
            parts += [_text(getattr(each, name, None)) for name in names]
        elif len(fields := each if type(each) is dict else getattr(each, "__dict__", {})) <= _MOST_FIELDS:
            parts += sorted(map(_text, fields.values()))
    return crc32(" ".join(parts).encode(errors="replace"))


def _text(value: Any) -> str:
    if type(value) is str:
        return value if len(value) <= _LONGEST_TEXT else ""
    if type(value) is int:
        return hex(value)  # str refuses very large numbers
    return str(value) if type(value) in _NUMBERS or isinstance(value, Enum) else ""


def is_reordered(surplus: dict[int, int], had: int, has: int) -> bool:
    """Notes that a use has another mark than it had, and says whether all such uses of its function together have the marks they had."""
    for mark, change in ((had, -1), (has, 1)):
        if count := surplus.pop(mark, 0) + change:
            surplus[mark] = count
    return not surplus
