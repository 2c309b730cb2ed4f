"""Turns Python values into the bytes that functions in all languages exchange and store, and back.

Texts, numbers and booleans have StateFun's types. All else is JSON, under a name that other programs can use too.
"""

from __future__ import annotations

import dataclasses
import struct
import types
from collections.abc import Callable
from functools import cache, partial
from typing import Annotated, Any, TypeVar, Union, get_args, get_origin

import msgspec

from .._codec.classes import MAP_IS_NO_VALUE, TYPENAME, declares_map
from .._codec.defaults import filling
from .._codec.libraries import as_simple
from .._codec.write import exact_json, to_json, to_state_json
from .._wire.protobuf import field, fields, value_head

C = TypeVar("C", bound=type)


def typename(name: str) -> Callable[[C], C]:
    """Gives a class of messages the type name NAMESPACE/NAME, which other programs know it by.

    Without it, the name is that of the application and of the class, such as shop/Payment.
    """
    check_name(name)

    def decorate(cls: C) -> C:
        setattr(cls, TYPENAME, name)
        return cls

    return decorate


@dataclasses.dataclass(frozen=True, slots=True)
class Value:
    """A value that is not decoded: for types without a Python class, and to pass a message on as it came."""

    typename: str
    data: bytes


class Type:
    """A type name with its encoding."""

    __slots__ = ("decode", "encode", "head", "name")

    def __init__(self, name: str, encode: Callable[[Any], bytes], decode: Callable[[bytes], Any]) -> None:
        self.name = name
        self.encode = encode
        self.decode = decode
        self.head = value_head(name)

    def typed(self, data: bytes) -> bytes:
        """A TypedValue with the encoded value."""
        return self.head + field(b"\x1a", data) if data else self.head


_LONG, _DOUBLE, _INT, _FLOAT = struct.Struct("<q"), struct.Struct("<d"), struct.Struct("<i"), struct.Struct("<f")


def _number(key: bytes, form: struct.Struct, python: type) -> tuple[Callable[[Any], bytes], Callable[[bytes], Any]]:
    """The codec of a number that is the one field of a protobuf message, which leaves out zero."""
    size, zero = form.size, bytes(form.size)

    def encode(value: Any) -> bytes:
        try:
            content = form.pack(value)
        except (struct.error, OverflowError) as error:
            raise ValueError(f"{value!r} does not fit into {size} bytes: {error}") from None
        return key + content if content != zero else b""

    def decode(data: bytes) -> Any:
        if len(data) == size + 1 and data[0] == key[0]:
            return form.unpack_from(data, 1)[0]
        found = [content for number, content in fields(data) if number == key[0] and isinstance(content, bytes)]
        return form.unpack(found[-1])[0] if found else python()

    return encode, decode


def _encode_text(value: Any) -> bytes:
    if not isinstance(value, str):
        raise TypeError(f"{value!r} is no text")
    return field(b"\x0a", value.encode()) if value else b""


def _decode_text(data: bytes) -> str:
    if len(data) > 1 and data[0] == 0x0A and data[1] == len(data) - 2 < 128:
        return data[2:].decode()
    found = [content for key, content in fields(data) if key == 0x0A and isinstance(content, bytes)]
    return found[-1].decode() if found else ""


def _encode_flag(value: Any) -> bytes:
    return b"\x08\x01" if value else b""


def _decode_flag(data: bytes) -> bool:
    return bool(dict(fields(data)).get(0x08, 0))


STRING = Type("io.statefun.types/string", _encode_text, _decode_text)
BOOL = Type("io.statefun.types/bool", _encode_flag, _decode_flag)
LONG = Type("io.statefun.types/long", *_number(b"\x09", _LONG, int))
INT = Type("io.statefun.types/int", *_number(b"\x0d", _INT, int))
DOUBLE = Type("io.statefun.types/double", *_number(b"\x09", _DOUBLE, float))
FLOAT = Type("io.statefun.types/float", *_number(b"\x0d", _FLOAT, float))

SIMPLE: dict[Any, tuple[Type, ...]] = {str: (STRING,), bool: (BOOL,), int: (LONG, INT), float: (DOUBLE, FLOAT)}


def _converted(python: type, kind: Type) -> Type:
    def decode(data: bytes) -> Any:
        number = kind.decode(data)
        if python(number) != number:
            raise ValueError(f"a float cannot hold all digits of {number}: let the function take int too")
        return python(number)

    return Type(kind.name, kind.encode, decode)


WIDER: dict[Any, tuple[Type, ...]] = {
    int: (_converted(int, BOOL),),
    float: (_converted(float, LONG), _converted(float, INT), _converted(float, BOOL)),
}
"""What is taken for a number too, because type checkers let it pass: an int for a float, and a bool for both."""


def _model_from_json(cls: Any, value: Any) -> Any:
    if not hasattr(cls, "model_validate_json"):
        return value  # msgspec also asks about object, and checks the class of what it gets
    return cls.model_validate_json(to_json(value))


def json_type(name: str, annotation: Any) -> Type:
    """The type of values that are sent as JSON. Some can be written although msgspec cannot read them, such as a union of dataclasses."""
    reader = cache(partial(json_reader, annotation))
    return Type(name, exact_json, lambda data: reader()(data))


def json_reader(annotation: Any) -> Callable[[bytes], Any]:
    """Reads JSON that this package has written."""
    return filling(annotation, unfilled_reader(annotation))


def unfilled_reader(annotation: Any) -> Callable[[bytes], Any]:
    """The same for a value that is only compared. A field that its JSON leaves out has the default of the class, which is equal."""
    return msgspec.json.Decoder(annotation, dec_hook=_model_from_json).decode


def is_record(annotation: Any) -> bool:
    """Whether it is a class with fields: a dataclass, a msgspec struct or a pydantic model."""
    return isinstance(annotation, type) and (
        dataclasses.is_dataclass(annotation) or issubclass(annotation, msgspec.Struct) or hasattr(annotation, "model_fields")
    )


def as_message(value: Any) -> Any:
    """The value as it is sent: an object of a subclass of str, int or float has its base type."""
    if not isinstance(value, (str, int, float)) or type(value) in SIMPLE or is_record(type(value)):
        return value
    return as_simple(value)


def message_types(annotation: Any, namespace: str) -> tuple[Type, ...]:
    """How messages of a Python type may come; the first is how they are sent."""
    if annotation in SIMPLE:
        return SIMPLE[annotation]
    if declares_map(annotation):
        raise TypeError(f"{annotation.__name__} cannot be a message: {MAP_IS_NO_VALUE}")
    if is_record(annotation) and annotation is not Value:
        return (json_type(annotation.__dict__.get(TYPENAME) or f"{namespace}/{annotation.__name__}", annotation),)
    raise TypeError(f"{annotation!r} cannot be a message: use a dataclass, str, int, float or bool, or statefun_kafka.Value for bytes")


def state_type(annotation: Any, namespace: str, name: str | None) -> Type:
    """How a field of a state is stored, under a name of its own or the usual one."""
    if declares_map(annotation):
        raise TypeError(MAP_IS_NO_VALUE)
    for simple in SIMPLE.get(annotation, ()):
        if name in (None, simple.name):
            return simple
    for simple in (STRING, BOOL, LONG, INT, DOUBLE, FLOAT):
        if name == simple.name:
            return _like(simple, annotation)
    if annotation is bytes:
        return Type(name or f"{namespace}/bytes", lambda value: value if type(value) is bytes else bytes(memoryview(value)), bytes)
    return Type(name or f"{namespace}/json", to_state_json, json_reader(annotation))


def _like(kind: Type, annotation: Any) -> Type:
    """Another Python type in the encoding of a simple one, such as an enum that was a text before."""
    return Type(
        kind.name,
        lambda value: kind.encode(msgspec.to_builtins(value)),
        lambda data: msgspec.convert(kind.decode(data), annotation),
    )


def members(annotation: Any) -> list[Any]:
    """The types of a union, or the one type."""
    named = getattr(annotation, "__value__", None) or getattr(annotation, "__supertype__", None)  # type Name = …, or NewType
    if named is not None and not get_args(annotation):  # the value of Name[int] does not know of int
        return members(named)
    if get_origin(annotation) is Annotated:
        return members(get_args(annotation)[0])
    if get_origin(annotation) in (Union, types.UnionType):
        return [member for part in get_args(annotation) for member in members(part)]
    return [annotation]


def check_name(name: str) -> None:
    """A type name is NAMESPACE/NAME."""
    namespace, slash, last = name.rpartition("/")
    if not namespace or not slash or not last:
        raise ValueError(f"{name!r} is no name like NAMESPACE/NAME")
