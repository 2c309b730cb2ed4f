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


def may_lack_defaults(annotation: Any) -> bool:
    """Whether fill can have anything to do for a value of the annotation."""
    return any(each is Unresolved or _defaults(each) for each in declared(annotation))


def filling(annotation: Any, read: Callable[[bytes], Any]) -> Callable[[bytes], Any]:
    """A reader that fills what read gives, if values of the annotation need that."""
    return (lambda data: fill(read(data))) if may_lack_defaults(annotation) else read


def fill(value: Any) -> Any:
    """The value itself, after each dataclass in it has got all its fields."""
    try:
        _filler(value.__class__)(value)
    except RecursionError:  # it contains itself, so it cannot be written anyway
        return value
    return value


def _fill_each(values: Iterable[Any]) -> None:
    cls: Any = None
    for each in values:
        if type(each) is not cls:
            cls = type(each)
            fill_one = _filler(cls)
        fill_one(each)


@lru_cache(maxsize=4096)
def _filler(cls: Any) -> Callable[[Any], None]:
    if issubclass(cls, list | tuple | set | frozenset):
        return _fill_each
    if issubclass(cls, dict):
        return lambda entries: _fill_each(entries.values())
    defaults, hints = _defaults(cls), hints_of(cls)
    names = tuple(defaults)
    holders = [each.name for each in fields_of(cls) or () if may_lack_defaults(hints.get(each.name, Unresolved))]

    def fill_one(value: Any) -> None:
        if names:
            own = value.__dict__
            for name in names:
                if name not in own:
                    own[name] = defaults[name]
        for name in holders:
            part: Any = getattr(value, name, None)
            _filler(part.__class__)(part)

    return fill_one
