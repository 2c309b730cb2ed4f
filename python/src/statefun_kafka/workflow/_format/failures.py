"""Turns an exception into the message that tells of it, and that message into an exception again."""

import inspect
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from ..._codec.kept import Keeper
from ..._codec.round_trips import SCALARS
from ..._codec.write import Unfit
from .._messages import Failed, Failure, step_cause, step_error
from .rules import Rules

_LONGEST_REASON = 10_000
_ATTRIBUTES_BYTES = 10_000
_DEEPEST = 8

_keeper = Keeper(Any)


class _Raised(msgspec.Struct, omit_defaults=True):
    """What Failure.raised holds. Journals store it."""

    classes: list[str]  # MODULE:NAME of the class, and of its bases below Failed
    attributes: dict[str, Any] = {}  # in their kept form, with args if that is more than the reason
    lost: list[str] = []  # the names of its further attributes
    cause: tuple[str, ...] = ()  # in place of all that, the classes of the exception that has ended a step's last attempt
    place: str = ""  # the file and line of that exception


def failure_of(error: BaseException) -> Failure:
    """What those who wait are told of an exception."""
    try:
        text = str(error)
    except Exception:  # It is a failure all the same, and its step must not run again.
        text = type(error).__name__
    failure = Failure(text[:_LONGEST_REASON].encode(errors="backslashreplace").decode())
    if classes := [_name_of(each) for each in type(error).__mro__ if issubclass(each, Failed) and each is not Failed]:
        raised, room = _Raised(list(dict.fromkeys(classes))), _ATTRIBUTES_BYTES
        has_args = _is_plain(error.args, _DEEPEST) and error.args != (text,)
        for name, value in (vars(error) | ({"args": error.args} if has_args else {})).items():
            with suppress(Unfit):
                if _is_plain(value, _DEEPEST) and (size := len(name) + len(data := _keeper.write(value))) <= room:
                    raised.attributes[name], room = msgspec.json.decode(data), room - size
        raised.lost = [name for name in (*vars(error), *_lost_in(type(error))) if name not in raised.attributes]
        failure.raised = msgspec.to_builtins(raised)
    elif cause := step_cause(error):
        failure.raised = {"classes": [], "cause": list(cause.classes), "place": cause.place}
    return failure


def without_values(failure: Failure) -> Failure:
    """What a typed web client is told: the class of the exception, but neither its attributes nor a place in the code."""
    with suppress(msgspec.ValidationError):
        raised = msgspec.convert(failure.raised, _Raised)
        lost = [*raised.lost, *(name for name in raised.attributes if name != "args")]
        return Failure(failure.reason, raised=msgspec.to_builtins(_Raised(raised.classes, lost=lost, cause=raised.cause)))
    return Failure(failure.reason)


def _name_of(cls: type) -> str:
    return f"{cls.__module__}:{cls.__qualname__}"


def _is_plain(value: Any, depth: int) -> bool:
    """Whether the very same value comes back without an annotation."""
    if type(value) in (list, tuple):
        return depth > 0 and all(_is_plain(each, depth - 1) for each in value)
    if type(value) is dict:
        return all(type(key) is str for key in value) and _is_plain(list(value.values()), depth)
    if type(value) is int:
        return value.bit_length() < 64
    return type(value) in SCALARS


def error_of(failure: Failure, rules: Rules) -> Failed:
    """What is raised in a run that has waited: the nearest class that this program has. No message makes it import a module."""
    if not failure.raised:
        return Failed(failure.reason)
    try:
        raised = msgspec.convert(failure.raised, _Raised)
        raised.attributes = {name: _keeper.read(msgspec.json.encode(each)) for name, each in raised.attributes.items()}
    except (msgspec.ValidationError, Unfit):  # a function of another program means something else by the field
        return Failed(failure.reason)
    if raised.cause:
        return step_error(failure.reason, raised.cause, raised.place)
    if not rules.typed_failures:
        return Failed(failure.reason)
    known = list(dict.fromkeys(_subclasses(Failed)))
    for name in raised.classes:
        # The name alone is enough, because a class can move, and the module of a file that is run is __main__.
        namesakes = [each for each in known if each.__name__ == name.replace(":", ".").rpartition(".")[2]]
        if classes := [each for each in namesakes if _name_of(each) == name] or namesakes:
            return _make(classes, failure.reason, raised)
    return Failed(failure.reason)


def error_for_client(failure: Failure, rules: Rules) -> Failed:
    """What a client raises. Process pools and task queues pickle it, for which Python would call __init__ with the text alone."""
    error = error_of(failure, rules)
    if not isinstance(error, _Copy) and inspect.isfunction(type(error).__init__):
        vars(error)["__reduce_ex__"] = partial(_reduce, error)
    return error


def _reduce(error: Failed, _protocol: object) -> tuple[Any, ...]:
    cls = type(error)
    classes = list(cls.__bases__[1:]) if isinstance(error, _Copy) else [cls]
    return _make, (classes, str(error), _Raised([], {"args": error.args}, _lost_in(cls))), vars(error)


def _lost_in(cls: type) -> list[str]:
    return [name for name, each in vars(cls).items() if isinstance(each, _Lost)]


def _subclasses(cls: type[Failed]) -> list[type[Failed]]:
    return [found for each in cls.__subclasses__() if not issubclass(each, _Copy) for found in (*_subclasses(each), each)]


class _Copy(Failed):
    """Stands in for the methods of a class that might need an attribute which has not come along."""

    __repr__ = BaseException.__repr__
    __reduce_ex__ = _reduce

    def __getattr__(self, name: str) -> Any:
        kept = f"attributes that are plain JSON, decimals, times or UUIDs, up to {_ATTRIBUTES_BYTES} bytes"
        rule = f"only {kept}, leave a step or a workflow, and clients get no attributes"
        raise AttributeError(f"this {type(self).__name__} has no attribute {name!r}: {rule}")


class _Lost:
    """Hides the default that a class has for an attribute which has not come along. Python then asks _Copy.__getattr__."""

    def __get__(self, error: object, cls: object = None) -> Any:
        raise AttributeError


def _make(classes: list[type[Failed]], reason: str, raised: _Raised) -> Failed:
    """No __init__ runs, because its parameters are unknown. If several classes have the name, the exception is of all of them."""
    cls: Any = classes[-1]
    args = raised.attributes.pop("args", (reason,))
    has_own_text = cls.__str__ not in (Failed.__str__, OSError.__str__) or cls.__repr__ is not Failed.__repr__
    if len(classes) > 1 or raised.lost or has_own_text or str(Failed(*args)) != reason:
        own: dict[str, Any] = {"__module__": cls.__module__, "__qualname__": cls.__qualname__, "__str__": lambda _: reason}
        own |= {name: _Lost() for name in raised.lost if not name.startswith("__")}
        with suppress(TypeError):  # the class takes no such subclass, and is raised as it is
            cls = type(cls.__name__, (_Copy, *classes), own)
    base = cls
    while base.__module__ != "builtins":
        base = base.__base__
    error: Failed = base.__new__(cls)
    BaseException.__init__(error, *args)
    vars(error).update(raised.attributes)
    return error
