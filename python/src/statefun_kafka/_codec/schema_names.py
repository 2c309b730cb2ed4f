"""Chooses the class of a record by the name of its schema.

One schema may hold several classes, and may be named like one of them. So the name overrules the
choice by keys only if the named class knows every key of the record that the chosen class knows.
"""

from __future__ import annotations

import logging
from collections.abc import Collection
from functools import partial
from typing import Any

from .invalid import PACKAGE, REFUSALS
from .objects import Record, folded, named
from .read import Choose, Keys, Reader, keys_of, named_by_type, parse
from .shortcuts import Read
from .tags import tag_fields, tags_of

_LACKS_FIELDS = (
    "a record lacks fields of %s, the class that its schema names, and is read as %s by its keys: "
    "if that is wrong, give those fields defaults"
)
_HAS_OTHER_KEYS = (
    "a record has keys that %s, the class that its schema names, does not know (%s), and is read as %s by its keys: "
    "if that is wrong, add these fields to the named class"
)


class SchemaNames:
    """The classes of one function, by the names of their schemas."""

    def __init__(self, readers: Collection[Reader]) -> None:
        self._readers = {each.shape: each for each in readers if isinstance(each.shape, Record)}
        self._tags = tags = {each: tags_of(each.cls) for each in self._readers}
        self._tag_keys = {own: {each: keys for each in tags if (keys := tag_fields([tags[own], tags[each]], least=2))} for own in tags}
        found = {label: named(self._readers, label) for each in self._readers for label in each.labels}
        self._classes = {label.encode(): classes[0] for label, classes in found.items() if len(classes) == 1}
        self._warned: set[tuple[Record, Reader]] = set()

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
                if self._is_first_warning(own, chosen):
                    names = own.cls.__name__, ", ".join(sorted(lost)), type(message).__name__
                    logging.getLogger(PACKAGE).warning(_HAS_OTHER_KEYS, *names)
                return message
        try:
            return self._readers[own].read(data)
        except REFUSALS:
            if own is not of_schema or len(found := self._know_more(own, keys_of(data))) != 1:
                raise
        other = self._readers[found[0]]
        message = other.read(data)
        if self._is_first_warning(own, other):
            logging.getLogger(PACKAGE).warning(_LACKS_FIELDS, own.cls.__name__, found[0].cls.__name__)
        return message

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

    def _know_more(self, own: Record, keys: Keys) -> list[Record]:
        """For a record that lacks fields of own: the classes that know the same of its keys and more, if possible with no field missing."""
        plan = own.plan(keys)
        found = [] if plan.complete else [each for each in self._readers if plan.known < each.plan(keys).known]
        return [each for each in found if each.plan(keys).complete] or found

    def _is_first_warning(self, own: Record, other: Reader) -> bool:
        is_first = (own, other) not in self._warned
        self._warned.add((own, other))
        return is_first


def _filled(some: frozenset[str], keys: Keys) -> set[str]:
    """Those of some keys whose values are not null."""
    return {key for key in some if key in keys and bytes(keys[key]) != b"null"}


def _texts(data: bytes) -> dict[str, str]:
    """The values of a record that may be tags, by their folded keys."""
    value = parse(data)
    return {folded(key): str(tag) for key, tag in value.items() if type(tag) in (str, int)} if type(value) is dict else {}
