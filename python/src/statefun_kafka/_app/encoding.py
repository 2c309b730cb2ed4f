"""Writes what a function sends: messages, records and tags. What the application itself will read has to arrive as it is."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any

import msgspec

from .._codec.classes import fields_of
from .._codec.invalid import InvalidMessage
from .._codec.read import Reader
from .._codec.round_trips import Check
from .._codec.write import Unfit, exact_json, to_json, with_class_names, with_sorted_sets
from .messages import Answer, Request, tag_reader
from .types import Value, as_message, json_type, message_types, unfilled_reader

if TYPE_CHECKING:
    from .app import App, Bound

_UNCHECKED = frozenset((str, int, float, bool, Value, Answer, Request))  # the bodies of the last two are JSON to everybody
_types_of = lru_cache(maxsize=4096)(message_types)
_reader = lru_cache(maxsize=4096)(Reader)
_tag_reader = lru_cache(maxsize=4096)(tag_reader)


def only_records(receiver: Bound) -> TypeError:
    """The sender fails, because at a batch function the message would stop a whole partition."""
    return TypeError(f"{receiver.name} takes only records, and no message: publish to its topic")


def encode_message(message: Any, app: App, receiver: Bound | None) -> bytes:
    """The message as a TypedValue without headers. Of a receiver in another program nothing is known but that it reads JSON."""
    if receiver is not None and receiver.batch:
        raise only_records(receiver)
    cls: Any = message.__class__  # for a state with unread fields, type would give a subclass
    try:
        if receiver is None or cls in _UNCHECKED:
            return app._encode(message)
        try:
            kind = _types_of(cls, app.namespace)[0]
        except TypeError:
            if (simple := as_message(message)) is message:
                raise
            return app._encode(simple)
        try:
            return kind.typed(_readable(message))
        except Unfit:
            return kind.typed(_readable_for(receiver, kind.name.encode(), message))
    except Unfit as fault:
        raise ValueError(f"the message {cls.__name__} cannot be sent: {fault.within(cls.__name__)}") from None


@lru_cache(maxsize=4096)
def _reading(cls: Any) -> tuple[Check, Callable[[bytes], Any]]:
    with suppress(TypeError, NameError):  # The other reader tries again at each use, and says why msgspec cannot read the class.
        return Check(cls), unfilled_reader(cls)
    return Check(cls), json_type(cls.__name__, cls).decode


def _readable(value: Any) -> bytes:
    """JSON from which msgspec makes the object again. If there is none, it raises Unfit."""
    cls: Any = type(value)
    check, decode = _reading(cls)
    try:
        data = to_json(value)
        if check.trusts_equal and decode(data) == value:  # the usual case, in as few steps as it can have
            return data
    except Exception:  # the steps below say what is wrong
        pass
    return check.readable(value, exact_json(value, sorts=False), decode)


def readable_json(value: Any) -> bytes:
    """JSON from which a Reader of its class makes the object again. If there is none, it raises Unfit."""
    try:
        return _readable(value)
    except Unfit:
        return _readable_tag(value, _reader(value.__class__).read)


def _readable_for(receiver: Bound, name: bytes, message: Any) -> bytes:
    """Asks the receiver's own decoder, which is slower and reads more, and which may be for another class of the same type name."""
    cls: Any = type(message)
    data = exact_json(message, sorts=False)
    if name not in receiver.takes:  # a workflow reads a reply with the class of its step
        return readable_json(message) if receiver.is_workflow else data

    def decode(data: bytes) -> Any:
        try:
            back = receiver.decode((b"a function", name, data, b"", True))
        except InvalidMessage as error:
            raise (error.__context__ or error) from None  # the decoder's own error has the path
        return back if type(back) is cls else message

    return _reading(cls)[0].readable(message, with_class_names(message, data), decode)


def json_for_registry(value: Any) -> bytes:
    """JSON for a record that the worker writes with a schema. Avro and Protobuf have inf and nan, which the worker takes as texts."""
    return with_sorted_sets(value, with_class_names(value, exact_json(value, numbers_as_texts=True, sorts=False)))


def _readable_tag(tag: Any, read: Callable[[bytes], Any]) -> bytes:
    """JSON from which read makes the object again. It has the names of classes only if they are needed."""
    cls: Any = type(tag)
    check, data = _reading(cls)[0], exact_json(tag, sorts=False)
    try:
        return check.readable(tag, data, read)
    except Unfit:
        return check.readable(tag, with_class_names(tag, data), read)


def readable_tag(tag: Any, path: str = ".tag") -> Any:
    """What to send, so that each object with fields in the tag is read as it is. If one cannot be, it raises Unfit.

    The type of anything else, such as a dict or a generic class, is known only when the tag is read.
    """
    cls: Any = tag.__class__
    if cls is dict:
        return {key: readable_tag(each, f"{path}[{key!r}]") for key, each in tag.items()}
    if cls is list or cls is tuple:
        return [readable_tag(each, f"{path}[{index}]") for index, each in enumerate(tag)]
    if fields_of(cls) is None or getattr(cls, "__parameters__", None):
        return tag
    try:
        read = _tag_reader(cls)
    except (TypeError, NameError):  # nothing reads the class, so the function reads the tag as another type
        return tag
    try:
        return msgspec.Raw(_readable_tag(tag, read))
    except Unfit as fault:
        raise Unfit(path + fault.path, fault.cause) from None
