"""Turns an exception into the message that tells of it, and that message into an exception again."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Any

import msgspec

from .._codec.write import to_json
from ._messages import Failed, Failure

_LONGEST_REASON = 10_000
_ATTRIBUTES_BYTES = 10_000
_DEEPEST = 8


class _Raised(msgspec.Struct, omit_defaults=True):
    """What Failure.raised holds. Journals store it."""

    classes: list[str]  # MODULE:NAME of the class, and of its bases below Failed
    attributes: dict[str, Any] = {}
    partial: bool = False  # the exception had further attributes


def failure_of(error: BaseException) -> Failure:
    """What those who wait are told of an exception."""
    failure = Failure(str(error)[:_LONGEST_REASON].encode(errors="backslashreplace").decode())
    if classes := [_name_of(each) for each in type(error).__mro__ if issubclass(each, Failed) and each is not Failed]:
        raised, room = _Raised(list(dict.fromkeys(classes))), _ATTRIBUTES_BYTES
        for name, value in vars(error).items():
            with suppress(UnicodeError):
                if _is_plain(value, _DEEPEST) and (size := len(to_json({name: value}))) <= room:
                    raised.attributes[name], room = value, room - size
        raised.partial = len(raised.attributes) < len(vars(error))
        failure.raised = msgspec.to_builtins(raised)
    return failure


def _name_of(cls: type) -> str:
    return f"{cls.__module__}:{cls.__qualname__}"


def _is_plain(value: Any, depth: int) -> bool:
    """Whether JSON gives the very same value back."""
    if type(value) is list:
        return depth > 0 and all(_is_plain(each, depth - 1) for each in value)
    if type(value) is dict:
        return all(type(key) is str for key in value) and _is_plain(list(value.values()), depth)
    if type(value) is int:
        return value.bit_length() < 64
    return value is None or type(value) in (str, bool) or (type(value) is float and math.isfinite(value))


def error_of(failure: Failure, rules: int) -> Failed:
    """What is raised in a run that has waited: the nearest class that this program has. No message makes it import a module."""
    if rules == 1 or not failure.raised:
        return Failed(failure.reason)
    try:
        raised = msgspec.convert(failure.raised, _Raised)
    except msgspec.ValidationError:  # a function of another program means something else by the field
        return Failed(failure.reason)
    known = list(dict.fromkeys(_subclasses(Failed)))
    for name in raised.classes:
        # The name alone is enough, because a class can move, and the module of a file that is run is __main__.
        namesakes = [each for each in known if each.__name__ == name.replace(":", ".").rpartition(".")[2]]
        if classes := [each for each in namesakes if _name_of(each) == name] or namesakes:
            return _make(classes, failure.reason, raised)
    return Failed(failure.reason)


def _subclasses(cls: type[Failed]) -> list[type[Failed]]:
    return [found for each in cls.__subclasses__() if not issubclass(each, _Copy) for found in (*_subclasses(each), each)]


class _Copy(Failed):
    """Stands in for the methods of a class that might need an attribute which has not come along."""

    __str__ = BaseException.__str__
    __repr__ = BaseException.__repr__

    def __getattr__(self, name: str) -> Any:
        advice = f"only attributes that are plain JSON, up to {_ATTRIBUTES_BYTES} bytes, leave a step or a workflow"
        raise AttributeError(f"this {type(self).__name__} has no attribute {name!r}: {advice}")


def _make(classes: list[type[Failed]], reason: str, raised: _Raised) -> Failed:
    """No __init__ runs, because its parameters are unknown. If several classes have the name, the exception is of all of them."""
    cls: Any = classes[-1]
    if len(classes) > 1 or raised.partial or cls.__str__ not in (Failed.__str__, OSError.__str__) or cls.__repr__ is not Failed.__repr__:
        with suppress(TypeError):  # the class takes no such subclass, and is raised as it is
            cls = type(cls.__name__, (_Copy, *classes), {"__module__": cls.__module__, "__qualname__": cls.__qualname__})
    base = cls
    while base.__module__ != "builtins":
        base = base.__base__
    error: Failed = base.__new__(cls)
    BaseException.__init__(error, reason)
    vars(error).update(raised.attributes)
    return error
