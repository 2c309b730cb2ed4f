"""Reads the most common messages without a walk through them in Python, which takes several times as long.

The library refuses most other spellings, but it ignores a key such as orderId, and it rounds. A guard is a type that msgspec decodes only
if neither would happen. A message that passes it goes to the library as it is.

A draft is for Protobuf's JSON and the nanoseconds that Go writes. It consists of structs with the attributes of the program's classes,
which take nothing that could be misread. msgspec decodes the draft, and converts it to those classes.
"""

from __future__ import annotations

import contextlib
import operator
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial, reduce
from typing import Annotated, Any, NamedTuple
from uuid import UUID

import msgspec

from .classes import fields_of, is_model
from .objects import Record, camel
from .scalars import EXACT_BELOW
from .shapes import Entries, Items, Mode, Root, Row, Scalar, Shape, labelled, make_model
from .unions import Choice
from .units import Time

Read = Callable[[bytes], Any]

_SMALL_FLOAT = Annotated[float, msgspec.Meta(gt=-EXACT_BELOW, lt=EXACT_BELOW)]
_MICROSECONDS = Annotated[str, msgspec.Meta(pattern=r"\A[^.]*+(?!\.\d{7})")]
# Pydantic takes the sign of "-1 day, 23:59:59" for that of the hours too.
_PYDANTIC_DURATION = Annotated[str, msgspec.Meta(pattern=r"\A(?!-\d+ day)[^.]*+(?!\.\d{7})")]
_GUARDS: dict[Mode, dict[Any, Any]] = {
    Mode.MSGSPEC: {float: _SMALL_FLOAT, datetime: _MICROSECONDS, time: _MICROSECONDS, timedelta: _MICROSECONDS},
    Mode.PYDANTIC: {float: _SMALL_FLOAT, int: int, Decimal: str | int, timedelta: _PYDANTIC_DURATION},
}
_UNCHECKED: dict[type, Any] = {Decimal: float, list: list[msgspec.Raw], dict: dict[str, msgspec.Raw]}
_DRAFTS: dict[Any, Any] = {cls: cls for cls in (str, bool, bytes, date, Decimal, UUID)}
_DRAFTS |= {float: _SMALL_FLOAT, int: int | Annotated[str, msgspec.Meta(pattern=r"\A-?[0-9]{1,20}\Z")]}
_PLAIN_KEY = re.compile(r'[^"\\\x00-\x1f]+')  # msgspec allows no other names of fields


def shortcuts(shape: Shape) -> list[Read]:
    """The shortcuts that a class has. Each gives what the Shape would make of a message, or refuses it."""
    found = []
    for make in (_guarded, partial(_by_draft, spell=camel), partial(_by_draft, spell=str)):
        with contextlib.suppress(TypeError, ValueError):
            found.append(make(shape))
    return found


def _guarded(shape: Shape) -> Read:
    cls = shape.annotation
    decode: Read = cls.model_validate_json if is_model(cls) else msgspec.json.Decoder(cls, dec_hook=make_model).decode
    guard = _Guards().of(shape)
    if guard is None:
        return decode
    check = msgspec.json.Decoder(guard).decode

    def read(data: bytes) -> Any:
        check(data)
        return decode(data)

    return read


def _by_draft(shape: Shape, spell: Callable[[str], str]) -> Read:
    if shape.builds:
        raise TypeError("msgspec cannot convert to the class")
    decode = msgspec.json.Decoder(_Drafts(spell).of(shape), dec_hook=_read_text).decode
    holder = shape.holder
    # Only the digits in quotes are left for strict=False to convert.
    return lambda data: msgspec.convert([decode(data)], holder, strict=False, from_attributes=True).value


class _Member(NamedTuple):
    """A field of a struct that stands for a class."""

    attribute: str
    key: str
    shape: Shape | None = None
    default: Any = None


class _Types:
    """The guards or the drafts of one class of messages."""

    def __init__(self) -> None:
        self._structs: dict[tuple[Record, Choice | None], Any] = {}

    def of(self, shape: Shape) -> Any:
        """The type for a Shape, or None if there is nothing to check. A TypeError says that there can be none."""
        raise NotImplementedError

    def _define(self, record: Record, choice: Choice | None, members: list[_Member], *, closed: bool, **options: Any) -> Any:
        """The struct for a class, which may be a branch of a union. A closed one refuses keys that are not known to mean nothing."""
        for number, key in enumerate(record.ignored if closed else ()):
            if _PLAIN_KEY.fullmatch(key) and key != options.get("tag_field") and not labelled(choice.branches if choice else [record], key):
                members.append(_Member(f"_ignored_{number}", key))
        fields, keys = [(each.attribute, Any, each.default) for each in members], {each.attribute: each.key for each in members}
        struct = msgspec.defstruct("Shortcut", fields, rename=keys, forbid_unknown_fields=closed, kw_only=True, gc=False, **options)
        self._structs[record, choice] = struct
        # The annotations come last because they may refer to the struct.
        struct.__annotations__ = {each.attribute: (each.shape and self.of(each.shape)) or msgspec.Raw for each in members}
        return struct


class _Guards(_Types):
    def of(self, shape: Shape) -> Any:
        if shape.mode is not Mode.MSGSPEC and (type(shape) is Shape or (isinstance(shape, Scalar) and shape.mode is Mode.VALIDATOR)):
            return Any  # pydantic would read 1e999 as infinity
        if isinstance(shape, Scalar):
            return _GUARDS[shape.mode].get(shape.cls, shape.cls if isinstance(shape, Time) and shape.mode is Mode.PYDANTIC else None)
        if isinstance(shape, Record):
            return self._struct(shape, None)
        if isinstance(shape, Root):
            return self.of(shape.root)
        if isinstance(shape, Items):
            item = self.of(shape.item)
            return item and list[item]  # type: ignore[valid-type]
        if isinstance(shape, Row):
            # It is no tuple, because the garbage collector crashes over msgspec's union of a tuple and a number with limits.
            places = [self.of(each) for each in shape.parts]
            fields = [(f"f{number}", each or msgspec.Raw, None) for number, each in enumerate(places)]
            return msgspec.defstruct("Shortcut", fields, array_like=True, gc=False) if any(places) else None
        if isinstance(shape, Entries):
            key, item = self.of(shape.key), self.of(shape.item)
            key = key if key in (_MICROSECONDS, _PYDANTIC_DURATION, int) else None
            return (key or item) and dict[key or str, item or msgspec.Raw]  # type: ignore[misc]
        return self._union(shape) if isinstance(shape, Choice) else None

    def _union(self, choice: Choice) -> Any:
        if len(choice.records) > 1 and not all(each.tag for each in choice.records):
            raise TypeError("only the keys tell the classes apart")
        guards = [self._struct(each, choice) if isinstance(each, Record) else self.of(each) for each in choice.branches]
        if not any(guards):
            return None
        members = [own or _UNCHECKED.get(each.kinds[0], each.kinds[0]) for own, each in zip(guards, choice.branches, strict=True)]
        return reduce(operator.or_, members) | None

    def _struct(self, record: Record, choice: Choice | None) -> Any:
        if (record, choice) not in self._structs:
            closed = not all(field.required for field, _ in record.fields)  # else the library fails over a misspelled key
            tag_field, tag = record.tag if choice and len(choice.records) > 1 and record.tag else (None, None)
            shapes = {key: shape for field, shape in record.fields for key in field.keys if key != tag_field}
            needed = [each for each in shapes.items() if closed or not isinstance(each[1], Scalar) or self.of(each[1])]
            members = [_Member(f"f{number}", *each) for number, each in enumerate(needed)]
            struct = self._define(record, choice, members, closed=closed, tag_field=tag_field, tag=tag)
            if not (closed or tag_field or any(each is not msgspec.Raw for each in struct.__annotations__.values())):
                self._structs[record, choice] = None
        return self._structs[record, choice]


class _Drafts(_Types):
    def __init__(self, spell: Callable[[str], str]) -> None:
        super().__init__()
        self._spell = spell

    def of(self, shape: Shape) -> Any:
        if isinstance(shape, Scalar):
            return _DRAFTS.get(shape.cls) or _Text("Text", (), {"shape": shape})
        if isinstance(shape, Record) and fields_of(shape.cls) and shape.inner is Mode.MSGSPEC and shape.takes_any_keys:
            # Protobuf leaves out only what may be None. A draft has no other defaults, because convert would change their types.
            members = []
            for field, each in shape.fields:
                unset = each.optional and (field.required or field.none_by_default)
                members.append(_Member(field.attribute, self._spell(field.keys[0]), each, None if unset else msgspec.NODEFAULT))
            return self._structs.get((shape, None)) or self._define(shape, None, members, closed=True)
        if isinstance(shape, Items):
            return list[self.of(shape.item)]  # type: ignore[misc]
        if isinstance(shape, Entries) and shape.key.annotation in (str, int):
            return dict[shape.key.annotation, self.of(shape.item)]  # type: ignore[misc, name-defined]
        if isinstance(shape, Choice) and shape.optional and len(shape.branches) == 1:
            return self.of(shape.branches[0]) | None
        if shape.annotation is Any:
            return Any
        raise TypeError(f"{shape.annotation} has no draft")


class _Text(type):
    """A type whose values are texts that its Shape reads in Python."""

    def __instancecheck__(cls, value: object) -> bool:
        return True  # msgspec checks what _read_text gives


def _read_text(cls: Any, value: Any) -> Any:
    if type(value) is not str:  # a number may have been rounded already
        raise ValueError("it is no text")
    return cls.shape.make(cls.shape.fix(value, {}))
