"""Finds uses of one step function that have traded places, so that each would get the result of another.

Arguments may change under a run, so a replay compares only a mark of the small ones, such as ids and amounts. Other marks
are an edit. The same marks in another order are another order. A mark that has moved to another use can be either: a use was inserted or
removed, or the amounts 10 and 20 have become 20 and 40. So that is only a doubt, until a new use would repeat the work of such a use.
"""

from __future__ import annotations

from collections.abc import Iterable
from decimal import Decimal
from enum import Enum
from typing import TYPE_CHECKING, Any
from uuid import UUID
from zlib import crc32

from .._app.log import is_new_failure, log
from ._messages import Misfit

if TYPE_CHECKING:
    from ._versions import Version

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


class Repeats(Misfit):
    """A version has fitted the journal, and would now run a step once more whose result it has given to another use."""

    def __init__(self, cause: str, version: Version) -> None:
        super().__init__(cause)
        self.version = version


class Changes:
    """The uses of one step function that have another mark than they had."""

    def __init__(self) -> None:
        self._surplus: dict[int, int] = {}
        self.lost: set[int] = set()
        self._gained: set[int] = set()
        self.names: dict[str, list[str]] = {}  # by the digests of the arguments that they had

    def add(self, had: int, has: int) -> bool:
        """Notes such a use, and says whether a mark has moved between it and another one."""
        for mark, change in ((had, -1), (has, 1)):
            if count := self._surplus.pop(mark, 0) + change:
                self._surplus[mark] = count
        self.lost.add(had)
        self._gained.add(has)
        return has in self.lost or had in self._gained

    def is_reordered(self) -> bool:
        """Whether all of them together have the marks that they had."""
        return not self._surplus


def warn(workflow: str, id: str, doubt: str) -> None:
    """Logs that a run goes on in spite of a doubt."""
    if is_new_failure(f"order of {workflow}", doubt.partition(": ")[0]):
        advice = "Give a new use a name with .named(…), and keep the old code in earlier=[…]. Sort a set before a loop over it"
        log.warning("%s/%r may give a step the result of another: %s. %s", workflow, id, doubt, advice)
