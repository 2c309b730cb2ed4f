"""Tells in one quick pass that stored JSON has exactly the keys of its dataclasses, as it has unless a class has changed.

Such a value has no stray key and lacks no default. To find either in the value itself takes several times as long.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin

import msgspec

from .classes import declared, fields_of, hints_of
from .round_trips import Check


def key_guard(annotation: Any) -> Callable[[bytes], Any] | None:
    """What raises msgspec.DecodeError at other keys. Only plain dataclasses, also within collections, have such a guard."""
    try:
        return msgspec.json.Decoder(_guard(annotation, ())).decode if Check(annotation).plain else None
    except TypeError:
        return None


def _guard(annotation: Any, outer: tuple[Any, ...]) -> Any:
    if not any(isinstance(each, type) and fields_of(each) is not None for each in declared(annotation)):
        return msgspec.Raw
    origin, args = get_origin(annotation), get_args(annotation)
    if origin in (list, set, frozenset) or (origin is tuple and args[-1] is Ellipsis):
        return list[_guard(args[0], outer)]  # type: ignore[misc]
    if origin is dict:
        return dict[str, _guard(args[1], outer)]  # type: ignore[misc]
    if origin in (Union, UnionType) and args[1:] == (NoneType,):
        return _guard(args[0], outer) | None
    if origin is None and dataclasses.is_dataclass(annotation) and annotation not in outer:
        fields = [(name, _guard(each, (*outer, annotation))) for name, each in hints_of(annotation).items()]
        return msgspec.defstruct("Guard", fields, forbid_unknown_fields=True, gc=False)
    raise TypeError(f"{annotation} has no guard")
