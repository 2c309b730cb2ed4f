"""Compares the arguments that a replay gives a wf.run with the digest and the checksums in its entry."""

from collections.abc import Collection, Iterator
from enum import IntEnum
from itertools import chain, combinations, islice
from typing import Any

import msgspec

from ..._app.steps import Declaration
from ..._codec.kept import without_fields
from ..._codec.write import to_json
from .checksums import argument_checksum, fields_at_default, own_fields_at_default
from .essence import value_checksum
from .journal import Entry, digest

_MOST_GUESSES = 128  # of which fields are new, for one step
_GUESSED_BYTES = 4 << 20  # that the wrong guesses of one replay may encode


class Difference(IntEnum):
    NONE = 0
    NEW_FIELDS = 1  # a class has got fields, which have their defaults
    LARGE_VALUES = 2  # what the checksum leaves out differs, such as a prompt
    SMALL_VALUES = 3  # such as an amount


def has_same_checksum(entry: Entry, step: Declaration, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Whether a replay can do without a Comparison."""
    if entry.value_checksum:
        return entry.value_checksum == value_checksum(step, args, kwargs)
    return entry.argument_checksum == argument_checksum((*args, *kwargs.values()))


class Comparison:
    """Grades differences. All versions share classes and prompts, so an edit of those must not hide which version has the run's amount."""

    def __init__(self) -> None:
        self._new_fields: dict[Declaration, Collection[str]] = {}  # the last guess that was right
        self._budget = _GUESSED_BYTES
        self._old: set[tuple[Declaration, str]] = set()  # the digests that differ
        self.now: set[tuple[Declaration, str]] = set()

    def has_reordered(self) -> bool:
        """Whether a use of a step function has got the very arguments of another."""
        return not self._old.isdisjoint(self.now)

    def difference(self, entry: Entry, step: Declaration, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Difference:
        values = (*args, *kwargs.values())
        try:
            written = step.arguments(args, kwargs)
        except Exception:  # a step that has ended keeps its result, also if its function no longer takes these arguments
            written = b""
        if (now := digest(written)) == entry.arguments:
            return Difference.NONE
        self._old.add((step, entry.arguments))
        self.now.add((step, now))
        if written and step.has_fields and self._has_only_grown(step, values, written, entry.arguments):
            return Difference.NEW_FIELDS
        if entry.value_checksum:
            return Difference.LARGE_VALUES if entry.value_checksum == value_checksum(step, args, kwargs) else Difference.SMALL_VALUES
        return Difference.LARGE_VALUES if _has_small_values(values, entry.argument_checksum) else Difference.SMALL_VALUES

    def _has_only_grown(self, step: Declaration, values: tuple[Any, ...], written: bytes, sent: str) -> bool:
        """The journal does not say which fields a class had, so this tries the arguments without some of them."""
        fields, form = fields_at_default(values), msgspec.json.decode(written)
        known = [each for each in self._new_fields.get(step, ()) if each in fields]
        for new in chain([known] if known else [], islice(_guesses(fields), min(_MOST_GUESSES, self._budget // len(written)))):
            if digest(to_json({name: without_fields(each, new) for name, each in form.items()})) == sent:
                self._new_fields[step] = new
                return True
            self._budget = max(0, self._budget - len(written))
        return False


def _has_small_values(values: tuple[Any, ...], checksum: int) -> bool:
    """A new field may come together with an edited prompt, so the checksum too is tried without some fields.

    Those are only the last of one class. The checksum has no names, so a new field could otherwise hide a changed default.
    """
    fields = own_fields_at_default(values)
    guesses = ([each for each in fields[start:] if each[0] is cls] for start, (cls, _) in enumerate(fields))
    return any(argument_checksum(values, new) == checksum for new in chain([[]], guesses))


def _guesses(fields: list[str]) -> Iterator[Collection[str]]:
    """New fields most often stand last, or are few."""
    sizes = range(1, len(fields) + 1)
    yield from (fields[-size:] for size in sizes)
    yield from (each for size in sizes for each in combinations(fields, size))
