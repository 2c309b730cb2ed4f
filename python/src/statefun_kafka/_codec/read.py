"""Reads a message from JSON into a class of the program. docs/reference/json.md has the rules.

Most messages are written as the class declares them, and go straight to msgspec or pydantic. The others are rewritten first.
A state needs none of this, because this package has written it: see json_reader in _app/types.py.
"""

from __future__ import annotations

import codecs
import json
import logging
import re
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Any

import msgspec

from .annotations import Shapes
from .classes import MAP_IS_NO_VALUE, declares_map, is_model
from .defaults import filler
from .invalid import REFUSALS
from .json_fields import settings
from .objects import TYPE, Record, folded, named
from .shapes import Broken, Mode, Scalar, Shape
from .shortcuts import Read, shortcuts
from .tags import tag_fields, tags_of
from .unions import Choice

# After so many messages in a row that had to be rewritten, the shortcuts are tried only for one in so many.
_MISSES = 16


class Reader:
    """Reads the messages of one class."""

    def __init__(self, cls: Any) -> None:
        """A TypeError says that JSON cannot be read into the class."""
        if declares_map(cls):
            raise TypeError(f"{cls!r} cannot be read from JSON: {MAP_IS_NO_VALUE}")
        shapes = Shapes(self._forget_shortcuts)
        self.shape = shapes.of(cls, Mode.MSGSPEC)
        shapes.check()
        self._shortcuts: list[Read] | None = None  # the last that has worked is the first
        self._misses = 0
        self._fill = filler(cls)

    def _forget_shortcuts(self) -> None:
        """Has the shortcuts made again, so that they let a key pass that no field asks for."""
        self._shortcuts = None

    def read(self, data: bytes) -> Any:
        """The message. One of REFUSALS says what is wrong with it, unless bug_behind finds a bug."""
        if self._misses < _MISSES or self._misses % _MISSES == 0:
            known = self._shortcuts
            if known is None:
                known = self._shortcuts = shortcuts(self.shape)
            for shortcut in known:
                try:
                    message = shortcut(data)
                except REFUSALS:
                    continue
                if shortcut is not known[0]:
                    self._shortcuts = [shortcut, *(each for each in known if each is not shortcut)]
                self._misses = 0
                return self._fill(message) if self._fill else message
        self._misses += 1
        return self.rewritten(data)

    def warn_of_unfilled_objects(self) -> None:
        """Has an object logged that fills no field of its class. The branches of a union are left out, because each is only tried."""
        shapes = list(self.shape.within())
        tried = {part for each in shapes if isinstance(each, Choice) and len(each.branches) > 1 for part in each.within()}
        for each in shapes:
            if isinstance(each, Record):
                each.warns = each not in tried

    def bytes_as_text(self) -> list[str]:
        """The fields in which pydantic would put the text of base64, not the bytes that it stands for."""
        return [
            f"{record.cls.__name__}.{field.attribute}"
            for record in self.shape.within()
            if isinstance(record, Record) and is_model(record.cls) and "val_json_bytes" not in settings(record.cls)
            for field, shape in record.fields
            if _holds_bytes(shape)
        ]

    def rewritten(self, data: bytes) -> Any:
        """The same message without a shortcut."""
        message = self.shape.make(self.shape.fix(_parse(data), {}))
        return self._fill(message) if self._fill else message


def _holds_bytes(shape: Shape) -> bool:
    if isinstance(shape, Scalar):
        return shape.cls is bytes and shape.mode is Mode.PYDANTIC
    return not isinstance(shape, Record) and any(map(_holds_bytes, shape.parts))


_exact = msgspec.json.Decoder(float_hook=Decimal).decode


def _parse(data: bytes) -> Any:
    """The value of JSON, with a Decimal for each number that has a fraction or an exponent."""
    try:
        return _exact(data)
    except REFUSALS:
        pass
    # Python's own parser is slower, but gets past a value that cannot be read, which may be that of an ignored key.
    text = data.removeprefix(codecs.BOM_UTF8).decode(errors="surrogateescape")
    try:
        value = json.loads(
            text,
            parse_int=_number(int),
            parse_float=_number(Decimal),
            parse_constant=lambda name: Broken(f"{name} needs quotes in JSON", name),
        )
    except json.JSONDecodeError as error:
        raise ValueError(f"it is not JSON: {error}") from None
    return _checked(value)


def _number(cls: Callable[[str], Any]) -> Callable[[str], Any]:
    def parse(text: str) -> Any:
        try:
            return cls(text)
        except REFUSALS:
            return Broken("the number is too large")

    return parse


_SURROGATE = re.compile("[\ud800-\udfff]")


def _checked(value: Any) -> Any:
    """The value with a Broken in place of each text that could not be encoded again."""
    if type(value) is dict:
        return dict(zip(map(_checked, value), map(_checked, value.values()), strict=True))
    if type(value) is list:
        return list(map(_checked, value))
    if type(value) is str and _SURROGATE.search(value):
        return Broken("the text is not UTF-8, or has half of a surrogate pair")
    return value


_FIRST_TYPE = re.compile(rb'\{"%b":"([^"\\]*)"' % TYPE.encode())
_keys = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


def of_topic(usual: Reader, others: Iterable[Reader], *, by_keys: bool) -> Read:
    """Reads the records of a topic. They all come under the type name of one class, though their schema may be a union of several.

    A record is of another class if it begins with that name as @type. With by_keys, which is for records with a schema, it is also of
    another class if it lacks fields of the usual class, and has all fields of that one alone.
    """
    usual.warn_of_unfilled_objects()
    first = usual.shape
    readers = {each.shape: each for each in (usual, *others) if isinstance(each.shape, Record)}
    if len(readers) < 2 or not isinstance(first, Record):
        return usual.read
    rivals = [each for each in readers if by_keys and each is not first and each.fields]

    def fitting(data: bytes) -> list[Record]:
        try:
            keys = _keys(data)
            own = first.plan(keys)
            return [] if own.complete else [each for each in rivals if (plan := each.plan(keys)).complete and own.known < plan.known]
        except REFUSALS:
            return []

    def read(data: bytes) -> Any:
        match = _FIRST_TYPE.match(data)
        found = named(readers, match[1].decode(errors="replace")) if match else fitting(data) if rivals else []
        return (readers[found[0]] if len(found) == 1 else usual).read(data)

    return read


def by_schema_name(readers: Iterable[Reader]) -> dict[bytes, Read]:
    """What reads a record in place of of_topic, if its schema has the name of exactly one class."""
    records = {each.shape: each for each in readers if isinstance(each.shape, Record)}
    found = {label: named(records, label) for each in records for label in each.labels}
    return {label.encode(): _of_schema(classes[0], records) for label, classes in found.items() if len(classes) == 1}


_READ_BY_KEYS = (
    "a record lacks fields of %s, the class that its schema names, and is read as %s by its keys: "
    "if that is wrong, give those fields defaults"
)


def _know_more(own: Record, classes: Iterable[Record], data: bytes) -> list[Record]:
    """For a record that lacks fields of own: the classes that know the same of its keys and more, if possible with no field missing."""
    keys = _keys(data)
    plan = own.plan(keys)
    found = [] if plan.complete else [each for each in classes if plan.known < each.plan(keys).known]
    return [each for each in found if each.plan(keys).complete] or found


def _of_schema(own: Record, readers: dict[Record, Reader]) -> Read:
    """One schema may hold several classes, so a record that names another one by @type or by a tag is of that class."""
    tags = {each: tags_of(each.cls) for each in readers}
    rivals = {each: keys for each in readers if (keys := tag_fields([tags[own], tags[each]], least=2))}
    warned: set[Record] = set()

    def tagged(data: bytes) -> list[Record]:
        value = _parse(data)
        given = {folded(key): str(tag) for key, tag in value.items() if type(tag) in (str, int)} if type(value) is dict else {}
        return [each for each, keys in rivals.items() if all(given.get(folded(key)) in tags[each][key] for key in keys)]

    def read(data: bytes) -> Any:
        match = _FIRST_TYPE.match(data)
        found = (match and named(readers, match[1].decode(errors="replace"))) or (tagged(data) if rivals else [])
        if len(found) == 1:
            return readers[found[0]].read(data)
        try:
            return readers[own].read(data)
        except REFUSALS:
            if len(found := _know_more(own, readers, data)) != 1:
                raise
        other = found[0]
        message = readers[other].read(data)
        if other not in warned:
            warned.add(other)
            logging.getLogger("statefun_kafka").warning(_READ_BY_KEYS, own.cls.__name__, other.cls.__name__)
        return message

    return read
