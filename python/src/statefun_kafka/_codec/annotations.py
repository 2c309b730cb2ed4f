"""Makes the Shape of an annotation."""

from __future__ import annotations

import collections.abc as abc
import dataclasses
import enum
import typing
from collections import OrderedDict, defaultdict, deque
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, get_args, get_origin
from uuid import UUID

import msgspec

from . import json_fields, scalars
from .classes import is_model
from .objects import Record
from .shapes import NAMED, Entries, Items, Memo, Mode, Raw, Root, Row, Rule, Scalar, Shape, plain
from .unions import Choice
from .units import TIMES, UNIT_SETTINGS, Time


def _unchanged(value: Any) -> Any:
    return value


_BYTES = Rule(scalars.binary, (), (str,), ("bytes", NAMED))
_RULES: dict[Any, Rule] = {
    str: Rule(_unchanged, (str,), (str,), ("string", "int", "long", NAMED)),  # also a time, or the symbol of an enum
    bool: Rule(scalars.flag, (bool,), (bool,), ("boolean",)),
    int: Rule(scalars.whole, (int,), (int,), ("int", "long")),
    float: Rule(scalars.real, (), (Decimal, int), ("float", "double", "int", "long")),
    Decimal: Rule(scalars.decimal, (str, int), (str, Decimal, int), ("bytes", NAMED)),
    bytes: _BYTES,
    bytearray: _BYTES,
    memoryview: _BYTES,
    UUID: Rule(_unchanged, (str,), (str,), ("string", NAMED)),
    datetime: Rule(scalars.moment, (), (str,), ("long",)),
    date: Rule(scalars.day, (), (str,), ("int",)),
    time: Rule(scalars.time_of_day, (), (str,), ("int", "long")),
    timedelta: Rule(scalars.duration, (), (str,), ()),
}
_PYDANTIC_RULES = _RULES | {
    float: _RULES[float]._replace(respell=scalars.unquoted_real),
    bytes: _BYTES._replace(respell=lambda value: "" if value is None else value),  # the model says how its bytes are written
}
# Pydantic's own types, by their names. Each takes what the other type does, and checks more.
PYDANTIC_TYPES: dict[str, type] = {
    **dict.fromkeys(("AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"), datetime),
    **dict.fromkeys(("PastDate", "FutureDate"), date),
}

_LISTS = (list, set, frozenset, tuple, deque, abc.Collection, abc.Sequence, abc.MutableSequence, abc.Set, abc.MutableSet)
_MAPS = (dict, abc.Mapping, abc.MutableMapping, OrderedDict, defaultdict)
_QUALIFIERS = (typing.Final, typing.Required, typing.NotRequired, getattr(typing, "ReadOnly", typing.Final))


class _Foreign(Shape):
    """A class that msgspec does not know, such as Path. A program may declare it for a field that no message has."""

    same, kinds = frozenset(), (object,)

    def fix(self, value: Any, memo: Memo) -> Any:
        value, cls = plain(value), bare(self.annotation)[0]
        if not isinstance(value, get_origin(cls) or cls):
            raise TypeError(f"JSON cannot be read into {cls}: declare the field with another type, such as str, list or dict")
        return value


class Shapes:
    """The Shapes of one class of messages."""

    def __init__(self, on_new_key: abc.Callable[[], None]) -> None:
        """On_new_key is called when a Record has seen a new key that it ignores."""
        self.records: dict[tuple[Any, Mode], Record] = {}
        self._on_new_key = on_new_key
        self._open: list[Any] = []  # names of types that are being looked at, within the innermost class
        self._field: tuple[Any, str] = (object, "")  # the class and the field that are being looked at

    def of(self, annotation: Any, mode: Mode) -> Shape:
        """The Shape of an annotation. A TypeError says that no JSON can be read into it."""
        core, marks = bare(annotation)
        if mode is Mode.PYDANTIC and any(map(json_fields.parses, marks)):
            mode = Mode.VALIDATOR
        if core in self._open and not json_fields.has_fields(get_origin(core) or core):  # it holds itself, without a Record between
            return Shape(annotation, mode)
        self._open.append(core)
        try:
            return self._of(annotation, core, marks, mode)
        finally:
            self._open.pop()

    def _of(self, annotation: Any, core: Any, marks: list[Any], mode: Mode) -> Shape:
        cls, arguments = get_origin(core) or core, get_args(core)

        def retype(*others: Any) -> Any:
            other = tuple[others[0], ...] if arguments[1:] == (...,) else cls[others]  # type: ignore[valid-type]
            return Annotated[other, *marks] if marks else other

        if cls in (Union, UnionType):
            return self._choice(annotation, arguments, marks, mode)
        if getattr(cls, "__pydantic_root_model__", False):
            return self._root(annotation, cls, mode)
        if json_fields.has_fields(cls):
            return self._record(core, mode)
        if cls is tuple and arguments and arguments[1:] != (...,):
            return Row(annotation, mode, [self.of(each, mode) for each in arguments], retype)
        if isinstance(cls, type) and (issubclass(cls, msgspec.Struct) or (issubclass(cls, tuple) and hasattr(cls, "_fields"))):
            return Row(annotation, mode, [self.of(each, mode) for each in json_fields.places(core)], lambda *_: annotation)
        if mode is Mode.MSGSPEC and _is_foreign(cls):
            return _Foreign(annotation, mode)
        if cls in _LISTS:
            return Items(annotation, mode, self.of(arguments[0] if arguments else Any, mode), retype)
        if cls in _MAPS:
            key, item = (self.of(each, mode) for each in arguments or (Any, Any))
            return Entries(annotation, mode, key, item, retype)
        if cls is msgspec.Raw:
            return Raw(annotation, mode)
        if mode is Mode.PYDANTIC and getattr(cls, "__module__", "") == "pydantic.types":
            cls = PYDANTIC_TYPES.get(cls.__name__, cls)
        rule = _rule(cls, arguments, mode)
        if rule is None:
            return Shape(annotation, mode)
        if cls in TIMES and mode is not Mode.VALIDATOR and json_fields.settings(self._field[0]).keys().isdisjoint(UNIT_SETTINGS):
            return Time(annotation, mode, cls, rule, self._field)
        return Scalar(annotation, mode, cls, rule._replace(respell=_unchanged, labels=()) if mode is Mode.VALIDATOR else rule)

    def _root(self, annotation: Any, cls: Any, mode: Mode) -> Shape:
        """The Shape of a RootModel, whose JSON is that of its only field."""
        inner = Mode.VALIDATOR if mode is Mode.VALIDATOR or json_fields.parses_itself(cls) else Mode.PYDANTIC
        root = self.of(json_fields.fields(cls, by_pydantic=True)[0].annotation, inner)
        return Root(annotation, mode, root)

    def _record(self, annotation: Any, mode: Mode) -> Shape:
        known = self.records.get((annotation, mode))
        if known is not None:
            return known
        cls = get_origin(annotation) or annotation
        inner = mode
        if mode is Mode.PYDANTIC or (mode is Mode.MSGSPEC and is_model(cls)):
            inner = Mode.VALIDATOR if json_fields.parses_itself(cls) else Mode.PYDANTIC
        try:
            fields = json_fields.fields(annotation, by_pydantic=inner is not Mode.MSGSPEC)
        except NameError:
            if inner is Mode.MSGSPEC:
                raise
            return Shape(annotation, mode)  # pydantic also finds names that are local to where a model is declared
        record = self.records[annotation, mode] = Record(annotation, mode, inner, self._on_new_key)
        outer, self._open = (self._open, self._field), []
        try:
            for field in fields:
                self._field = cls, field.attribute
                record.add(field, self.of(field.annotation, inner))
        finally:
            self._open, self._field = outer
        return record

    def _choice(self, annotation: Any, members: tuple[Any, ...], marks: list[Any], mode: Mode) -> Choice:
        if mode is Mode.MSGSPEC and Any in members:  # for msgspec, the whole union is Any
            members = tuple(each for each in members if each in (Any, NoneType))
        shapes = [self.of(each, mode) for each in members if each is not NoneType and each is not msgspec.UnsetType]
        inner = [each for each in shapes if isinstance(each, Choice)]  # behind the name of a type, or in an Annotated
        branches = [branch for each in shapes for branch in (each.branches if isinstance(each, Choice) else [each])]
        optional = NoneType in members or any(each.optional for each in inner)
        chosen = any(map(json_fields.chooses, marks)) or any(each.chosen_by_program for each in inner)
        return Choice(annotation, mode, branches, optional=optional, chosen_by_program=chosen)

    def check(self) -> None:
        """Raises a TypeError if msgspec would be asked for a type that it cannot read."""
        for record in self.records.values():
            if not record.builds:
                continue
            if any(isinstance(each, dataclasses.InitVar) for each in json_fields.hints(record.annotation).values()):
                raise TypeError(f"{record.cls.__name__} has an InitVar, which JSON cannot fill")
            for field, shape in record.fields:
                try:
                    for each in (shape, *getattr(shape, "branches", ())):
                        msgspec.json.Decoder(each.target)
                except TypeError as error:
                    raise TypeError(f"{record.cls.__name__}.{field.attribute} cannot be read from JSON: {error}") from None


def bare(annotation: Any) -> tuple[Any, list[Any]]:
    """The type behind an Annotated, a NewType or the name of a type, and what each Annotated adds."""
    marks: list[Any] = []
    while True:
        origin, arguments = get_origin(annotation), get_args(annotation)
        if origin is Annotated or origin in _QUALIFIERS:
            annotation = arguments[0]
            marks += arguments[1:]
        elif isinstance(annotation, TypeVar):
            annotation = annotation.__bound__ or Any
        elif hasattr(annotation, "__supertype__"):
            annotation = annotation.__supertype__
        elif type(alias := origin or annotation).__name__ == "TypeAliasType":
            annotation = json_fields.substitute(alias.__value__, dict(zip(alias.__type_params__, arguments, strict=False)))
        else:
            return annotation, marks


def _is_foreign(cls: Any) -> bool:
    return isinstance(cls, type) and cls is not object and isinstance(msgspec.inspect.type_info(cls), msgspec.inspect.CustomType)


def _rule(cls: Any, arguments: tuple[Any, ...], mode: Mode) -> Rule | None:
    if cls is Literal:
        values, names, labels = [getattr(each, "value", each) for each in arguments], {}, [NAMED]
    elif isinstance(cls, type) and issubclass(cls, enum.Enum):
        values, labels = [each.value for each in cls.__members__.values()], [cls.__name__, NAMED]
        reads_others = cls._missing_.__func__.__module__ != "enum"  # type: ignore[attr-defined]
        names = {name: each.value for name, each in cls.__members__.items() if name not in values and not reads_others}
    else:
        return (_RULES if mode is Mode.MSGSPEC else _PYDANTIC_RULES).get(cls)
    kinds = tuple(kind for kind in (str, int, bool) if any(type(each) is kind for each in values)) or (str,)
    same = tuple(kind for kind in kinds if kind is not str or not (names or int in kinds))
    return Rule(partial(_symbol, names, int in kinds and str not in kinds), same, kinds, tuple(labels))


def _symbol(names: dict[str, Any], numbered: bool, value: Any) -> Any:
    """The value of the member of an enum that Avro and Protobuf give by its name."""
    if type(value) is str and value in names:
        return names[value]
    return scalars.whole(value) if numbered else value
