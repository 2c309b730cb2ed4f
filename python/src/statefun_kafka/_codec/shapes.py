"""Rewrites a value of JSON as the annotation of its field needs it. docs/reference/json.md has the rules.

A Shape stands for an annotation. It renames keys and replaces other spellings of values; msgspec or pydantic then checks the result and
makes the objects. Only what msgspec cannot read, a union of classes and whatever holds one, is made here.
"""

from __future__ import annotations

import enum
import importlib
from collections.abc import Callable
from decimal import Decimal
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from .classes import is_model
from .invalid import REFUSALS, WrongValue, explain, short
from .scalars import nearest

Memo = dict[tuple[int, int], tuple[Any, Any]]
"""What came of trying a Shape on a value, by their ids. Without it, nested unions would take exponential time."""


class Broken(NamedTuple):
    """Stands for a value that no field can have. It makes a message invalid only if a field asks for it."""

    why: str
    as_float: str | None = None
    """The NaN or Infinity that Python's json.dumps has written without quotes. Only a float takes it."""


class Made:
    """The finished value of a union's branch, so that pydantic cannot choose another branch."""

    def __init__(self, value: Any) -> None:
        self.value = value


def plain(value: Any) -> Any:
    """The value as any reader of JSON has it, with floats."""
    kind = type(value)
    if kind is dict:
        members = {}
        for key, each in value.items():
            members[plain(key)] = plain(each)
        return members
    if kind is list:
        items = []
        for each in value:  # a comprehension would halve the depth that Python 3.11 allows
            items.append(plain(each))
        return items
    if kind is Broken:
        raise ValueError(value.why)
    return nearest(value) if kind is Decimal else value


_to_json = msgspec.json.Encoder().encode


def _opened(value: Any) -> Any:
    if type(value) is dict:
        return {key: _opened(each) for key, each in value.items()}
    return [_opened(each) for each in value] if type(value) is list else value.value if type(value) is Made else value


def _validate(from_json: Callable[[bytes], Any], from_python: Callable[[Any], Any], value: Any) -> Any:
    """Has pydantic read a value as JSON, as it reads a message that needs no fix. It takes finished values only from Python."""
    try:
        data = _to_json(value)
    except TypeError:  # it holds a Made
        return from_python(_opened(value))
    return from_json(data)


def make_model(cls: Any, value: Any) -> Any:
    """Makes the pydantic models that msgspec meets. It also asks about object, and checks the class of what it gets."""
    if not is_model(cls) or isinstance(value, cls):
        return value
    return _validate(cls.model_validate_json, cls.model_validate, value)


def msgspec_reads(annotation: Any) -> bool:
    """Whether msgspec has a decoder for the annotation."""
    try:
        msgspec.json.Decoder(annotation)
    except TypeError:
        return False
    return True


class Mode(enum.Enum):
    """Who reads the value that a Shape gives."""

    MSGSPEC = enum.auto()
    PYDANTIC = enum.auto()
    VALIDATOR = enum.auto()  # of the program. It may expect any spelling, so it gets values as they came, and keys are only added


class Shape:
    """An annotation whose values are taken as they are, such as Any."""

    same: frozenset[type] = frozenset((str, int, bool, type(None)))
    """The types of values that need no fix. Callers look here first, which saves most calls."""
    kinds: tuple[type, ...] = (str, int, Decimal, bool, list, dict)
    """The types of JSON that are this Shape's own in a union, the usual one first."""
    labels: tuple[str, ...] = ()
    """The names by which Avro's wrapper, such as {"string": "a"}, selects this branch of a union."""

    optional = False
    """Whether the annotation is a union with None."""

    def __init__(self, annotation: Any, mode: Mode) -> None:
        self.annotation = annotation
        self.mode = mode
        self.parts: list[Shape] = []  # those of its fields, items or branches

    def fix(self, value: Any, memo: Memo) -> Any:
        """The value as the library reads it. It is not called for a type in same, and does not change its argument."""
        return plain(value)

    @cached_property
    def target(self) -> Any:
        """The annotation by which msgspec reads what fix gives."""
        return self.annotation

    def make(self, fixed: Any) -> Any:
        """The finished value for what fix has given."""
        if self.mode is not Mode.MSGSPEC:
            return _validate(self._adapter.validate_json, self._adapter.validate_python, fixed) if self._adapter else fixed
        try:
            return msgspec.convert([fixed], self.holder, dec_hook=make_model, str_keys=True).value
        except msgspec.ValidationError as error:
            path, cause = explain(error)
            raise WrongValue(path.removeprefix("[0]"), cause) from None

    @cached_property
    def holder(self) -> Any:
        """A struct around the target. msgspec keeps what it knows of a struct, and would study another annotation for each value."""
        return msgspec.defstruct("Holder", [("value", self.target)], array_like=True)

    @cached_property
    def _adapter(self) -> Any:
        """What has pydantic read the annotation. There is none if pydantic needs the names or the settings of the model around it."""
        pydantic = importlib.import_module("pydantic")
        try:
            adapter = pydantic.TypeAdapter(self.annotation)
        except (pydantic.PydanticUserError, NameError):
            return None
        return adapter if getattr(adapter, "pydantic_complete", True) else None

    @cached_property
    def builds(self) -> bool:
        """Whether msgspec cannot convert a value to the annotation, so that fix must finish the classes and unions in it."""
        return self.mode is Mode.MSGSPEC and (any(isinstance(each, Raw) for each in self.within()) or not msgspec_reads(self.annotation))

    def within(self) -> list[Shape]:
        """This Shape and all that it holds."""
        found: list[Shape] = [self]
        seen: set[Shape] = {self}
        for each in found:
            found += [part for part in each.parts if part not in seen]
            seen.update(each.parts)
        return found


class Raw(Shape):
    """A msgspec.Raw."""

    same = frozenset()
    _encode = msgspec.json.Encoder(decimal_format="number").encode

    def fix(self, value: Any, memo: Memo) -> Any:
        _refuse_broken(value)
        return msgspec.Raw(self._encode(value))

    @cached_property
    def target(self) -> Any:
        return Any


def _refuse_broken(value: Any) -> None:
    if type(value) is Broken:
        raise ValueError(value.why)
    if type(value) in (dict, list):
        for each in (*value, *value.values()) if type(value) is dict else value:
            _refuse_broken(each)


class Scalar(Shape):
    """A number, a text, a time, an enum and the like."""

    def __init__(self, annotation: Any, mode: Mode, cls: Any, rule: Rule) -> None:
        super().__init__(annotation, mode)
        self.cls = cls
        self._respell, self.same, self.kinds, self.labels = rule.respell, frozenset(rule.same), rule.kinds, rule.labels

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is str:
            return self._respell(value)
        if type(value) is Broken and value.as_float and self.cls is float and self.mode is not Mode.VALIDATOR:
            return self._respell(value.as_float)
        if type(value) is dict and len(value) == 1 and labelled([self], *value):
            (value,) = value.values()
        value = self._respell(value)
        return plain(value) if type(value) in _NOT_PLAIN else value


_NOT_PLAIN = frozenset((dict, list, Decimal, Broken))

NAMED = "a named type"
"""The label of a Scalar that can stand for an enum or a fixed of Avro, whatever its name is."""


class Rule(NamedTuple):
    """How a Scalar is read. Shape explains the fields."""

    respell: Callable[[Any], Any]
    same: tuple[type, ...]
    kinds: tuple[type, ...]
    labels: tuple[str, ...]


def labelled(branches: list[Shape], label: Any) -> list[Shape]:
    """The branches that the key of Avro's wrapper selects."""
    if type(label) is not str:
        return []
    found = [each for each in branches if label.rpartition(".")[2] in each.labels]
    return found or [each for each in branches if "." in label and NAMED in each.labels]


class Root(Shape):
    """A RootModel of pydantic."""

    def __init__(self, annotation: Any, mode: Mode, root: Shape) -> None:
        super().__init__(annotation, mode)
        self.root = root
        self.parts = [root]
        self.same, self.kinds = root.same, root.kinds

    def fix(self, value: Any, memo: Memo) -> Any:
        return value if type(value) in self.same else self.root.fix(value, memo)


class Items(Shape):
    """A list, a set, or a tuple of any length."""

    same, kinds, labels = frozenset(), (list,), ("array",)

    def __init__(self, annotation: Any, mode: Mode, item: Shape, retype: Callable[..., Any]) -> None:
        """Retype gives the annotation with another type of items."""
        super().__init__(annotation, mode)
        self.item = item
        self.parts = [item]
        self._retype = retype

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is not list:
            return [] if value is None and self.mode is not Mode.VALIDATOR else plain(value)
        same, fix, items = self.item.same, self.item.fix, []
        try:
            for each in value:
                items.append(each if type(each) in same else fix(each, memo))
        except REFUSALS as error:
            raise WrongValue.at(f"[{len(items)}]", error) from None
        return items

    @cached_property
    def target(self) -> Any:
        return self._retype(self.item.target) if self.builds else self.annotation


class Row(Shape):
    """A tuple with a type for each place, a NamedTuple, or a struct that is an array in JSON."""

    same, kinds, labels = frozenset(), (list,), ("array",)

    def __init__(self, annotation: Any, mode: Mode, places: list[Shape], retype: Callable[..., Any]) -> None:
        super().__init__(annotation, mode)
        self.parts = places
        self._retype = retype

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is not list:
            return plain(value)
        items: list[Any] = []
        try:
            for place, each in zip(self.parts, value, strict=False):
                items.append(each if type(each) in place.same else place.fix(each, memo))
        except REFUSALS as error:
            raise WrongValue.at(f"[{len(items)}]", error) from None
        return items + plain(value[len(items) :])

    @cached_property
    def target(self) -> Any:
        return self._retype(*(each.target for each in self.parts)) if self.builds else self.annotation


class Entries(Shape):
    """A dict."""

    same, kinds, labels = frozenset(), (dict,), ("map",)

    def __init__(self, annotation: Any, mode: Mode, key: Shape, item: Shape, retype: Callable[..., Any]) -> None:
        super().__init__(annotation, mode)
        self.parts = [key, item]
        self.key, self.item = key, item
        self._retype = retype

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is list and self.mode is not Mode.VALIDATOR and all(map(_is_entry, value)):
            value = _from_pairs(value)
        if type(value) is not dict:
            return {} if value is None and self.mode is not Mode.VALIDATOR else plain(value)
        same, fix, entries = self.item.same, self.item.fix, {}
        key = None
        try:
            for key, each in value.items():
                entries[key if type(key) is str and str in self.key.same else self._key(key, memo)] = (
                    each if type(each) in same else fix(each, memo)
                )
        except REFUSALS as error:
            raise WrongValue.at(f"[{short(str(key), 40)!r}]", error) from None
        if len(entries) < len(value):
            raise ValueError("two of its keys mean the same")
        return entries

    def _key(self, key: Any, memo: Memo) -> Any:
        fixed = self.key.fix(key, memo)
        return str(fixed).lower() if type(fixed) is bool and self.mode is not Mode.MSGSPEC else fixed  # pydantic gets JSON

    @cached_property
    def target(self) -> Any:
        return self._retype(self.key.target, self.item.target) if self.builds else self.annotation


def _is_entry(value: Any) -> bool:
    return type(value) is list and len(value) == 2 and type(value[0]) in (str, int, bool, Decimal)


def _from_pairs(pairs: list[Any]) -> dict[Any, Any]:
    """The map that Kafka Connect has written as an array, as it does if the keys are no texts."""
    entries = dict(pairs)
    if len(entries) < len(pairs):
        raise ValueError("two of its keys mean the same")
    return entries
