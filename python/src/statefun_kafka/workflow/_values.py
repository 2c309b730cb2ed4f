"""Puts messages into a journal, takes them out again, and tells whether a step sends what it has sent before."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from functools import lru_cache
from operator import methodcaller
from types import NoneType
from typing import Any

import msgspec

from .._app.app import decoders, read_message
from .._app.encoding import readable_json
from .._app.messages import Answer
from .._app.types import SIMPLE, Value, is_record, members, message_types
from .._codec.classes import Field, fields_of, is_constant, is_model
from .._codec.read import Reader
from .._codec.write import WRITE_ERRORS, Unfit, to_json
from ._journal import Packed, digest
from ._messages import Done, Failure

WIRE = {kind.name: kind for kinds in SIMPLE.values() for kind in kinds}
"""The types that are JSON in a journal, and something else in a message."""

_types_of = lru_cache(maxsize=4096)(message_types)

# JSON that may be nested more deeply is stored as bytes, so that the journal around it can always be read.
_DEEP = 200


class Kinds:
    """The types that a start or a step takes. Failure is always among them."""

    def __init__(self, annotation: Any, namespace: str) -> None:
        classes = [Done if each in (None, NoneType) else each for each in members(annotation)]
        self.takes_values = Value in classes
        self.names = [_types_of(each, namespace)[0].name for each in classes if each is not Value]
        self.label = "|".join("None" if each is Done else name_of(each) for each in classes)
        classes = [each for each in dict.fromkeys([*classes, Failure]) if each is not Value]
        readers = {each: Reader(each) for each in classes if is_record(each) and each is not Answer}
        self.readers = {name.decode(): read for name, read in decoders(classes, readers, namespace).items()}

    def takes(self, typename: str) -> bool:
        """Whether a message of the type can be read."""
        return typename in self.readers or self.takes_values

    def read(self, typename: str, data: bytes) -> Any:
        """The value of a message of one of these types. An InvalidMessage says why it has none."""
        read = self.readers.get(typename)
        return Value(typename, data) if read is None else read_message(read, typename.encode(), data)

    def unpack(self, packed: Packed) -> Any:
        """The value of a stored message."""
        read = self.readers.get(packed.type)
        if read is None:
            if not self.takes_values:
                raise TypeError(f"the run has got a {packed.type} where the code takes {self.label}")
            return Value(packed.type, wire(packed))
        return read(wire(packed))


kinds_of = lru_cache(maxsize=4096)(Kinds)


@lru_cache(maxsize=4096)
def name_of(cls: Any) -> str:
    """How a step names a class. A class that is renamed, and keeps its type name, keeps this name too."""
    return _types_of(cls, "any")[0].name.rpartition("/")[2] if is_record(cls) and cls is not Value else str(cls.__name__)


def pack(value: Any, namespace: str, came: bytes | None = None) -> Packed:
    """A value as a journal has it. It is written anew, so that a replay gets the same value also of a field with a default_factory.

    If that would change the value, the bytes that came are kept.
    """
    cls: Any = type(value)
    if cls is Value:
        return Packed(value.typename, data=value.data)
    kind = _types_of(cls, namespace)[0]
    if cls in SIMPLE:
        data = kind.encode(value)
        return Packed(kind.name, data=data) if cls is float and not math.isfinite(value) else Packed(kind.name, msgspec.Raw(to_json(value)))
    if came is not None and _is_model(cls) and _read_again(cls, namespace, came) == value:  # pydantic knows which fields were given
        return _json_or_bytes(kind.name, came)
    try:
        data = to_json(value)
    except WRITE_ERRORS:
        data = b""
    try:
        if data != came and cls is not Answer:
            data = readable_json(value)
    except Unfit as fault:
        if came is None:
            raise ValueError(f"the value {cls.__name__} cannot be stored: {fault.within(cls.__name__)}") from None
        return Packed(kind.name, data=came)
    return Packed(kind.name, msgspec.Raw(data)) if len(data) <= 2 * _DEEP else _json_or_bytes(kind.name, data)


_is_model = lru_cache(maxsize=4096)(is_model)


def _read_again(cls: Any, namespace: str, data: bytes) -> Any:
    kinds = kinds_of(cls, namespace)
    return kinds.read(kinds.names[0], data)


def _json_or_bytes(type: str, data: bytes) -> Packed:
    depth = _DEEP if data.count(b"[") + data.count(b"{") > _DEEP else 0
    try:
        msgspec.json.decode((b"[" * depth + data + b"]" * depth).decode(), type=msgspec.Raw)
    except (RecursionError, ValueError, msgspec.DecodeError):
        return Packed(type, data=data)
    return Packed(type, msgspec.Raw(data))


def wire(packed: Packed) -> bytes:
    """The bytes of a stored message, as a message has them."""
    if not packed.value:
        return packed.data
    kind = WIRE.get(packed.type)
    return bytes(packed.value) if kind is None else kind.encode(msgspec.json.decode(packed.value))


_SCALARS = frozenset((str, int, float, bool, NoneType))
_text_json = msgspec.json.Encoder(enc_hook=str).encode


def _canonical(value: Any) -> Any:
    """The value without what must not count: the order of sets and dicts, and fields that have their default.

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


def digest_of(value: Any, rules: int = 1) -> str:
    """What a journal keeps of a value that a step sends."""
    return digest(_text_json(_canonical(value)))


_CLASS_NAME = re.compile(rb'"@type"\s*:\s*"([^"]*)"')  # which tells classes with the same fields apart


def start_digests(value: Any, packed: Packed, came: bytes) -> str:
    """What tells a repeated start from another one. Its bytes count too, because a default_factory can give another value each time."""
    return f"{digest_of([packed.type, value, _CLASS_NAME.findall(came)])} {digest(packed.type.encode() + came)}"
