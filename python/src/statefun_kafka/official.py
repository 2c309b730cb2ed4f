"""The API of the official SDK, apache-flink-statefun 3.3, on this one.

A program for it runs with one changed line, and with any version of protobuf or none::

    from statefun_kafka.official import Context, Message, StatefulFunctions

Its servers keep working. ``statefun_kafka.serve(functions)`` in their place takes many calls in a request.
"""

from __future__ import annotations

import asyncio
import inspect
import json
import struct
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from datetime import timedelta
from keyword import iskeyword
from typing import Any

from ._app import types as _types
from ._app.messages import MessageInfo
from ._codec.invalid import REFUSALS, InvalidMessage, blame
from ._wire.protobuf import Message as WireMessage
from ._wire.protobuf import Stored, address, answer, field, function_head, length, missing_states, read_address, read_call, state_spec, text

__all__ = [
    "BoolType",
    "Context",
    "DoubleType",
    "EgressMessage",
    "FloatType",
    "IntType",
    "InvalidMessage",
    "LongType",
    "Message",
    "RequestReplyHandler",
    "SdkAddress",
    "StatefulFunctions",
    "StringType",
    "Type",
    "TypeSerializer",
    "ValueSpec",
    "egress_message_builder",
    "kafka_egress_message",
    "kinesis_egress_message",
    "make_json_type",
    "make_protobuf_type",
    "message_builder",
    "simple_type",
]


@dataclass(frozen=True)
class SdkAddress:
    """The address of a function."""

    namespace: str
    name: str
    id: str
    typename: str


class TypeSerializer(ABC):
    """Turns values of a type into bytes and back."""

    __slots__ = ()

    @abstractmethod
    def serialize(self, value: Any) -> bytes:
        """The bytes of a value."""

    @abstractmethod
    def deserialize(self, byte: bytes) -> Any:
        """The value of bytes."""


class Type(ABC):
    """A type of messages and states."""

    __slots__ = ("typename",)

    def __init__(self, typename: str) -> None:
        if not typename:
            raise ValueError("typename can not be missing")
        self.typename = typename

    @abstractmethod
    def serializer(self) -> TypeSerializer:
        """What encodes its values."""


class _Serializer(TypeSerializer):
    __slots__ = ("_deserialize", "_serialize")

    def __init__(self, serialize: Callable[[Any], bytes], deserialize: Callable[[bytes], Any]) -> None:
        self._serialize = serialize
        self._deserialize = deserialize

    def serialize(self, value: Any) -> bytes:
        return self._serialize(value)

    def deserialize(self, byte: bytes) -> Any:
        return self._deserialize(byte)


class _SimpleType(Type):
    __slots__ = ("_serializer",)

    def __init__(self, typename: str, serialize: Callable[[Any], bytes], deserialize: Callable[[bytes], Any]) -> None:
        super().__init__(typename)
        self._serializer = _Serializer(serialize, deserialize)

    def serializer(self) -> TypeSerializer:
        return self._serializer


def simple_type(
    typename: str | None = None,
    serialize_fn: Callable[[Any], bytes] | None = None,
    deserialize_fn: Callable[[bytes], Any] | None = None,
) -> Type:
    """A type with functions of your own that encode its values."""
    if not serialize_fn:
        raise ValueError("serialize_fn is missing")
    if not deserialize_fn:
        raise ValueError("deserialize_fn is missing")
    return _SimpleType(typename or "", serialize_fn, deserialize_fn)


def _wrapped(kind: _types.Type) -> Type:
    return _SimpleType(kind.name, kind.encode, kind.decode)


BoolType = _wrapped(_types.BOOL)
IntType = _wrapped(_types.INT)
LongType = _wrapped(_types.LONG)
FloatType = _wrapped(_types.FLOAT)
DoubleType = _wrapped(_types.DOUBLE)
StringType = _wrapped(_types.STRING)


def make_json_type(typename: str) -> Type:
    """A type whose values are JSON."""
    return _SimpleType(typename, lambda value: json.dumps(value, ensure_ascii=False).encode(), json.loads)


def make_protobuf_type(cls: Any, namespace: str | None = None) -> Type:
    """The type of a protobuf message."""
    if not cls:
        raise ValueError("The Protobuf generated class is missing.")
    name = cls().DESCRIPTOR.full_name
    if not name:
        raise TypeError("Unable to deduce the Protobuf Message full name.")

    def deserialize(data: bytes) -> Any:
        value = cls()
        value.ParseFromString(data)
        return value

    return _SimpleType(f"{namespace or 'type.googleapis.com'}/{name}", lambda value: value.SerializeToString(), deserialize)


class ValueSpec:
    """A state of a function."""

    __slots__ = ("after_call", "after_write", "duration", "name", "type")

    def __init__(
        self, name: str, type: Type, expire_after_call: timedelta | None = None, expire_after_write: timedelta | None = None
    ) -> None:
        if not name:
            raise ValueError("name can not be missing.")
        if not name.isidentifier() or iskeyword(name) or not name.islower():
            raise ValueError(f"invalid name {name}: it must be a lower-case identifier, and no keyword of Python")
        if not isinstance(type, Type):
            raise TypeError("type is not a StateFun type.")
        if expire_after_call and expire_after_write:
            raise ValueError("Either expire_after_call or expire_after_write can be set, but not both.")
        self.name = name
        self.type = type
        after = expire_after_call or expire_after_write
        self.duration = int(after.total_seconds() * 1000.0) if after else 0
        self.after_call = bool(expire_after_call)
        self.after_write = bool(expire_after_write)


@dataclass(slots=True)
class TypedValue:
    """A value as it travels, with the fields of the protobuf message of this name."""

    typename: str = ""
    has_value: bool = False
    value: bytes = b""
    _headers: bytes = b""  # go with a value that is passed on, as fields do that protobuf does not know

    def _encoded(self) -> bytes:
        value = field(b"\x1a", self.value) if self.value else b""
        return text(b"\x0a", self.typename) + (b"\x10\x01" if self.has_value else b"") + value + self._headers


def _typed(kind: Type, value: Any) -> TypedValue:
    return TypedValue(kind.typename, True, kind.serializer().serialize(value))


class Message:
    """A message, received or to be sent."""

    __slots__ = ("target_id", "target_typename", "typed_value")

    def __init__(self, target_typename: str, target_id: str, typed_value: TypedValue) -> None:
        if not target_typename:
            raise ValueError("target_typename can not be missing")
        if not target_id:
            raise ValueError("target_id can not be missing")
        if not typed_value:
            raise ValueError("typed_value can not be missing")
        self.target_typename = target_typename
        self.target_id = target_id
        self.typed_value = typed_value

    @property
    def info(self) -> MessageInfo:
        """Its id, headers, topic and timestamp, which the official SDK does not have."""
        return MessageInfo(self.target_typename, self.typed_value._headers)

    def is_type(self, tpe: Type) -> bool:
        """Whether the value has the type."""
        return self.typed_value.typename == tpe.typename

    def as_type(self, tpe: Type) -> Any:
        """The value, decoded as the type."""
        value = self.typed_value
        return tpe.serializer().deserialize(value.value) if value.has_value else None

    def value_typename(self) -> str:
        """The name of the value's type."""
        return self.typed_value.typename

    def raw_value(self) -> bytes | None:
        """The bytes of the value."""
        return self.typed_value.value if self.typed_value.has_value else None

    def is_int(self) -> bool:
        return self.is_type(IntType)

    def as_int(self) -> Any:
        return self.as_type(IntType)

    def is_bool(self) -> bool:
        return self.is_type(BoolType)

    def as_bool(self) -> Any:
        return self.as_type(BoolType)

    def is_long(self) -> bool:
        return self.is_type(LongType)

    def as_long(self) -> Any:
        return self.as_type(LongType)

    def is_string(self) -> bool:
        return self.is_type(StringType)

    def as_string(self) -> Any:
        return self.as_type(StringType)

    def is_float(self) -> bool:
        return self.is_type(FloatType)

    def as_float(self) -> Any:
        return self.as_type(FloatType)

    def is_double(self) -> bool:
        return self.is_type(DoubleType)

    def as_double(self) -> Any:
        return self.as_type(DoubleType)


class EgressMessage:
    """A message for an egress."""

    __slots__ = ("typed_value", "typename")

    def __init__(self, typename: str, typed_value: TypedValue) -> None:
        if not typename:
            raise ValueError("typename is missing")
        if not typed_value:
            raise ValueError("value is missing")
        self.typename = typename
        self.typed_value = typed_value

    def value_typename(self) -> str:
        """The name of the value's type."""
        return self.typed_value.typename

    def raw_value(self) -> bytes | None:
        """The bytes of the value."""
        return self.typed_value.value if self.typed_value.has_value else None


_KEYWORDS = {
    "int_value": IntType,
    "float_value": FloatType,
    "long_value": LongType,
    "str_value": StringType,
    "double_value": DoubleType,
    "bool_value": BoolType,
}


def message_builder(target_typename: str, target_id: str, **kwargs: Any) -> Message:
    """A message to a function: with ``int_value=`` and the like, or ``value=`` and ``value_type=``."""
    if len(kwargs) == 2:
        value, kind = kwargs["value"], kwargs["value_type"]
    elif len(kwargs) == 1:
        keyword, value = next(iter(kwargs.items()))
        kind = _KEYWORDS.get(keyword)
    else:
        raise TypeError(
            f"Wrong number of value keywords given: {kwargs}, there must be exactly one like int_value, or value and value_type"
        )
    if value is None:
        raise ValueError("value can not be missing")
    if not kind:
        raise ValueError("Could not deduce the value type, please specify it: value=<the value>, value_type=<the type>")
    return Message(target_typename, target_id, _typed(kind, value))


def egress_message_builder(target_typename: str, value: Any, value_type: Type) -> EgressMessage:
    """A message to an egress of any kind."""
    if not target_typename:
        raise ValueError("target typename is missing")
    if value is None:
        raise ValueError("value can not be missing")
    return EgressMessage(target_typename, _typed(value_type, value))


def _bytes(value: Any, value_type: Type | None, numbers: bool) -> bytes:
    """The bytes of a record's value. Numbers are as Kafka's own serializers write them."""
    if value_type:
        return value_type.serializer().serialize(value)
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes | bytearray):
        return bytes(value)
    if numbers and isinstance(value, int | float):
        return struct.pack(">i" if isinstance(value, int) else ">d", value)
    raise TypeError("Unable to convert value to bytes.")


def kafka_egress_message(
    typename: str, topic: str, value: str | bytes | bytearray | int | float | Any, value_type: Type | None = None, key: str | None = None
) -> EgressMessage:
    """A Kafka record."""
    if not topic:
        raise ValueError("A destination Kafka topic is missing")
    if value is None:
        raise ValueError("Missing value")
    data = _bytes(value, value_type, True)
    record = text(b"\x0a", key or "") + (field(b"\x12", data) if data else b"") + text(b"\x1a", topic)
    return EgressMessage(typename, TypedValue("type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord", True, record))


def kinesis_egress_message(
    typename: str,
    stream: str,
    value: str | bytes | bytearray | Any,
    partition_key: str,
    value_type: Type | None = None,
    explicit_hash_key: str | None = None,
) -> EgressMessage:
    """A record for AWS Kinesis, for runtimes that have such an egress."""
    if not stream:
        raise ValueError("Missing destination Kinesis stream")
    if value is None:
        raise ValueError("Missing value")
    if partition_key is None:
        raise ValueError("Missing partition key")
    data = _bytes(value, value_type, False)
    record = text(b"\x0a", partition_key) + (field(b"\x12", data) if data else b"")
    record += text(b"\x1a", stream) + text(b"\x22", explicit_hash_key or "")
    return EgressMessage(typename, TypedValue("type.googleapis.com/io.statefun.sdk.egress.KinesisEgressRecord", True, record))


class Context(ABC):
    """What a function sees of its address."""

    __slots__ = ()

    @property
    @abstractmethod
    def address(self) -> SdkAddress:
        """The address that is called."""

    @property
    @abstractmethod
    def storage(self) -> Any:
        """Its states, as attributes."""

    @property
    @abstractmethod
    def caller(self) -> SdkAddress | None:
        """The address that sent the message, None for a record of a topic."""

    @abstractmethod
    def send(self, message: Message) -> None:
        """Sends a message to a function."""

    @abstractmethod
    def send_after(self, duration: timedelta, message: Message, cancellation_token: str = "") -> None:
        """Sends a message after a time."""

    @abstractmethod
    def cancel_delayed_message(self, cancellation_token: str) -> None:
        """Cancels the delayed message with the token."""

    @abstractmethod
    def send_egress(self, message: EgressMessage) -> None:
        """Sends a message to an egress."""


class _Cell:
    """A state in a call."""

    __slots__ = ("changed", "type", "value")

    def __init__(self, kind: Type, stored: Stored | None) -> None:
        self.type = kind
        self.value = None if stored is None else TypedValue(stored[0].decode(), True, stored[1])
        self.changed = False

    def get(self) -> Any:
        value = self.value
        if value is None or not value.has_value:
            return None
        if value.typename != self.type.typename:
            raise TypeError(f"Type mismatch: type {value.typename} (remote), yet it is specified locally as {self.type.typename} ")
        return self.type.serializer().deserialize(value.value)


class _Storage:
    """The states of an address as attributes."""

    __slots__ = ("_cells", "_typename")

    def __init__(self, cells: dict[str, _Cell], typename: str) -> None:
        object.__setattr__(self, "_cells", cells)
        object.__setattr__(self, "_typename", typename)

    def _cell(self, name: str) -> _Cell:
        cells: dict[str, _Cell] = object.__getattribute__(self, "_cells")
        cell = cells.get(name)
        if cell is None:
            raise AttributeError(f"'{name}' is not a registered ValueSpec for the function '{self._typename}'")
        return cell

    def __getattr__(self, name: str) -> Any:
        return self._cell(name).get()

    def __setattr__(self, name: str, value: Any) -> None:
        cell = self._cell(name)
        if value is None:
            raise ValueError("provided value must not be None. To delete a value, please use del.")
        cell.value, cell.changed = _typed(cell.type, value), True

    def __delattr__(self, name: str) -> None:
        cell = self._cell(name)
        cell.value, cell.changed = None, True


def _split(typename: str) -> tuple[str, str]:
    if typename is None:
        raise ValueError("function type must be provided")
    namespace, slash, name = typename.rpartition("/")
    if not slash:
        raise ValueError("function type must be of the from namespace/name")
    if not namespace or not name:
        raise ValueError("the namespace and the name of a function type must not be empty")
    return namespace, name


def _target(message: Message) -> bytes:
    _split(message.target_typename)
    return address(function_head(message.target_typename), message.target_id)


class _CallContext(Context):
    """The context of a call."""

    __slots__ = ("_address", "_caller", "_cells", "_delayed", "_egress", "_messages", "_storage")

    def __init__(self, own: SdkAddress, cells: dict[str, _Cell]) -> None:
        self._address = own
        self._caller: bytes = b""
        self._cells = cells
        self._storage = _Storage(cells, own.typename)
        self._messages: list[Message] = []
        self._delayed: list[tuple[int, Message | None, str]] = []
        self._egress: list[EgressMessage] = []

    @property
    def address(self) -> SdkAddress:
        return self._address

    @property
    def storage(self) -> Any:
        return self._storage

    @property
    def caller(self) -> SdkAddress | None:
        return _sdk_address(self._caller) if self._caller else None

    def send(self, message: Message) -> None:
        self._messages.append(message)

    def send_after(self, duration: timedelta, message: Message, cancellation_token: str = "") -> None:
        self._delayed.append((int(duration.total_seconds() * 1000.0), message, cancellation_token))

    def cancel_delayed_message(self, cancellation_token: str) -> None:
        self._delayed.append((0, None, cancellation_token))

    def send_egress(self, message: EgressMessage) -> None:
        self._egress.append(message)

    def answer(self) -> bytes:
        """The answer of the call. It is empty if the function did nothing, as that of the official SDK."""
        changes = []
        for name, cell in self._cells.items():
            if cell.changed and cell.value is None:
                changes.append(field(b"\x0a", text(b"\x12", name)))
            elif cell.changed and cell.value is not None:
                changes.append(field(b"\x0a", b"\x08\x01" + text(b"\x12", name) + field(b"\x1a", cell.value._encoded())))
        messages = [
            field(b"\x12", field(b"\x0a", _target(message)) + field(b"\x12", message.typed_value._encoded())) for message in self._messages
        ]
        delayed = [field(b"\x1a", _delayed(*each)) for each in self._delayed]
        outputs = []
        for output in self._egress:
            _split(output.typename)
            outputs.append(field(b"\x22", function_head(output.typename) + field(b"\x1a", output.typed_value._encoded())))
        return answer(changes, messages, delayed, outputs) if changes or messages or delayed or outputs else b""


def _delayed(milliseconds: int, message: Message | None, token: str) -> bytes:
    if message is None:
        return b"\x50\x01" + text(b"\x5a", token)
    delay = b"\x08" + length(milliseconds & (1 << 64) - 1) if milliseconds else b""
    return delay + field(b"\x12", _target(message)) + field(b"\x1a", message.typed_value._encoded()) + text(b"\x5a", token or "")


def _sdk_address(data: bytes) -> SdkAddress | None:
    typename, id = read_address(data)
    if typename == "/" and not id:
        return None
    namespace, _, name = typename.rpartition("/")
    return SdkAddress(namespace, name, id, typename)


Function = Callable[[Context, Message], "Awaitable[None] | None"]


class _Registered:
    """A function with its states."""

    __slots__ = ("fun", "is_async", "missing", "specs", "typename")

    def __init__(self, typename: str, fun: Function, specs: list[ValueSpec]) -> None:
        self.typename = typename
        self.fun = fun
        self.is_async = inspect.iscoroutinefunction(fun)
        self.specs = specs
        modes = [(spec, 1 if spec.after_write else 2 if spec.after_call else 0) for spec in specs]
        self.missing = {spec.name.encode(): state_spec(spec.name, spec.type.typename, mode, spec.duration) for spec, mode in modes}
        if len(self.missing) < len(specs):
            raise ValueError("duplicate registered value name")


class StatefulFunctions:
    """The functions of a program."""

    __slots__ = ("_by_head", "_functions")

    def __init__(self) -> None:
        self._functions: dict[str, _Registered] = {}
        self._by_head: dict[bytes, _Registered] = {}

    def register(self, typename: str, fun: Function, specs: list[ValueSpec] | None = None) -> None:
        """Registers a function under a name."""
        if fun is None:
            raise ValueError("function instance must be provided")
        if not typename:
            raise ValueError("function typename must be provided")
        arguments = inspect.getfullargspec(fun).args
        if len(arguments) != 2:
            raise ValueError(f"The registered function {typename} does not expect a context and a message but rather {arguments}.")
        self._functions[typename] = self._by_head[function_head(typename)] = _Registered(typename, fun, list(specs or []))

    def bind(self, typename: str, specs: list[ValueSpec] | None = None) -> Callable[[Function], Function]:
        """Does the same as a decorator."""

        def wrapper(function: Function) -> Function:
            self.register(typename, function, specs)
            return function

        return wrapper

    def for_typename(self, typename: str) -> _Registered:
        """The function of a name."""
        return self._functions[typename]

    def names(self) -> list[str]:
        """The names of all functions."""
        return list(self._functions)

    def call(self, body: bytes) -> bytes | Coroutine[Any, Any, bytes]:
        """Answers a ToFunction with a FromFunction, for statefun_kafka.serve."""
        head, id, states, messages = read_call(body)
        function = self._by_head.get(head)
        if function is None:
            raise ValueError(f"Unable to find a function of type {read_address(head)[0]}")
        missing = [spec for name, spec in function.missing.items() if name not in states]
        if missing:
            return missing_states(missing)
        namespace, _, name = function.typename.rpartition("/")
        own = SdkAddress(namespace, name, id, function.typename)
        context = _CallContext(own, {spec.name: _Cell(spec.type, states[spec.name.encode()]) for spec in function.specs})
        return _run(function, context, messages) if function.is_async else _run_plain(function, context, messages)


class _Received(Message):
    """A message of a call. If it cannot be decoded and the function does not catch the error, the message is invalid."""

    __slots__ = ()

    def as_type(self, tpe: Type) -> Any:
        value = self.typed_value
        try:
            return tpe.serializer().deserialize(value.value) if value.has_value else None
        except Exception as error:
            too_short = isinstance(error, IndexError) and tpe in _KEYWORDS.values()
            if too_short or isinstance(error, (*REFUSALS, struct.error)) or type(error).__name__ == "DecodeError":  # of protobuf
                blame(error, tpe.typename)
            raise


def _receive(context: _CallContext, message: WireMessage) -> Message:
    context._caller, typename, value, headers, present = message
    return _Received(context.address.typename, context.address.id, TypedValue(typename.decode(), present, value, headers))


async def _run(function: _Registered, context: _CallContext, messages: list[WireMessage]) -> bytes:
    for message in messages:
        await function.fun(context, _receive(context, message))  # type: ignore[misc]
    return context.answer()


def _run_plain(function: _Registered, context: _CallContext, messages: list[WireMessage]) -> bytes:
    for message in messages:
        function.fun(context, _receive(context, message))
    return context.answer()


class RequestReplyHandler:
    """Answers the calls that a server takes."""

    __slots__ = ("functions",)

    def __init__(self, functions: StatefulFunctions) -> None:
        if not functions:
            raise ValueError("functions must be provided.")
        self.functions = functions

    def handle_sync(self, request_bytes: bytes | bytearray) -> bytes:
        """Answers a call, in a thread without an event loop."""
        return asyncio.run(self.handle_async(request_bytes))

    async def handle_async(self, request_bytes: bytes | bytearray) -> bytes:
        """Answers a call."""
        result = self.functions.call(bytes(request_bytes))
        return result if isinstance(result, bytes) else await result
