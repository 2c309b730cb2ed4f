"""The digests and checksums by which a replay tells whether a step sends what it has sent before.

With Rules.digests_cover_defaults, a digest covers every field, so that a changed default is found. Yet a class must be able to get a new
field. So each field with a default has a mark, a hash of its name, and the XOR of the marks follows the digest to tell which are new.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Callable, Container, Iterable, Iterator
from decimal import Decimal
from functools import lru_cache, reduce
from operator import methodcaller, xor
from types import NoneType
from typing import Any
from uuid import UUID
from zlib import crc32

import msgspec

from ..._app.messages import Request
from ..._codec.classes import Field, fields_of, is_constant, is_model
from ..._codec.round_trips import SCALARS, difference
from ..._codec.slots import SEQUENCES
from .._messages import Retry
from .journal import digest
from .rules import Rules

_DIGEST = 16  # characters
_AS_THEY_ARE = frozenset((*SCALARS, memoryview, msgspec.Raw)) - {float}
_json = msgspec.json.Encoder().encode
_sorted_json = msgspec.json.Encoder(order="deterministic").encode
_OF_REQUEST = [(name, getattr(Request(), name)) for name in Request.__struct_fields__]
_SCALARS = frozenset((str, int, float, bool, NoneType))
_text_json = msgspec.json.Encoder(enc_hook=str).encode
_LONGEST_TEXT = 200
_MOST_FIELDS = 16
_NUMBERS = frozenset((int, bool, float, Decimal, UUID))
# The fields that the SDK's own messages have gained. No digest covers them, because stored journals have digests without them.
_ADDED_FIELDS = ((Retry, "accept_key_change"),)


def argument_checksum(arguments: Iterable[Any], new: Container[tuple[type, str]] = ()) -> int:
    """A checksum of the small arguments, and of the small fields of the others. Its cost does not grow with a conversation.

    New has the fields that are left out, each with its class.
    """
    parts = []
    for each in arguments:
        if part := _text(each):
            parts.append(part)
        elif names := getattr(each, "__struct_fields__", None) or getattr(each, "__dataclass_fields__", None):
            parts += [_text(getattr(each, name, None)) for name in names if not new or (type(each), name) not in new]
        else:
            fields = each if type(each) is dict else getattr(each, "__dict__", {})
            if new:
                fields = {name: value for name, value in fields.items() if (type(each), name) not in new}
            if len(fields) <= _MOST_FIELDS:
                parts += sorted(map(_text, fields.values()))
    return crc32(" ".join(parts).encode(errors="replace"))


def _text(value: Any) -> str:
    if type(value) is str:
        return value if len(value) <= _LONGEST_TEXT else ""
    if type(value) is int:
        return hex(value)  # str refuses very large numbers
    return str(value) if type(value) in _NUMBERS or isinstance(value, enum.Enum) else ""


def digest_of(value: Any, rules: Rules) -> str:
    """What a journal keeps of a value that a step sends."""
    if not rules.digests_cover_defaults:
        return digest(_text_json(_canonical(value)))
    if type(value) in _AS_THEY_ARE:
        return digest(_sorted_json(value))
    if (known := _class_of(value.__class__)) is not None and (flat := known.flat(value)) is not None:
        return digest(_json(flat)) + known.joint_mark
    walk = _Walk()
    sent = digest(_sorted_json(walk.form(value)))
    return sent + _joint_mark(tuple(walk.classes)) if walk.classes else sent


def has_only_grown(value: Any, now: str, sent: str, rules: Rules) -> bool:
    """Whether the digest that a value has now differs from that of the journal only by new fields that have their default."""
    if not rules.digests_cover_defaults:
        return False
    if now[:_DIGEST] == sent[:_DIGEST]:
        return True
    (walk := _Walk()).form(value)
    new = _summands(int(now[_DIGEST:] or "0", 16) ^ int(sent[_DIGEST:] or "0", 16), reversed(_marks(walk.classes)))
    return bool(new) and digest(_sorted_json(_Walk(new).form(value))) == sent[:_DIGEST]


def fields_at_default(value: Any) -> list[str]:
    """The keys, in the kept form, of the fields that have their default in all objects within a value."""
    (walk := _DefaultsWalk()).form(value)
    return [key for key, is_default in walk.fields.items() if is_default]


def own_fields_at_default(arguments: Iterable[Any]) -> list[tuple[type, str]]:
    """The fields of the arguments themselves that have their default, each with its class."""
    found: dict[tuple[type, str], bool] = {}
    for each in arguments:
        for field in known.marks.values() if (known := _class_of(each.__class__)) else ():
            place = type(each), field.name
            found[place] = found.get(place, True) and _may_be_default(field, getattr(each, field.name, None))
    return [place for place, is_default in found.items() if is_default]


def _marks(classes: Iterable[_Class]) -> list[int]:
    return list(dict.fromkeys(mark for each in classes for mark in each.marks))


@lru_cache(maxsize=4096)
def _joint_mark(classes: tuple[_Class, ...]) -> str:
    return f"{reduce(xor, _marks(classes)):x}"


def _summands(total: int, marks: Iterable[int]) -> set[int]:
    """The marks whose XOR is the total, by Gaussian elimination. With over 64 marks they may be the wrong ones, which gives a misfit."""
    basis: dict[int, tuple[int, set[int]]] = {}  # by its highest bit, a number and the marks whose XOR it is

    def reduced(number: int, used: set[int]) -> tuple[int, set[int]]:
        while found := basis.get(number.bit_length()):
            number, used = number ^ found[0], used ^ found[1]
        return number, used

    for mark in marks:
        if mark == total:
            return {mark}
        if (row := reduced(mark, {mark}))[0]:
            basis[row[0].bit_length()] = row
    rest, used = reduced(total, set())
    return set() if rest else used


class _Class:
    """The fields that the objects of a class send, and the marks of those that have a default."""

    def __init__(self, cls: Any, fields: Iterable[Field]) -> None:
        self.is_model = is_model(cls)
        fields = [each for each in fields if not (self.is_model and cls.model_fields[each.name].exclude)]
        fields = [each for each in fields if (cls, each.name) not in _ADDED_FIELDS]
        self.keys = sorted((each.key, each.name) for each in fields)
        name = cls.__name__.partition("[")[0]  # how pydantic spells the arguments depends on its version
        self.marks = {int(digest(f"{name}.{each.key}".encode()), 16): each for each in fields if _has_default(cls, each)}
        self.joint_mark = _joint_mark((self,)) if self.marks else ""

    def flat(self, value: Any) -> dict[str, Any] | None:
        """The form of an object that needs no walk, as most messages do."""
        found = {}
        for key, name in self.keys:
            found[key] = each = getattr(value, name, None)
            if type(each) not in _AS_THEY_ARE:
                return None
        return None if self.is_model and value.__pydantic_extra__ else found


def _has_default(cls: Any, field: Field) -> bool:
    if is_model(cls):
        return not cls.model_fields[field.name].is_required()
    if issubclass(cls, msgspec.Struct):
        return field.default is not msgspec.NODEFAULT and field.name in cls.__struct_fields__[::-1][: len(cls.__struct_defaults__)]
    return field.factory is not None or field.default is not dataclasses.MISSING


def _may_be_default(field: Field, value: Any) -> bool:
    if field.factory is None:
        return difference(value, field.default) is None
    return not is_constant(field.factory) or difference(value, field.factory()) is None


@lru_cache(maxsize=4096)
def _class_of(cls: Any) -> _Class | None:
    return None if cls is Request or (fields := fields_of(cls)) is None else _Class(cls, fields)


class _Walk:
    """Brings a value into a form that depends neither on the process nor on how a library spells numbers."""

    __slots__ = ("_new", "_unknown", "classes")

    def __init__(self, new: Container[int] = ()) -> None:
        """New has the marks of the fields that are left out if they have their default."""
        self.classes: dict[_Class, None] = {}  # that it has met, and that have marks
        self._new = new
        self._unknown = 0  # how many objects it has met that only a serializer of pydantic can write

    def form(self, value: Any) -> Any:
        cls = value.__class__
        if cls in _AS_THEY_ARE:
            return value
        if cls is Request:  # whose defaults never change
            return {name: self.form(each) for name, default in _OF_REQUEST if (each := getattr(value, name)) != default}
        if (known := _class_of(cls)) is not None:
            return self.record(value, known)
        if isinstance(value, dict):
            return {key if type(key) is str else self._key(key): self.form(each) for key, each in value.items()}
        if isinstance(value, SEQUENCES):
            items = [self.form(each) for each in value]
            return sorted(items, key=_sorted_json) if isinstance(value, set | frozenset) else items
        if isinstance(value, enum.Enum):
            return self.form(value.value)
        if isinstance(value, float):
            return int(value) if value.is_integer() else msgspec.Raw(float.__repr__(value))
        if hasattr(value, "get_secret_value"):  # the JSON of each secret of pydantic is the same
            return self.form(value.get_secret_value())
        if isinstance(value, SCALARS):  # of a subclass
            return str(value)
        self._unknown += not isinstance(value, Iterator)  # which would be used up
        return None

    def _key(self, key: Any) -> str:
        return form if type(form := self.form(key)) is str else _sorted_json(form).decode()

    def record(self, value: Any, known: _Class) -> dict[str, Any]:
        found, unknown = {}, self._unknown
        if known.marks:
            self.classes[known] = None
        extra = known.is_model and value.__pydantic_extra__
        for key, name in [*known.keys, *zip(extra, extra, strict=True)] if extra else known.keys:
            each = extra[name] if extra and name in extra else getattr(value, name, None)
            if type(each) not in _AS_THEY_ARE:
                each = self.form(each)
                if known.is_model and self._unknown > unknown:
                    each, self._unknown = [each, self._serialized(value, name)], unknown
            found[key] = each
        if self._new:
            for mark, field in known.marks.items():
                if mark in self._new and _may_be_default(field, getattr(value, field.name, None)):
                    del found[field.key]
        return found

    def _serialized(self, model: Any, name: str) -> Any:
        try:
            written = model.model_dump(mode="json", include={name}, by_alias=False, warnings=False)
        except Exception:  # the step's effect says what cannot be written
            return None
        if isinstance(getattr(model, name), set | frozenset) and isinstance(written, dict) and isinstance(written.get(name), list):
            return sorted(self.form(written[name]), key=_sorted_json)
        return self.form(written)


class _DefaultsWalk(_Walk):
    def __init__(self) -> None:
        super().__init__()
        self.fields: dict[str, bool] = {}

    def record(self, value: Any, known: _Class) -> dict[str, Any]:
        for field in known.marks.values():
            key = field.name if known.is_model else field.key
            self.fields[key] = self.fields.get(key, True) and _may_be_default(field, getattr(value, field.name, None))
        return super().record(value, known)


def _canonical(value: Any) -> Any:
    """For format 1, the value without what must not count: the order of sets and dicts, and fields that have their default.

    The order of a set differs between processes. A field with a default can so be added to a class whose objects runs have sent.
    """
    cls: Any = type(value)
    return value if cls in _SCALARS else _form_of(cls)(value)


@lru_cache(maxsize=4096)
def _form_of(cls: Any) -> Callable[[Any], Any]:
    """What _canonical does with the objects of a class. It is chosen once, because each replay needs it for each step."""
    if not issubclass(cls, tuple | dict) and (fields := fields_of(cls)) is not None:
        own = _fields_form(sorted(fields, key=lambda each: each.key))
        return (lambda model: own(model) | _canonical_extra(model)) if is_model(cls) else own
    if issubclass(cls, list | tuple):
        return lambda items: [_canonical(each) for each in items]
    if issubclass(cls, set | frozenset):
        return lambda items: sorted(map(_canonical, items), key=_text_json)
    if issubclass(cls, dict):
        return lambda items: sorted((list(map(_canonical, pair)) for pair in items.items()), key=lambda pair: _text_json(pair[0]))
    if hasattr(cls, "get_secret_value"):  # the text of each secret of pydantic is the same
        return methodcaller("get_secret_value")
    return lambda value: value


def _fields_form(fields: list[Field]) -> Callable[[Any], dict[str, Any]]:
    defaults = [(each.key, each.name, each.factory() if each.factory and is_constant(each.factory) else each.default) for each in fields]

    def form(value: Any) -> dict[str, Any]:
        found = {}
        for key, name, default in defaults:
            if (each := getattr(value, name, None)) != default:
                found[key] = each if type(each) in _SCALARS else _canonical(each)
        return found

    return form


def _canonical_extra(model: Any) -> dict[str, Any]:
    return {key: _canonical(each) for key, each in sorted((model.model_extra or {}).items())}
