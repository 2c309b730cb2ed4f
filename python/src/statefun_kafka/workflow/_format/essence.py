"""The checksum by which a replay tells whether a step gets the same values, at any depth of its arguments.

Journals store it, so what it computes can never change. As in Go, neither the order of keys counts, nor a member that is zero: so a class
can get a new field while runs are under way. Nor does a text that may be a prompt, because waiting runs are to go on after its edit.
"""

import enum
from collections import deque
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Any
from uuid import UUID
from zlib import crc32

import msgspec

from ..._app.steps import Declaration
from ..._codec.classes import fields_of
from ..._codec.leaves import write_leaf
from ..._codec.write import Unfit

_LONGEST_TEXT = 200
_MANY_VALUES = 500
_SIMPLE = frozenset((str, int, bool, float, Decimal, UUID))
_sorted_json = msgspec.json.Encoder(order="deterministic").encode


def needs_value_checksum(name: str, values: Iterable[Any], written: bytes) -> bool:
    """Whether the entry of this name is to have one. Entry.argument_checksum is enough for numbers and texts.

    Each replay computes it again. So of the uses with very many values, only the first, second, fourth, eighth and so on have it,
    or a replay would take a time that grows with the square of a conversation.
    """
    if _SIMPLE.issuperset(map(type, values)):
        return False
    use = name.rpartition(" #")[2]
    return not use.isdecimal() or int(use).bit_count() == 1 or written.count(b",") < _MANY_VALUES


def value_checksum(step: Declaration, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> int:
    """It is never 0. The names of the parameters do not count."""
    if kwargs:
        rest = dict(kwargs)
        args += tuple(rest.pop(name) for name in step.signature.parameters if name in rest)
        args += (rest,) if rest else ()
    return crc32(_sorted_json([_essence(each, in_list=False) for each in args])) or 1


def _essence(value: Any, *, in_list: bool) -> Any:
    """What counts of a value, or None. In a list, as among the messages for a model, even a short text may be a prompt."""
    cls = value.__class__
    if cls is str:
        return value if 0 < len(value) <= _LONGEST_TEXT and not (in_list and " " in value) else None
    if cls is int or cls is bool or value is None:
        return value or None
    if cls is float:
        return (int(value) or None) if value.is_integer() else repr(value)
    if (members := _members(value)) is not None:
        return {key: found for key, each in members if (found := _essence(each, in_list=in_list)) is not None} or None
    if isinstance(value, list | tuple | set | frozenset | deque):
        items = [_essence(each, in_list=True) for each in value]
        # list(set(…)) is the usual way to drop repeats, and gives texts another order in each process.
        may_be_set = not isinstance(value, tuple) and all(each is None or type(each) is str for each in items)
        return (sorted(items, key=_sorted_json) if may_be_set or isinstance(value, set | frozenset) else items) or None
    return _essence_of_leaf(value, in_list=in_list)


def _members(value: Any) -> Iterable[tuple[str, Any]] | None:
    """The parts of a value that have names."""
    if isinstance(value, dict):
        return ((key if type(key) is str else _sorted_json(_essence(key, in_list=False)).decode(), each) for key, each in value.items())
    if (fields := fields_of(value.__class__)) is not None:
        extra = getattr(value, "__pydantic_extra__", None) or {}
        return [*((each.key, getattr(value, each.name, None)) for each in fields if each.compare), *extra.items()]
    names = getattr(value, "_fields", None) if isinstance(value, tuple) else None
    return None if names is None else zip(names, value, strict=True)


def _essence_of_leaf(value: Any, *, in_list: bool) -> Any:
    if isinstance(value, enum.Enum):
        return value.name
    try:
        written = write_leaf(value)
    except Unfit:  # It is an ordinary object of the program, or a number of numpy.
        written = value.item() if type(value).__module__ == "numpy" and value.ndim == 0 else getattr(value, "__dict__", None)
        return None if type(written) is type(value) else _essence(written, in_list=in_list)
    return _essence(written, in_list=in_list) if value else None
