"""What the annotations say about each place within a value, for the module kept: only its classes, without constraints or validators."""

from __future__ import annotations

import collections.abc as abc
import copy
import dataclasses
import ipaddress
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cached_property, lru_cache
from types import NoneType, UnionType
from typing import Any, Literal, NamedTuple, Union, get_args, get_origin

import msgspec

from . import json_fields
from .annotations import PYDANTIC_TYPES, bare
from .classes import Field, fields_of, is_model
from .libraries import is_mapped, name_of, new_mapped

SEQUENCES = (list, tuple, set, frozenset, deque)

_CONCRETE: dict[Any, type] = dict.fromkeys((abc.Iterable, abc.Collection, abc.Sequence, abc.MutableSequence), list)
_CONCRETE |= {abc.Set: set, abc.MutableSet: set, abc.Mapping: dict, abc.MutableMapping: dict}
_OF_PYDANTIC = PYDANTIC_TYPES | {"EmailStr": str}
_ANY = (NoneType, str, int, float, bool, list, dict)


class Slot:
    """A place within a value."""

    def __init__(self, annotations: Iterable[Any]) -> None:
        self.classes: dict[Any, list[Any]] = {}
        """The classes that its values may have, each with the annotations that name it."""
        self.literals: list[Any] = []
        self._inner: dict[Any, Slot] = {}
        for each in annotations:
            self._add(each)
        self.records = [layout_of(found[0]) for cls, found in self.classes.items() if is_record(cls)]
        self.only = self.records[0] if len(self.records) == 1 and dict not in self.classes else None
        """The class of an object that names none."""
        self.same = {NoneType} | ({str, int, bool} & self.classes.keys())
        """The classes whose values are their own kept form."""
        self.sequence: Any = next((cls for cls in self.classes if cls in SEQUENCES), None)
        """The class of an array that names none."""

    def _add(self, annotation: Any) -> None:
        core = bare(NoneType if annotation is None else annotation)[0]
        cls = get_origin(core) or core
        if cls in (Union, UnionType):
            for each in get_args(core):
                self._add(each)
        elif cls is Literal:
            self.literals += [getattr(each, "value", each) for each in get_args(core)]
            for each in get_args(core):
                self._add(type(each))
        elif cls in (Any, object) or not isinstance(cls, type):
            for each in _ANY:
                self._add(each)
        elif name_of(cls) == "sqlalchemy.Mapped":
            self._add((*get_args(core), Any)[0])
        elif cls.__module__ == "pydantic.networks" and cls.__name__.startswith("IPvAny"):
            for version in "46":
                self._add(getattr(ipaddress, cls.__name__.replace("Any", version)))
        else:
            if cls.__module__.startswith("pydantic."):
                cls = _OF_PYDANTIC.get(cls.__name__, cls)
            self.classes.setdefault(dict if hasattr(cls, "__required_keys__") else _CONCRETE.get(cls, cls), []).append(core)

    def _annotations(self, base: Any) -> list[Any]:
        return [each for cls, found in self.classes.items() if issubclass(cls, base) for each in found]

    def _within(self, place: Any, annotations: Iterable[Any]) -> Slot:
        self._inner[place] = slot = Slot(list(annotations) or [Any])
        return slot

    @cached_property
    def _rows(self) -> list[tuple[Any, ...]]:
        return [tuple(each for each in get_args(found) if each is not ...) or (Any,) for found in self._annotations(SEQUENCES)]

    @cached_property
    def _last(self) -> int:
        return max(map(len, self._rows), default=1) - 1

    def item(self, index: int) -> Slot:
        """The place of an item of a list, a tuple or a set."""
        index = min(index, self._last)
        return self._inner.get(index) or self._within(index, (row[min(index, len(row) - 1)] for row in self._rows))

    @cached_property
    def _maps(self) -> list[tuple[Any, ...]]:
        """For each kind of dict, the annotations of its keys and its values, and those that a TypedDict has for certain keys."""
        return [
            (str, Any, _hints(each)) if json_fields.has_fields(get_origin(each) or each) else (*(*get_args(each), Any, Any)[:2], {})
            for each in self._annotations(dict)
        ]

    @cached_property
    def _known_keys(self) -> set[str]:
        return {key for _, _, known in self._maps for key in known}

    @cached_property
    def key(self) -> Slot:
        """The place of the keys of a dict."""
        return Slot([each[0] for each in self._maps] or [Any])

    def entry(self, key: Any) -> Slot:
        """The place of a value of a dict."""
        key = key if key in self._known_keys else None
        return self._inner.get(key) or self._within(key, (known.get(key, usual) for _, usual, known in self._maps))

    def undeclared(self, keys: Iterable[str]) -> set[str]:
        """The keys that the closest TypedDict of this place lacks. A plain dict lacks none."""
        return min((set(keys) - known.keys() if known else set() for _, _, known in self._maps), key=len, default=set())

    def classes_with_fields(self) -> list[Any]:
        """The records and TypedDicts of this place and of all places within it."""
        found: dict[Any, None] = {}
        waiting, seen = [self], []  # not all annotations can be hashed
        while waiting:
            for each in (each for named in waiting.pop().classes.values() for each in named if each not in seen):
                seen.append(each)
                if is_record(cls := get_origin(each) or each):
                    found[cls] = None
                    waiting += [member.slot for member in layout_of(each).members]
                elif hasattr(cls, "__required_keys__"):
                    found[cls] = None
                    waiting.append(Slot(_hints(each).values()))
                else:
                    waiting.append(Slot(get_args(each)))
        return list(found)

    def named(self, name: str) -> list[Any]:
        """The declared classes of a name, or else their subclasses of that name. Stored data can name no other class."""
        found = [cls for cls in self.classes if cls.__name__ == name]
        bases = (cls for cls in self.classes if cls.__module__ != "builtins")
        return found or list({each for cls in bases for each in _subclasses(cls) if each.__name__ == name})

    def layout(self, cls: Any) -> Layout:
        """The Layout of a class, with the arguments that it has here if it is generic."""
        return next((each for each in self.records if each.cls is cls), None) or layout_of(cls)


def _subclasses(cls: type) -> Iterator[type]:
    each: type
    for each in type.__subclasses__(cls):
        yield each
        yield from _subclasses(each)


def _hints(annotation: Any) -> dict[str, Any]:
    try:
        return json_fields.hints(annotation)
    except (NameError, TypeError):  # its places then take what Any takes, and refuse the rest by name
        return {}


def is_record(cls: Any) -> bool:
    """Whether the objects of a class have fields."""
    return fields_of(cls) is not None or (issubclass(cls, tuple) and hasattr(cls, "_fields"))


class Member(NamedTuple):
    """A field of a record."""

    name: str
    keys: tuple[str, ...]  # it is written under the first
    slot: Slot
    field: Field


class Layout:
    """A class with fields, whose objects it makes without running code of the program."""

    def __init__(self, annotation: Any) -> None:
        self.annotation = annotation
        self.cls = cls = get_origin(annotation) or annotation
        self.is_model = is_model(cls)
        self.is_struct = issubclass(cls, msgspec.Struct)
        config: Any = cls.__struct_config__ if self.is_struct else None
        self.tag: dict[str, Any] = {config.tag_field: config.tag} if config and config.tag_field else {}
        self.is_array = issubclass(cls, tuple) or bool(config and config.array_like)
        self.has_hook = bool(cls.__pydantic_post_init__ if self.is_model else hasattr(cls, "__post_init__"))
        self._is_mapped = is_mapped(cls)
        self._is_root = self.is_model and cls.__pydantic_root_model__
        self._has_extra = self.is_model and cls.model_config.get("extra") == "allow"
        self._has_private = self.is_model and bool(cls.__private_attributes__)

    @cached_property
    def members(self) -> list[Member]:
        """The fields. They are looked at late, because they may refer to the class."""
        cls = self.cls
        if issubclass(cls, tuple):
            fields = [Field(name, name, self.cls._field_defaults.get(name, dataclasses.MISSING)) for name in self.cls._fields]
        else:
            fields = list(fields_of(cls) or ())
        if self.is_model:
            aliases = {each.attribute: each.keys for each in json_fields.fields(cls, by_pydantic=True)}  # which also completes the class
            slots = {name: Slot([info.annotation]) for name, info in cls.model_fields.items()}
            return [Member(each.name, (each.name, each.key, *aliases.get(each.name, ())), slots[each.name], each) for each in fields]
        hints = _hints(self.annotation)
        return [Member(each.name, (each.key, each.name), Slot([hints.get(each.name, Any)]), each) for each in fields]

    @cached_property
    def places(self) -> list[tuple[str, str, Slot]]:
        """The attribute, the key and the Slot of each field. Python unpacks a plain tuple faster than a Member."""
        return [(each.name, each.keys[0], each.slot) for each in self.members]

    @cached_property
    def keys(self) -> frozenset[str]:
        """The keys under which the fields are written."""
        return frozenset(each.keys[0] for each in self.members)

    @cached_property
    def names(self) -> frozenset[str]:
        """The attributes that are fields."""
        return frozenset(each.name for each in self.members)

    def default(self, member: Member, others: dict[str, Any]) -> Any:
        """What a field has if it is not given, or MISSING."""
        field = member.field
        infos = self.cls.model_fields if self.is_model else getattr(self.cls, "__pydantic_fields__", {})
        if (info := infos.get(member.name)) is not None:
            if getattr(info, "default_factory_takes_validated_data", False):
                return info.default_factory(others)
            return dataclasses.MISSING if info.is_required() else info.get_default(call_default_factory=True)
        if self.is_struct and any(each.name == member.name and each.required for each in msgspec.structs.fields(self.cls)):
            return dataclasses.MISSING
        return field.factory() if field.factory else field.default if field.default is dataclasses.MISSING else copy.copy(field.default)

    def make(self, values: dict[str, Any]) -> Any:
        """An object with these fields."""
        cls = self.cls
        if self.is_struct:
            if not self.has_hook:
                return cls(**values)
            made = self._without_hook(**values)
            vars(object)["__class__"].__set__(made, cls)  # which a frozen struct cannot refuse
        elif self.is_array:
            made = tuple.__new__(cls, [values[each.name] for each in self.members])
        else:
            made = new_mapped(cls) if self._is_mapped else object.__new__(cls)
            for name, value in values.items():
                object.__setattr__(made, name, value)
        return made

    def make_model(self, values: dict[str, Any], unset: Iterable[str], extra: Any = None, private: Any = None) -> Any:
        """The same for a pydantic model. Its own model_construct would run model_post_init."""
        made, assign = object.__new__(self.cls), object.__setattr__
        assign(made, "__dict__", values)
        assign(made, "__pydantic_fields_set__", {*values, *(extra or ())}.difference(unset))
        if not self._is_root:
            assign(made, "__pydantic_extra__", extra or ({} if self._has_extra else None))
        if self._has_private or not self._is_root:
            assign(made, "__pydantic_private__", private if self._has_private else None)
        return made

    @cached_property
    def _without_hook(self) -> Any:
        """msgspec makes no struct without calling its __post_init__."""
        return type(self.cls)(f"_Kept{self.cls.__name__}", (self.cls,), {"__post_init__": lambda _: None})


layout_of = lru_cache(maxsize=4096)(Layout)

ANYTHING = Slot([Any])
