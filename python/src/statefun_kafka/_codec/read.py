"""Reads a message from JSON into a class of the program. docs/reference/json.md has the rules.

Most messages are written as the class declares them, and go straight to msgspec or pydantic. The others are rewritten first.
A state needs none of this, because this package has written it: see json_reader in _app/types.py.
"""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import Callable, Collection, Iterable
from decimal import Decimal
from typing import Any

import msgspec

from .annotations import Shapes
from .classes import MAP_IS_NO_VALUE, declares_map, is_model
from .defaults import filler
from .invalid import REFUSALS
from .json_fields import settings
from .objects import TYPE, UNAVAILABLE, Record, named
from .shapes import Broken, Mode, Scalar, Shape
from .shortcuts import Read, shortcuts
from .unions import Choice

# After so many messages in a row that had to be rewritten, the shortcuts are tried only for one in so many.
_MISSES = 16

_UNAVAILABLE = UNAVAILABLE.encode()  # A shortcut would take the placeholder of a listed column for its value.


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
        if (self._misses < _MISSES or self._misses % _MISSES == 0) and data.find(_UNAVAILABLE) < 0:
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

    def watch_unfilled_objects(self) -> None:
        """Has an object noticed that fills no field of its class. The branches of a union are left out, because each is only tried."""
        shapes = list(self.shape.within())
        tried = {part for each in shapes if isinstance(each, Choice) and len(each.branches) > 1 for part in each.within()}
        for each in shapes:
            if isinstance(each, Record):
                each.is_watched = each not in tried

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
        message = self.shape.make(self.shape.fix(parse(data), {}))
        return self._fill(message) if self._fill else message


def _holds_bytes(shape: Shape) -> bool:
    if isinstance(shape, Scalar):
        return shape.cls is bytes and shape.mode is Mode.PYDANTIC
    return not isinstance(shape, Record) and any(map(_holds_bytes, shape.parts))


_exact = msgspec.json.Decoder(float_hook=Decimal).decode


def parse(data: bytes) -> Any:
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

Keys = dict[str, msgspec.Raw]
_keys = msgspec.json.Decoder(Keys).decode

Choose = Callable[[bytes], Reader]
"""Gives the reader for a record."""


def keys_of(data: bytes) -> Keys:
    """The keys of a record with their unread values. What is no object has none."""
    try:
        return _keys(data)
    except REFUSALS:
        return {}


def named_by_type(records: Iterable[Record], data: bytes) -> list[Record] | None:
    """The classes that a record names with @type, or None if it does not begin with that key."""
    match = _FIRST_TYPE.match(data)
    return named(records, match[1].decode(errors="replace")) if match else None


def class_chooser(usual: Reader, others: Iterable[Reader], *, by_keys: bool) -> Choose:
    """Chooses the class of a topic's records. They all come under the type name of one class, though their schema may be a union.

    A record is of another class if it begins with that name as @type. With by_keys, which is for records with a schema, it is also of
    another class if it lacks fields of the usual class, and has all fields of that one alone.
    """
    first = usual.shape
    readers = {each.shape: each for each in (usual, *others) if isinstance(each.shape, Record)}
    if not isinstance(first, Record):
        return lambda data: usual
    rivals = [each for each in readers if by_keys and each is not first and each.fields]

    def fitting(data: bytes) -> list[Record]:
        try:
            keys = _keys(data)
            own = first.plan(keys)
            return [] if own.complete else [each for each in rivals if (plan := each.plan(keys)).complete and own.known < plan.known]
        except REFUSALS:
            return []

    def choose(data: bytes) -> Reader:
        found = named_by_type(readers, data)
        if found is None and rivals:
            found = fitting(data)
        return readers[found[0]] if found and len(found) == 1 else usual

    return choose


def of_topic(usual: Reader, others: Collection[Reader], *, by_keys: bool) -> Read:
    """Reads the records of a topic, each as the class that class_chooser gives."""
    usual.watch_unfilled_objects()
    if not any(each is not usual and isinstance(each.shape, Record) for each in others):
        return usual.read
    choose = class_chooser(usual, others, by_keys=by_keys)
    return lambda data: choose(data).read(data)
