"""Finds a stored value that no field takes, as after a field was renamed, or after a rollback. The libraries would drop it in silence."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Any, get_args

import msgspec

from .classes import declared, fields_of, is_model
from .json_fields import fields, has_fields, parses, parses_itself, settings
from .write import WRITE_ERRORS, Unfit

REMOVED_KEYS = "STATEFUN_REMOVED_KEYS"

# Its place, its value, its stored JSON, and the JSON that it has today, if that is known.
_Part = tuple[str, Any, Any, Any]


def removed_keys(cls: Any) -> list[str]:
    """The stored keys that the class or the operator lets go."""
    removed = getattr(cls, "__removed_keys__", ())
    return [*([removed] if isinstance(removed, str) else removed), *os.environ.get(REMOVED_KEYS, "").replace(",", " ").split()]


def is_lost(cls: Any, key: str, written: Any) -> bool:
    """Whether it matters that a class has no field for a stored key."""
    return not _is_zero(written) and key not in removed_keys(cls)


def _is_zero(written: Any) -> bool:
    return all(map(_is_zero, written.values())) if type(written) is dict else not written


def why_lost(cls: Any, key: str) -> str:
    """What follows the path of such a key in an error."""
    drop = f"add __removed_keys__ = [{key!r}] to {cls.__name__}, or " if cls is not dict else ""
    return f"is stored, and no field takes it: bring the field back. To drop the value, {drop}set {REMOVED_KEYS}={key}"


class Strays:
    """Checks the values of one annotation."""

    def __init__(self, annotation: Any, encode: Callable[[Any], bytes], spell: Callable[[str], str] = str) -> None:
        """Spell gives the same text for all spellings of a key that the reader takes."""
        self._encode, self._spell = encode, spell
        self._annotation = annotation

    @cached_property
    def _has_typed_dict(self) -> bool:
        return any(hasattr(each, "__required_keys__") for each in declared(self._annotation))

    @staticmethod
    def can_be_in(annotation: Any) -> bool:
        """Whether a class with fields is anywhere within the annotation."""
        return any(has_fields(each) or hasattr(each, "__struct_fields__") for each in declared(annotation))

    def check(self, value: Any, data: bytes) -> None:
        """Raises Unfit unless the value has all that is in the JSON from which it was read."""
        try:
            if (own := self._encode(value)) == data:
                return
            written, rewritten = msgspec.json.decode(data), msgspec.json.decode(own)
        except (*WRITE_ERRORS, msgspec.DecodeError):  # It is no JSON that this package writes.
            return
        self._walk(value, written, rewritten)

    def _walk(self, value: Any, written: Any, own: Any) -> None:
        """Own is what today's class writes for the value. It is None if the holder writes the value under another key, or not at all."""
        if written == own or type(written) not in (dict, list):
            return
        if own is None:
            with suppress(*WRITE_ERRORS, msgspec.DecodeError):
                own = msgspec.json.decode(self._encode(value))
        if type(written) is not type(own):
            return
        for step, *part in self._parts(value, written, own):
            try:
                self._walk(*part)
            except Unfit as fault:
                raise Unfit(step + fault.path, fault.cause) from None

    def _parts(self, value: Any, written: Any, own: Any) -> Iterable[_Part]:
        if getattr(value, "__pydantic_root_model__", False):
            return [("", value.root, written, own)]
        if type(written) is dict:
            return self._entries(value, written, own) if isinstance(value, dict) else self._fields(value, written, own)
        if isinstance(value, msgspec.Struct):
            return _positions(value, written)
        if isinstance(value, list | tuple | deque) and len(value) == len(written) == len(own):
            return ((f"[{index}]", each, written[index], own[index]) for index, each in enumerate(value))
        if isinstance(value, set | frozenset | list | tuple | deque):
            for each in written:
                self._walk_unpaired(value, each)
        return ()

    def _walk_unpaired(self, items: Iterable[Any], written: Any) -> None:
        """A set has another order, and code of the program may have changed a list. So it is enough if any item takes all keys."""
        fault = None
        for item in items:
            try:
                return self._walk(item, written, None)
            except Unfit as found:
                fault = fault or Unfit(f"[…]{found.path}", found.cause)
        if fault:
            raise fault

    def _entries(self, value: dict[Any, Any], written: dict[str, Any], own: dict[str, Any]) -> Iterator[_Part]:
        by_key = dict(zip(own, value.values(), strict=False))
        for key, each in written.items():
            if key in by_key:
                yield f"[{key!r}]", by_key[key], each, own[key]
            elif self._has_typed_dict and is_lost(dict, key, each) and self._spell(key) not in map(self._spell, own):
                raise Unfit(f"[{key!r}]", why_lost(dict, key))

    def _fields(self, value: Any, written: dict[str, Any], own: dict[str, Any]) -> Iterator[_Part]:
        cls: Any = type(value)
        if (attributes := _attributes(cls, self._spell)) is None:
            return
        for key, each in written.items():
            if name := attributes.get(self._spell(key)):
                if not parses_itself(cls):  # Its code may have moved the keys of its parts.
                    yield f".{name}", getattr(value, name, None), each, own.get(key)
            elif name is None and key not in own and not key.startswith("@") and is_lost(cls, key, True):
                # If the field was renamed, the default of the new one takes the place even of a zero.
                is_replaced = not _is_zero(each) or self._has_new_value(value, written, attributes)
                if is_replaced and not _is_read_by_code(cls, written, key):
                    raise Unfit(f".{key}", why_lost(cls, key))

    def _has_new_value(self, value: Any, written: dict[str, Any], attributes: dict[str, str]) -> bool:
        """Whether a field that is not stored has got a value that is not zero."""
        new = set(attributes.values()) - {"", *(attributes.get(self._spell(key)) for key in written)}
        with suppress(*WRITE_ERRORS):  # A field that the class does not write may hold anything.
            return any(not _is_zero(msgspec.json.decode(self._encode(getattr(value, name, None)))) for name in new)
        return False


def _positions(value: msgspec.Struct, written: list[Any]) -> Iterator[_Part]:
    """The fields of a struct that is written as an array. Their keys are their positions."""
    names = value.__struct_fields__
    for index, each in enumerate(written[value.__struct_config__.tag is not None :]):
        if index < len(names):
            yield f".{names[index]}", getattr(value, names[index]), each, None
        elif is_lost(type(value), str(index), each):
            raise Unfit(f"[{index}]", why_lost(type(value), str(index)))


def _is_read_by_code(cls: Any, written: dict[str, Any], key: str) -> bool:
    """Whether a model's own code takes a key, as a validator does that migrates it. Then other values of the key give other objects."""
    if not parses_itself(cls):
        return False
    try:
        without = {other: each for other, each in written.items() if other != key}
        forms = written, without, written | {key: None}
        first, *others = (cls.__pydantic_validator__.validate_json(msgspec.json.encode(each)) for each in forms)
    except Exception:  # The code needs the key.
        return True
    return any(each != first for each in others)


@lru_cache(maxsize=4096)
def _attributes(cls: Any, spell: Callable[[str], str]) -> dict[str, str] | None:
    """The attributes of a class by their keys, or None if the class may take any key. An empty name stands for a value without parts."""
    listed = fields_of(cls)
    if listed is None or settings(cls).get("extra") == "allow":
        return None
    found = {each.key: each.name for each in listed}
    for field in fields(cls, by_pydantic=True) if is_model(cls) else ():
        is_parsed = field.annotation is Any or any(map(parses, get_args(field.annotation)[1:]))
        found |= dict.fromkeys(field.keys, "" if is_parsed else field.attribute)
    return {spell(key): name for key, name in found.items()}
