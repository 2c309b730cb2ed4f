"""Gives a dataclass that msgspec has read the fields that its JSON has left out.

msgspec leaves such a field to the attribute of the class, and writes only the attributes of the object. So the object would be written
without the field, although an equal object that the program makes is written with it.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Any

from .classes import Unresolved, declared, fields_of, hints_of


def _defaults(cls: Any) -> dict[str, Any]:
    """The defaults that are attributes of the class."""
    if not isinstance(cls, type) or not dataclasses.is_dataclass(cls) or not cls.__dictoffset__:
        return {}
    fields = dataclasses.fields(cls)
    return {each.name: each.default for each in fields if each.init and inspect.getattr_static(cls, each.name, each) is each.default}


def _may_lack(annotation: Any) -> bool:
    return any(each is Unresolved or _defaults(each) for each in declared(annotation))


def filler(annotation: Any) -> Callable[[Any], Any] | None:
    """What gives each dataclass in a value all its fields, and returns the value. It is None if no value of the annotation needs that."""
    if not _may_lack(annotation):
        return None
    defaults = tuple(_defaults(annotation).items())
    if not defaults or _plan(annotation)[1]:
        return _fill

    def fill_flat(value: Any) -> Any:  # the usual case, in as few steps as it can have
        if type(value) is not annotation:
            return _fill(value)
        own = value.__dict__
        for name, default in defaults:
            if name not in own:
                own[name] = default
        return value

    return fill_flat


def filling(annotation: Any, read: Callable[[bytes], Any]) -> Callable[[bytes], Any]:
    """A reader that fills what read gives, if values of the annotation need that."""
    fill = filler(annotation)
    return read if fill is None else lambda data: fill(read(data))


def _fill(value: Any) -> Any:
    try:
        _fill_each((value,))
    except RecursionError:  # it contains itself, so it cannot be written anyway
        return value
    return value


def _fill_each(values: Iterable[Any]) -> None:
    cls: Any = None
    for value in values:
        if type(value) is not cls:
            cls = type(value)
            defaults, parts = _plan(cls)
        for name, default in defaults:
            if name not in value.__dict__:
                value.__dict__[name] = default
        if parts:
            _fill_each(parts(value))


@lru_cache(maxsize=4096)
def _plan(cls: Any) -> tuple[tuple[tuple[str, Any], ...], Callable[[Any], Iterable[Any]] | None]:
    """The defaults of a class, and what gives the parts of its objects that may lack some."""
    if issubclass(cls, list | tuple | set | frozenset | dict):
        return (), dict.values if issubclass(cls, dict) else iter
    hints = hints_of(cls)
    holders = [each.name for each in fields_of(cls) or () if _may_lack(hints.get(each.name, Unresolved))]
    return tuple(_defaults(cls).items()), (lambda value: [getattr(value, name, None) for name in holders]) if holders else None
