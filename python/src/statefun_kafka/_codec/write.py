"""Writes values as JSON, and says where in a value something is that JSON cannot hold."""

from __future__ import annotations

import json
import math
import re
from collections import deque
from collections.abc import Callable, Iterable, Set
from datetime import date, timedelta
from decimal import Decimal
from functools import lru_cache, partial
from itertools import combinations
from types import UnionType
from typing import Any, Union, get_args, get_origin

import msgspec

from .classes import MAP_IS_NO_VALUE, MapBase, declared, fields_of, hints_of, is_model
from .defaults import filler
from .invalid import short
from .libraries import Inexact, as_base, as_simple
from .sets import rank


class Unfit(ValueError):
    """A part of a value cannot be written, or would not come back as it is."""

    def __init__(self, path: str, cause: str) -> None:
        """The path is like .lines[0].cents, and the cause continues the sentence that the path begins."""
        super().__init__(path, cause)
        self.path, self.cause = path, cause

    def __str__(self) -> str:
        return self.within("value")

    def within(self, name: str) -> str:
        """The sentence for a value of that name."""
        return f"{short(name + self.path)} {self.cause}"


class UnknownField(Unfit):
    """A value has a field or a key that its class lacks."""


def _unknown_to_json(value: Any, **options: bool) -> msgspec.Raw | str:
    """Writes what msgspec does not know: pydantic models, and a bool as the key of a dict."""
    if type(value) is bool:
        return "true" if value else "false"
    if not hasattr(value, "model_dump_json"):
        raise TypeError(f"JSON has no {'None as a key' if value is None else type(value).__name__}")
    return msgspec.Raw(value.model_dump_json(by_alias=True, **options).encode())


to_json = msgspec.json.Encoder(enc_hook=_unknown_to_json).encode
"""JSON of a dataclass, a msgspec struct, a pydantic model, or anything that msgspec knows. It has null in place of inf and nan."""

to_round_trip_json = msgspec.json.Encoder(enc_hook=partial(_unknown_to_json, round_trip=True)).encode
"""The same with the value of a pydantic.Json field as the text that the field reads."""


def _with_subclasses_of(*bases: type) -> Callable[[Any], bytes]:
    """Like to_json, but it writes the subclasses of these scalars as their base types.

    to_json itself must go on refusing them: journals then take another form, which keeps its bytes.
    """

    def hook(value: Any) -> Any:
        if type(value) is bool or not isinstance(value, bases) or hasattr(value, "model_dump_json"):
            return _unknown_to_json(value)
        try:
            return as_simple(value) if isinstance(value, str | int | float) else as_base(value)
        except Inexact as inexact:
            raise ValueError(f"it {inexact}") from None

    return msgspec.json.Encoder(enc_hook=hook).encode


_OF_STEPS = (date, timedelta, Decimal)  # A step's result keeps these, as the Timestamp of pandas.
_SIMPLE = (str, int, float)

to_state_json = _with_subclasses_of(*_SIMPLE)
_to_json_with_subclasses = _with_subclasses_of(*_OF_STEPS, *_SIMPLE)
_to_json_of_steps = _with_subclasses_of(*_OF_STEPS)

WRITE_ERRORS = (TypeError, ValueError, OverflowError, RecursionError)
"""What encoders raise over a value."""


def exact_json(value: Any, *, numbers_as_texts: bool = False, sorts: bool = True) -> bytes:
    """JSON of a value, the same for equal objects. It refuses inf and nan, or writes them as "Infinity" and "NaN".

    JSON that is still to be amended must have the members of a set in the set's own order, so it needs sorts=False.
    """
    fill, has_sets = _needs(value.__class__)
    try:
        data = _to_json_with_subclasses(fill(value) if fill else value)
    except WRITE_ERRORS as error:
        raise unwritable(value, error) from error
    if data.find(b"null") >= 0 and _may_have_lost_numbers(value, data):
        amended = _amended(value, data, _lost_number_as_text if numbers_as_texts else _refuse_lost_number)
        data = amended if numbers_as_texts else data
    return with_sorted_sets(value, data) if has_sets and sorts else data


@lru_cache(maxsize=4096)
def _needs(cls: Any) -> tuple[Callable[[Any], Any] | None, bool]:
    """What fills in the defaults of a class, and whether the class declares sets. Other classes pay for neither."""
    within = (get_origin(each) or each for each in declared(cls))
    return filler(cls), any(isinstance(each, type) and issubclass(each, Set) for each in within)


def with_sorted_sets(value: Any, data: bytes) -> bytes:
    """The JSON of a value with the members of its sets in sorted order, if its class declares sets."""

    def amend(each: Any, written: Any) -> Any:
        if not isinstance(each, set | frozenset) or not isinstance(written, list):
            return written
        return sorted(written, key=lambda member: rank(member if type(member) in (str, int) else json.loads(to_json(member))))

    return _amended(value, data, amend) if _needs(value.__class__)[1] else data


def parts(value: Any) -> list[tuple[str, Any]]:
    """What a value consists of, each part with its step of a path."""
    if isinstance(value, dict):
        return [(f"[{key!r}]", each) for key, each in value.items()]
    if isinstance(value, list | tuple | set | frozenset | deque):
        return [(f"[{index}]", each) for index, each in enumerate(value)]
    return [(f".{each.name}", getattr(value, each.name, None)) for each in fields_of(type(value)) or ()]  # type: ignore[arg-type]


def unwritable(value: Any, error: Exception) -> Unfit:
    """Finds the part of a value over which the encoder has failed."""
    if isinstance(error, RecursionError):
        return Unfit("", "is nested too deeply, or contains itself")
    path = ""
    for _ in range(_DEEPEST):
        found = next(((step, each) for step, each in parts(value) if each is not msgspec.UNSET and not _is_writable(each)), None)
        if found is None:
            break
        path, value = path + found[0], found[1]
    return Unfit(path, f"cannot be written: {MAP_IS_NO_VALUE if isinstance(value, MapBase) else short(str(error))}")


# How many steps a path has at most. Each step encodes again, and a value may contain itself.
_DEEPEST = 16


def _is_writable(value: Any) -> bool:
    try:
        _to_json_with_subclasses(value)
    except WRITE_ERRORS:
        return False
    return True


def needs_base_types(value: Any) -> bool:
    """Whether the value has no JSON, unless subclasses of str, int and float lose their class."""
    try:
        _to_json_of_steps(value)
    except WRITE_ERRORS:
        return True
    return False


Amend = Callable[[Any, Any], Any]
"""Gets a part of a value and what JSON has at its place, and returns what JSON is to have there."""


def _amended(value: Any, data: bytes, amend: Amend) -> bytes:
    """The JSON of a value, after amend has seen each part of it."""
    return to_json(_amend(value, json.loads(data, parse_float=msgspec.Raw, parse_constant=msgspec.Raw), amend))


def _amend(value: Any, written: Any, amend: Amend) -> Any:
    while getattr(type(value), "__pydantic_root_model__", False):
        value = value.root
    for (step, part), place in _places(value, written):
        try:
            written[place] = _amend(part, written[place], amend)
        except Unfit as fault:
            raise Unfit(step + fault.path, fault.cause) from None
    return amend(value, written)


def _places(value: Any, written: Any) -> Iterable[tuple[tuple[str, Any], Any]]:
    """The parts of a value, each with its index or key in JSON."""
    if isinstance(written, list):
        return zip(parts(value), range(_has_tag(type(value)), len(written)), strict=False)
    if not isinstance(written, dict):
        return ()
    if isinstance(value, dict):
        # dict.items has the order of the encoder, also for an OrderedDict.
        return zip(((f"[{key!r}]", each) for key, each in dict.items(value)), list(written), strict=False)
    return [((f".{name}", getattr(value, name)), key) for name, key in _keys(value) if key in written]


def _keys(value: Any) -> list[tuple[str, str]]:
    """The attributes of an object that may be written, each with its key."""
    cls: Any = type(value)
    keys = [(each.name, each.key) for each in fields_of(cls) or ()]
    if is_model(cls):
        keys += _computed(cls).items()
        keys += [(name, name) for name in value.model_extra or ()]
    return keys


def _computed(model: Any) -> dict[str, str]:
    """The keys of the computed fields. In early versions of pydantic 2, only an object has model_computed_fields."""
    found = model.model_computed_fields
    if isinstance(found, property):
        found = {name: each.info for name, each in model.__pydantic_decorators__.computed_fields.items()}
    return {name: each.alias or name for name, each in found.items()}


def _model_to_builtins(value: Any) -> Any:
    if hasattr(value, "model_dump"):
        return value.model_dump(warnings=False)
    if isinstance(value, float):
        return as_simple(value)
    return list(value) if isinstance(value, deque) else None


# A walk through a value in Python takes many times as long as writing it. MessagePack keeps the bits of a float, and so rules out quickly
# that there is an inf or a nan: they are the floats (0xcb) whose exponent has all its bits set.
_to_msgpack = msgspec.msgpack.Encoder(enc_hook=_model_to_builtins).encode
_NOT_FINITE = re.compile(rb"\xcb[\x7f\xff][\xf0-\xff]").search


def _may_have_lost_numbers(value: Any, data: bytes) -> bool:
    try:
        return data.find(b"null") >= 0 and _NOT_FINITE(_to_msgpack(value)) is not None
    except WRITE_ERRORS:  # such as over an int of more than 64 bits
        return True


def refuse_lost_numbers(value: Any, data: bytes) -> None:
    """Raises Unfit if the JSON of the value has null in place of inf or nan."""
    if _may_have_lost_numbers(value, data):
        _amended(value, data, _refuse_lost_number)


def _lost_number_as_text(value: Any, written: Any) -> Any:
    return json.dumps(value) if written is None and isinstance(value, float) and not math.isfinite(value) else written


def _refuse_lost_number(value: Any, written: Any) -> Any:
    if _lost_number_as_text(value, written) is not written:
        raise Unfit("", f"is {value}, which JSON does not have: use None, a finite number or a Decimal")
    return written


def with_keys_for_reading(value: Any, data: bytes) -> bytes:
    """The JSON of a value with the keys that its pydantic models read, which need not be those that they write."""

    def amend(model: Any, written: Any) -> Any:
        cls: Any = type(model)
        if not is_model(cls) or not isinstance(written, dict):
            return written
        computed = _computed(cls).values()
        keys = {each.key: _key_for_reading(cls, each.name) for each in fields_of(cls) or ()}
        return {keys.get(key, key): each for key, each in written.items() if key not in computed}

    return _amended(value, data, amend)


def _key_for_reading(model: Any, name: str) -> str:
    alias = model.model_fields[name].validation_alias if model.model_config.get("validate_by_alias", True) else None
    return next((each for each in getattr(alias, "choices", [alias]) if isinstance(each, str)), name)


def with_class_names(value: Any, data: bytes) -> bytes:
    """The JSON of a value with "@type" in each object whose class only the name tells from another class of its union."""
    twins = _twins(type(value))  # type: ignore[arg-type]
    if not twins:
        return data

    def amend(each: Any, written: Any) -> Any:
        return {"@type": type(each).__name__, **written} if type(each) in twins and isinstance(written, dict) else written

    return _amended(value, data, amend)


@lru_cache(maxsize=4096)
def _twins(cls: Any) -> frozenset[type]:
    """The classes within a class that share a union with another class of the same fields."""
    twins: set[type] = set()
    for union in declared(cls):
        if get_origin(union) in (Union, UnionType):
            classes = [each for each in get_args(union) if isinstance(each, type) and fields_of(each) is not None and not _has_tag(each)]
            twins.update(*(pair for pair in combinations(classes, 2) if hints_of(pair[0]) == hints_of(pair[1])))
    return frozenset(twins)


def _has_tag(cls: type) -> bool:
    return issubclass(cls, msgspec.Struct) and cls.__struct_config__.tag is not None
