"""What the codecs know of numpy, pandas and ORMs, and of the subclasses of scalars that libraries return."""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import importlib
from collections.abc import Collection
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType
from typing import Any, get_origin
from uuid import UUID

from .classes import declared

_NUMBERS = (int, float, Decimal)
_MISSING_VALUES = ("pandas.NAType", "pandas.NaTType")
_BASES_IN_PANDAS = {"Timestamp": (datetime, date), "Timedelta": (timedelta,)}
_OF_ORM = "use a dataclass, or the primary key"
_NEVER_STORED = {
    "django.Model": _OF_ORM,
    "django.QuerySet": "use a list of dataclasses",
    "sqlalchemy.Row": "use a dataclass",
    "asyncpg.Record": "use a dataclass",
    "pandas.DataFrame": 'use to_dict("records"), or store it elsewhere',
    "pandas.Series": "use tolist()",
    "numpy.ndarray": "use tolist()",
}


class Inexact(ValueError):
    """No standard type holds a scalar. The text continues a sentence that begins with the scalar's place."""


def name_of(cls: type) -> str:
    """PACKAGE.NAME, which stays the same when a library moves the class."""
    return f"{cls.__module__.partition('.')[0]}.{cls.__name__}"


def as_declared(value: Any, classes: Collection[type]) -> Any:
    """A library's scalar as an equal value of a standard type, if possible of a declared one. Other values stay as they are."""
    cls = type(value)
    of_numpy = any(name_of(each) == "numpy.generic" for each in cls.__mro__)
    if name_of(cls) in _MISSING_VALUES or (of_numpy and value.dtype.kind in "mM" and value != value):
        if NoneType not in classes:
            raise Inexact(f"is {value}, a missing value: declare its type with | None")
        return None
    if not of_numpy:
        # Code that declares the subclass may need its methods.
        is_declared = any(each in classes and each.__module__ not in ("builtins", "datetime", "decimal", "uuid") for each in cls.__mro__)
        return value if is_declared else as_base(value)
    plain = _of_numpy(value, classes)
    if type(plain) in _NUMBERS and type(plain) not in classes:
        for number in (each for each in _NUMBERS if each in classes):
            with contextlib.suppress(ValueError, OverflowError):  # over nan and inf
                if number(plain) == plain:
                    return number(plain)
    return plain


def _of_numpy(value: Any, classes: Collection[type]) -> Any:
    kind = value.dtype.kind
    if kind in "biuS":
        return bytes(value) if kind == "S" else value.item()
    if kind == "f":
        if value == value and float(value) != value:
            raise _inexact(value, float)
        return float(value)
    if kind not in "mM":
        return value
    plain = value.item()  # an int if the unit is too fine or has no fixed length, or if the value is out of range
    if value.dtype.name.endswith(("ns]", "ps]", "fs]", "as]")) and (coarse := value.astype(f"{kind}8[us]")) == value:
        plain = coarse.item()
    if not isinstance(plain, date | timedelta):
        raise _inexact(value, datetime if kind == "M" else timedelta)
    if type(plain) is date and date not in classes and datetime in classes:
        return datetime.combine(plain, time())
    if type(plain) is datetime and datetime not in classes and date in classes and plain.time() == time():
        return plain.date()
    return plain


def as_base(value: Any) -> Any:
    """An object of a subclass of a standard scalar as an equal one of that scalar. Other values stay as they are."""
    plain: Any
    match value:
        case enum.Enum():
            return value
        case datetime():
            plain = datetime.combine(datetime.date(value), datetime.timetz(value))
        case date():
            plain = date(value.year, value.month, value.day)
        case time():
            plain = time(value.hour, value.minute, value.second, value.microsecond, value.tzinfo, fold=value.fold)
        case timedelta():
            plain = timedelta.__pos__(value)
        case Decimal():
            return Decimal(value)
        case UUID():
            return UUID(int=value.int)
        case bytes():
            return bytes(memoryview(value))
        case bytearray():
            return bytearray(value)
        case _:
            return value
    offset = plain.utcoffset() if isinstance(plain, datetime | time) else None
    if value != plain or (offset and offset % timedelta(minutes=1)):  # JSON has the offset in whole minutes.
        raise _inexact(value, type(plain))
    return plain


def as_simple(value: str | int | float) -> str | int | float:
    """An object of a subclass as one of its base type. It asks no method of the subclass, whose
    __str__ may give a name in place of the value."""
    if isinstance(value, str):
        return str.__str__(value)
    return int.__int__(value) if isinstance(value, int) else float.__float__(value)


def _inexact(value: Any, cls: type) -> Inexact:
    return Inexact(f"is a {name_of(type(value))} that no {cls.__name__} holds exactly: round or convert it yourself")


def pandas_class(name: str, classes: Collection[type]) -> type | None:
    """The times of pandas are stored by name. A step may have imported pandas in another process than the one that reads its result."""
    if any(each in classes for each in _BASES_IN_PANDAS.get(name, ())):
        with contextlib.suppress(ImportError):
            found: type = getattr(importlib.import_module("pandas"), name)
            return found
    return None


def is_mapped(cls: type) -> bool:
    """Whether SQLAlchemy maps the class to a table."""
    return hasattr(cls, "_sa_class_manager")


def new_mapped(cls: Any) -> Any:
    """An empty object of a mapped class, in no session. Its attributes work only with the state that SQLAlchemy adds."""
    cls.__mapper__.registry.configure(cascade=True)
    return cls.__mapper__.class_manager.new_instance()


def never_stored(annotation: Any) -> str | None:
    """Names a class within the annotation whose objects cannot be stored, and says what to use."""
    for each in declared(annotation):
        if isinstance(cls := get_origin(each) or each, type):
            remedy = next(filter(None, (_NEVER_STORED.get(name_of(base)) for base in cls.__mro__)), None)
            if remedy or (is_mapped(cls) and not dataclasses.is_dataclass(cls)):
                return f"a {cls.__name__} cannot be stored: {remedy or _OF_ORM}"
    return None
