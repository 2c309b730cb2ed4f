"""Finds a stored value that no field takes, as after a field was renamed, or after a rollback. The libraries would drop it in silence."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from typing import Any, get_args, is_typeddict

import msgspec

from .classes import declared, fields_of, is_model
from .json_fields import fields, has_fields, parses, parses_itself, settings
from .write import WRITE_ERRORS, Unfit

REMOVED_KEYS = "STATEFUN_REMOVED_KEYS"

_Part = tuple[str, Any, Any, Any]  # its place, its value, its stored JSON, and the JSON that it has today


def is_lost(cls: Any, key: str, written: Any) -> bool:
    """Whether it matters that a class has no field for a stored key."""
    removed = getattr(cls, "__removed_keys__", ())
    listed = [*([removed] if isinstance(removed, str) else removed), *os.environ.get(REMOVED_KEYS, "").replace(",", " ").split()]
    return not _is_zero(written) and key not in listed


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
        self._has_typed_dict = any(map(is_typeddict, declared(annotation)))

    @staticmethod
    def can_be_in(annotation: Any) -> bool:
        """Whether a class with fields is anywhere within the annotation."""
        return any(map(has_fields, declared(annotation)))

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
        """Own is what today's class writes for the value. Code of the program may have changed a list, whose items then have no pairs."""
        if written == own or type(written) is not type(own):
            return
        parts: Iterable[_Part] = ()
        if getattr(value, "__pydantic_root_model__", False):
            parts = [("", value.root, written, own)]
        elif type(written) is dict:
            parts = self._entries(value, written, own) if isinstance(value, dict) else self._fields(value, written, own)
        elif isinstance(value, set | frozenset) and len(set(map(type, value))) == 1 and type(written) is list and type(own[0]) is dict:
            for each in written:  # Their order is another one, so only their own keys can be compared.
                list(self._fields(next(iter(value)), each, own[0]) if type(each) is dict else ())
        elif isinstance(value, list | tuple | deque) and type(written) is list and len(value) == len(written) == len(own):
            parts = ((f"[{index}]", each, written[index], own[index]) for index, each in enumerate(value))
        for step, *part in parts:
            try:
                self._walk(*part)
            except Unfit as fault:
                raise Unfit(step + fault.path, fault.cause) from None

    def _entries(self, value: dict[Any, Any], written: dict[str, Any], own: dict[str, Any]) -> Iterator[_Part]:
        by_key = dict(zip(own, value.values(), strict=False))
        for key, each in written.items():
            if key in by_key:
                yield f"[{key!r}]", by_key[key], each, own[key]
            elif self._has_typed_dict and self._spell is str and is_lost(dict, key, each):
                raise Unfit(f"[{key!r}]", why_lost(dict, key))

    def _fields(self, value: Any, written: dict[str, Any], own: dict[str, Any]) -> Iterator[_Part]:
        cls: Any = type(value)
        if (attributes := _attributes(cls, self._spell)) is None:
            return
        for key, each in written.items():
            if name := attributes.get(self._spell(key)):
                yield f".{name}", getattr(value, name, None), each, own.get(key)
            elif name is None and key not in own and not key.startswith("@") and is_lost(cls, key, each):
                raise Unfit(f".{key}", why_lost(cls, key))


@lru_cache(maxsize=4096)
def _attributes(cls: Any, spell: Callable[[str], str]) -> dict[str, str] | None:
    """The attributes of a class by their keys, or None if the class may take any key. An empty name stands for a value without parts."""
    listed = fields_of(cls)
    if listed is None or (parses_itself(cls) and not settings(cls).get("strict")) or settings(cls).get("extra") == "allow":
        return None
    found = {each.key: each.name for each in listed}
    for field in fields(cls, by_pydantic=True) if is_model(cls) else ():
        is_parsed = field.annotation is Any or any(map(parses, get_args(field.annotation)[1:]))
        found |= dict.fromkeys(field.keys, "" if is_parsed else field.attribute)
    return {spell(key): name for key, name in found.items()}
