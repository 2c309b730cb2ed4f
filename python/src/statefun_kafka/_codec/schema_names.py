"""Chooses the class of a record by the name of its schema.

One schema may hold several classes, and may be named like one of them. So a record is invalid if the
keys choose another class, which knows a key of the record that the named class does not know.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from typing import Any

from .invalid import REFUSALS
from .objects import Record, folded, named
from .read import Choose, Keys, Reader, keys_of, named_by_type, parse
from .shortcuts import Read
from .tags import tag_fields, tags_of

_REMEDY = "add these fields to the named class. If the schema holds several classes, name none of them like it"


class SchemaNames:
    """The classes of one function, by the names of their schemas."""

    def __init__(self, readers: Collection[Reader]) -> None:
        self._readers = {each.shape: each for each in readers if isinstance(each.shape, Record)}
        self._tags = tags = {each: tags_of(each.cls) for each in self._readers}
        self._tag_keys = {own: {each: keys for each in tags if (keys := tag_fields([tags[own], tags[each]], least=2))} for own in tags}
        found = {label: named(self._readers, label) for each in self._readers for label in each.labels}
        self._classes = {label.encode(): classes[0] for label, classes in found.items() if len(classes) == 1}

    def decoders(self, by_keys: Choose) -> dict[bytes, Read]:
        """What reads a record whose schema has the name of exactly one class."""
        return {name: partial(self._read, own, by_keys) for name, own in self._classes.items()}

    def _read(self, of_schema: Record, by_keys: Choose, data: bytes) -> Any:
        if len(found := named_by_type(self._readers, data) or []) == 1:
            return self._readers[found[0]].read(data)
        own, chosen = self._tagged(of_schema, data), by_keys(data)
        if chosen.shape is not own and (lost := self._lost(chosen, own, keys := keys_of(data))):
            try:
                message = chosen.read(data)
            except REFUSALS:
                if self._is_invalid(chosen, own, keys, data):
                    raise
            else:
                if not isinstance(chosen.shape, Record) or not lost.isdisjoint(self._tags[chosen.shape]):  # That is no guess.
                    return message
                names = f"{own.cls.__name__}, but only {type(message).__name__}"
                raise ValueError(f"its schema names {names} knows its keys {', '.join(sorted(lost))}: {_REMEDY}")
        return self._readers[own].read(data)

    def _tagged(self, own: Record, data: bytes) -> Record:
        """The class that a tag names in place of the class of the schema, or else that class."""
        if not (rivals := self._tag_keys[own]):
            return own
        given = _texts(data)
        found = [each for each, keys in rivals.items() if all(given.get(folded(key)) in self._tags[each][key] for key in keys)]
        return found[0] if len(found) == 1 else own

    @staticmethod
    def _known(reader: Reader, keys: Keys) -> frozenset[str]:
        """The keys for which a class declares a field or a tag. A class without fields, such as a RootModel, gets them all."""
        if not isinstance(record := reader.shape, Record):
            return frozenset(keys)
        try:
            known = record.plan(keys).known
        except REFUSALS:
            return frozenset()
        return known | {record.tag[0]} if record.tag and record.tag[0] in keys else known

    def _lost(self, chosen: Reader, own: Record, keys: Keys) -> frozenset[str]:
        """The keys that only the chosen class knows. Nulls alone are no reason to lose a value that only own knows."""
        of_chosen, of_own = self._known(chosen, keys), self._known(self._readers[own], keys)
        only_chosen = of_chosen - of_own
        return frozenset() if not _filled(only_chosen, keys) and _filled(of_own - of_chosen, keys) else only_chosen

    def _is_invalid(self, chosen: Reader, own: Record, keys: Keys, data: bytes) -> bool:
        """Whether a record that the chosen class refuses is of that class all the same.

        A refund with a bad reason must not pass for a payment. But the keys also choose the first
        class for want of a better one, and Avro writes null for each field that a record does not use.
        """
        if not isinstance(record := chosen.shape, Record) or record.plan(keys).lacks_required:
            return False
        given = _texts(data)
        if any(len(values) == 1 and given.get(folded(key), values[0]) != values[0] for key, values in self._tags[record].items()):
            return False
        return _filled(self._known(self._readers[own], keys), keys) < _filled(self._known(chosen, keys), keys)


def _filled(some: frozenset[str], keys: Keys) -> set[str]:
    """Those of some keys whose values are not null."""
    return {key for key in some if key in keys and bytes(keys[key]) != b"null"}


def _texts(data: bytes) -> dict[str, str]:
    """The values of a record that may be tags, by their folded keys."""
    value = parse(data)
    return {folded(key): str(tag) for key, tag in value.items() if type(tag) in (str, int)} if type(value) is dict else {}
