"""Writes the arguments and the result of a step by their annotations, so that they come back equal."""

from __future__ import annotations

import collections.abc as abc
from collections.abc import Callable
from types import NoneType, UnionType
from typing import Any, Literal, NotRequired, Required, Union, get_args, get_origin, get_type_hints

import msgspec

from .._codec.read import Reader
from .._codec.round_trips import Check
from .._codec.write import Unfit, exact_json, with_class_names
from .types import json_reader

_HEAD = b'{"value":'
_SCALARS = (Any, object, NoneType, str, int, float, bool, list, dict)
_CONTAINERS = (list, dict, abc.Iterable, abc.Sequence, abc.Mapping, Union, UnionType, Required, NotRequired)


class ValueCodec:
    """The JSON of one annotation. The codec works on classes, so each value is the one field of a struct."""

    def __init__(self, annotation: Any) -> None:
        """A TypeError says that JSON cannot be read into the annotation."""
        typed_dicts: set[Any] = set()
        if _is_json(annotation, typed_dicts) and typed_dicts:
            # Client libraries describe their JSON by unions of TypedDicts, which no decoder can tell apart. The values need no conversion.
            annotation = Any
        self._holder: Any = msgspec.defstruct("Holder", [("value", annotation)])
        self._check = Check(self._holder)
        self._decode: Callable[[bytes], Any]
        try:
            self._decode = json_reader(self._holder)
        except TypeError:  # such as for a union of dataclasses
            self._decode = Reader(self._holder).read

    def write(self, value: Any) -> bytes:
        """JSON from which read makes the value again. If there is none, it raises Unfit."""
        held = self._holder(value)
        try:
            data = self._check.readable(held, with_class_names(held, exact_json(held)), self._decode)
        except Unfit as fault:
            raise Unfit(fault.path.removeprefix(".value"), fault.cause) from None
        return data[len(_HEAD) : -1]

    def read(self, data: bytes | msgspec.Raw) -> Any:
        """The value of JSON that write has made."""
        return self._decode(b"%b%b}" % (_HEAD, data)).value


def _is_json(annotation: Any, typed_dicts: set[Any]) -> bool:
    """Whether the annotation has only the types of JSON. It collects the TypedDicts that it meets."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Literal:
        return all(type(each) in _SCALARS for each in arguments)
    if origin in (dict, abc.Mapping) and arguments[:1] != (str,):
        return False
    if origin is not None:
        return origin in _CONTAINERS and all(_is_json(each, typed_dicts) for each in arguments)
    if not hasattr(annotation, "__required_keys__"):  # is_typeddict does not know those of typing_extensions
        return annotation in _SCALARS
    if annotation in typed_dicts:
        return True
    typed_dicts.add(annotation)
    return all(_is_json(each, typed_dicts) for each in get_type_hints(annotation).values())
