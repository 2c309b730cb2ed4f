"""The values without parts in the form of the module kept: numbers, texts, times, enums, and classes that are made from a text."""

from __future__ import annotations

import contextlib
import enum
import math
from collections import Counter, OrderedDict, defaultdict
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType
from typing import Any
from uuid import UUID

import msgspec

from .slots import SEQUENCES, Slot, is_record
from .write import Unfit

NATIVE = frozenset((NoneType, str, int, float, bool))
MAPS = (OrderedDict, Counter, defaultdict, dict)
_TEXTS = (bytes, bytearray, Decimal, UUID, datetime, date, time, timedelta)

STANDARD: dict[str, Any] = {cls.__name__: cls for cls in (*NATIVE, *_TEXTS, *SEQUENCES, *MAPS, msgspec.Raw, msgspec.UnsetType)}
"""The classes that any place can hold, whatever its annotation is."""


def write_leaf(value: Any) -> Any:
    """The JSON value from which make_leaf makes the value again."""
    cls: Any = type(value)
    if cls in NATIVE:
        return repr(value) if cls is float and not math.isfinite(value) else value
    if value is msgspec.UNSET:
        return None
    if cls is msgspec.Raw:
        return bytes(value).decode()
    with contextlib.suppress(Exception):  # of any class
        if cls in _TEXTS:
            return msgspec.to_builtins(value)
        if isinstance(value, enum.Enum):
            return value.value if type(value.value) in NATIVE else value.name
        secret = hasattr(value, "get_secret_value")
        written = value.get_secret_value() if secret else value.real if isinstance(value, int | float) else str(value)
        written = written.decode() if type(written) is bytes else written
        if type(written) in NATIVE and make_leaf(cls, written) == value:
            return written
    raise Unfit("", f"is a {cls.__name__}, which cannot be stored: use a dataclass, or a type that JSON has")


def make_leaf(cls: Any, written: Any) -> Any:
    """The value of a class that a JSON value stands for. It raises whatever the class raises."""
    if cls is msgspec.UnsetType:
        return msgspec.UNSET
    if cls in _TEXTS:
        return msgspec.convert(written, cls)
    if issubclass(cls, enum.Enum):
        named = cls.__members__.get(written)
        return named if named is not None and type(named.value) not in NATIVE else cls(written)
    return cls(written.encode() if cls.__name__ == "SecretBytes" else written)


def read_leaf(written: Any, slot: Slot) -> Any:
    """The value of a JSON value that names no class."""
    kind = type(written)
    if kind in slot.classes or written is None or (kind is int and float in slot.classes):
        return written
    for cls in slot.classes:
        if cls in _TEXTS or not (STANDARD.get(cls.__name__) is cls or is_record(cls)):
            with contextlib.suppress(Exception):
                return make_leaf(cls, written)
    raise mismatch(kind.__name__, slot)


def mismatch(what: str, slot: Slot) -> Unfit:
    """The error for a stored value that the annotation no longer allows."""
    return Unfit("", f"is a stored {what} that is no {' or '.join(each.__name__ for each in slot.classes)}: declare the type that it had")
