"""Makes sure that a value comes back as it is: it reads what was written, and compares."""

from __future__ import annotations

import contextlib
import enum
from collections import deque
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin
from uuid import UUID

from .classes import Unresolved, compares_all_fields, declared, fields_of, has_hooks, is_model
from .invalid import explain, short
from .write import WRITE_ERRORS, Unfit, refuse_lost_numbers, to_json, to_round_trip_json, with_keys_for_reading

SCALARS = (NoneType, str, int, float, bool, bytes, bytearray, Decimal, UUID, datetime, date, time, timedelta)
_CONTAINERS = (list, dict, set, frozenset, tuple, Union, UnionType, Literal)


class Check:
    """Checks the values of one annotation."""

    __slots__ = ("plain", "trusts_equal")

    def __init__(self, annotation: Any) -> None:
        within = list(declared(annotation))
        classes = [each for each in within if isinstance(each, type) and fields_of(each) is not None]
        # The operator == is many times as fast as a walk through two values, but a class may leave fields out of it.
        self.trusts_equal = Unresolved not in within and all(map(compares_all_fields, classes))
        self.plain = all(map(_is_plain, within))
        """Whether two values of the annotation that have the same JSON are equal, but for inf and nan."""

    def difference(self, value: Any, back: Any) -> Unfit | None:
        """Where a value differs from what has come back, if it does."""
        try:
            if self.trusts_equal and value == back:
                return None
        except Exception:  # the walk finds out
            pass
        try:
            return difference(value, back)
        except RecursionError:
            return Unfit("", "is nested too deeply")

    def readable(self, value: Any, data: bytes, decode: Callable[[bytes], Any]) -> bytes:
        """Bytes from which decode makes the value again: data, or else other JSON. If there are none, it raises Unfit."""
        fault = self._fault(value, data, decode)
        if fault is None:
            return data
        refuse_lost_numbers(value, data)
        other = with_keys_for_reading(value, data) if data.startswith((b"{", b"[")) else data
        if other != data and (fault := self._fault(value, other, decode)) is None:
            return other
        with contextlib.suppress(*WRITE_ERRORS):
            if (last := to_round_trip_json(value)) != to_json(value):
                last = with_keys_for_reading(value, last)
                if self._fault(value, last, decode) is None:
                    return last
        raise fault

    def _fault(self, value: Any, data: bytes, decode: Callable[[bytes], Any]) -> Unfit | None:
        try:
            back = decode(data)
        except Exception as error:  # also of the program's validators. An InvalidMessage must not get out: the message at hand is sound.
            path, cause = explain(error)
            return Unfit(path, f"could not be read again: {short(cause)}")
        return self.difference(value, back)


def _is_plain(annotation: Any) -> bool:
    if get_origin(annotation) is not None:
        return get_origin(annotation) in _CONTAINERS and bool(get_args(annotation))
    if not isinstance(annotation, type) or is_model(annotation):
        return False
    if fields_of(annotation) is None:
        return annotation in SCALARS or issubclass(annotation, enum.Enum)
    return not has_hooks(annotation) and not annotation.__subclasses__()


def difference(value: Any, back: Any) -> Unfit | None:
    """The first place at which two values differ. Objects are compared field by field, whatever their own == does."""
    if value is back:
        return None
    pairs = _pairs(value, back)
    if pairs is None:
        return None if _is_same(value, back) else Unfit("", _change(value, back))
    for form, step, each, other in pairs:
        if found := difference(each, other):
            return Unfit(form.format(step) + found.path, found.cause)
    return None


_ABSENT = object()
_KINDS = (dict, list, tuple, deque, (set, frozenset))  # objects of two kinds are never equal


def _pairs(value: Any, back: Any) -> list[tuple[str, Any, Any, Any]] | None:
    """The parts of two values side by side, each with the form and the content of its step. None: the parts do not match up."""
    cls: Any = type(value)
    if cls in SCALARS:
        return None
    if (fields := fields_of(cls)) is not None:
        if unbound(cls) is not unbound(type(back)):
            return None
        names = [each.name for each in fields if each.init or each.compare]
        pairs = [(".{}", name, getattr(value, name, _ABSENT), getattr(back, name, _ABSENT)) for name in names]
        ours, theirs = hidden(value), hidden(back)
        return pairs + [(".{}", name, ours.get(name, _ABSENT), theirs.get(name, _ABSENT)) for name in ours | theirs]
    if not any(isinstance(value, each) and isinstance(back, each) for each in _KINDS) or len(value) != len(back):
        return None
    if isinstance(value, dict):
        if value.keys() == back.keys():
            return [("[{!r}]", key, each, back[key]) for key, each in value.items()]
        keys = [("[{!r}], as a key,", key, key, other) for key, other in zip(value, back, strict=True)]
        return keys + [("[{!r}]", key, each, other) for (key, each), other in zip(value.items(), back.values(), strict=True)]
    if isinstance(value, set | frozenset):
        if value == back:
            return []
        value, back = sorted(value, key=_order), sorted(back, key=_order)
    return [("[{}]", index, each, other) for index, (each, other) in enumerate(zip(value, back, strict=True))]


def _order(member: Any) -> bytes:
    try:
        return to_json(member)
    except (TypeError, ValueError):  # only pydantic knows its class
        return repr(member).encode()


def hidden(value: Any) -> dict[str, Any]:
    """What a pydantic model has besides its fields: private attributes and extra ones."""
    return (getattr(value, "__pydantic_private__", None) or {}) | (getattr(value, "__pydantic_extra__", None) or {})


def unbound(cls: Any) -> Any:
    """The class without its parameters: to pydantic, Box and Box[int] are two classes whose objects can be equal."""
    return getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or cls


def _is_same(value: Any, back: Any) -> bool:
    """Whether two values without parts to compare are equal, or the same although == denies it."""
    if fields_of(type(value)) is not None:  # type: ignore[arg-type]
        return False
    try:
        if value == back:
            return True
    except Exception:  # such as of Decimal("sNaN")
        return type(value) is type(back)
    if type(value) is not type(back):
        return False
    if isinstance(value, datetime):  # in the hour that a zone has twice or never, a time equals no time of another zone
        return bool(value.isoformat() == back.isoformat())
    if isinstance(value, float | Decimal):
        return bool(value != value and back != back)
    cls: Any = type(value)
    return cls.__eq__ is object.__eq__ and not isinstance(value, enum.Enum)  # such as a lock, of which no two are equal


def _change(value: Any, back: Any) -> str:
    """Says what would happen to a value. It does not show the value, which may be a secret."""
    if back is _ABSENT or value is _ABSENT:
        return "would be lost: make it a field" if back is _ABSENT else "is not set, and would come back with a value"
    if type(value) is not type(back):
        ours, theirs = ("None" if each is None else type(each).__name__ for each in (value, back))
        return f"would change from {ours} to {theirs}: give it a value of its declared type, or declare the type that it has"
    return "would come back with another value: see whether its class hides, leaves out or changes it when it is written or read"
