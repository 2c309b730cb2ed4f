"""Stores a value so that it comes back as it was, whatever has happened since to defaults, validators, clocks and libraries.

This is a stored format. It is the usual JSON with every field in it, taken from the attributes and not from serializers. Reading it checks
no constraint and runs no validator. What the annotation does not tell is in keys that begin with @:

    @type      the name of the class. For a class without fields, @value has the value, and @with its zone, maxlen or default_factory,
               or the name that an enum has for a number
    @unset     the fields of a pydantic model that were not given
    @extra     the extra fields of such a model
    @private   its private attributes
    @more      other attributes, such as those that __post_init__ has set
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import math
import sys
from collections import defaultdict, deque
from collections.abc import Container
from contextvars import ContextVar
from datetime import datetime, time
from functools import cached_property
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_origin
from zoneinfo import ZoneInfo

import msgspec

from .classes import MAP_IS_NO_VALUE, MapBase, compares_all_fields, declared, fields_of, has_hooks
from .defaults import filler
from .invalid import short
from .leaves import MAPS, STANDARD, make_leaf, mismatch, read_leaf, write_leaf
from .libraries import Inexact, as_declared, pandas_class
from .objects import TYPE, folded
from .round_trips import SCALARS, unbound
from .sets import SortedFrozenSet, SortedSet, rank
from .slots import ANYTHING, SEQUENCES, Layout, Member, Slot, is_record
from .strays import is_lost, why_lost
from .write import WRITE_ERRORS, Unfit, UnknownField, to_json, unwritable

_VALUE, _WITH, _UNSET, _EXTRA, _PRIVATE, _MORE = "@value", "@with", "@unset", "@extra", "@private", "@more"
_MARKS = frozenset((TYPE, _UNSET, _EXTRA, _PRIVATE, _MORE))
_SORTED = {set: SortedSet, frozenset: SortedFrozenSet}
_ABSENT: Any = dataclasses.MISSING

_converting = ContextVar("converting", default=False)  # whether the present walk converts the scalars of libraries


class Strict(enum.IntEnum):
    """What a reader refuses because its annotation does not declare it."""

    NO = 0
    FIELDS = 1  # fields and classes
    KEYS = 2  # also keys of a TypedDict


class Keeper:
    """Writes and reads the values of one annotation. Its methods raise Unfit."""

    def __init__(self, annotation: Any, *, converts: bool = True) -> None:
        """With converts, a library's scalar that cannot be stored as it is gets the declared type."""
        self._annotation, self._converts = annotation, converts
        self._fill = filler(annotation)
        self._decode: Any = None  # for the annotations with which msgspec does the same as the walk, many times as fast
        self._has_times = any(each in (datetime, time) for each in declared(annotation))
        if all(map(_is_simple, declared(annotation))):
            with contextlib.suppress(TypeError, NameError):
                self._decode = msgspec.json.Decoder(annotation).decode

    @cached_property
    def _slot(self) -> Slot:
        return Slot([self._annotation])

    @cached_property
    def classes_with_fields(self) -> list[Any]:
        """The records and TypedDicts that the annotation names, at any depth."""
        return self._slot.classes_with_fields()

    def usual(self, value: Any, came: bytes | None = None) -> bytes | None:
        """The usual JSON of a value, if that is its kept form too. Came is the JSON from which the value was read."""
        if self._decode is None or (self._has_times and came is None):  # A time that has lost its zone is still equal.
            return None
        try:
            data = to_json(self._fill(value) if self._fill else value)
            return data if data.find(b'"@') < 0 and (data == came or self._decode(data) == value) else None
        except Exception:  # the walk says what is wrong
            return None

    def write(self, value: Any, came: bytes | None = None) -> bytes:
        """The kept form of a value."""
        try:
            return (self._decode and self.usual(value, came)) or to_json(self._walk(value))
        except Unfit:
            raise
        except WRITE_ERRORS as error:
            raise unwritable(value, error) from None

    def _walk(self, value: Any) -> Any:
        """Only a second walk converts, so each value that a release could store keeps its form, and so its digest."""
        try:
            return _write(value, self._slot)
        except Unfit:
            if not self._converts:
                raise
        token = _converting.set(True)
        try:
            return _write(value, self._slot)
        finally:
            _converting.reset(token)

    def read(self, data: bytes, strict: Strict = Strict.NO) -> Any:
        """The value of a kept form."""
        return self.recall(data, strict)[0]

    def recall(self, data: bytes, strict: Strict = Strict.NO, *, is_stored: bool = False) -> tuple[Any, bytes | None]:
        """The value, and if one of its classes has got a new field, the kept form that has the value of this field too.

        Of a form that is stored, no value may get lost.
        """
        if self._decode is not None and data.find(b'"@') < 0:
            try:
                value = self._decode(data)
                if to_json(self._fill(value) if self._fill else value) == data:
                    return value, None
            except Exception:  # the class has changed
                pass
        try:
            reading, written = _Reading(strict=strict, is_stored=is_stored), msgspec.json.decode(data)
            value = reading.read(written, self._slot)
        except (RecursionError, msgspec.DecodeError) as error:
            raise Unfit("", f"cannot be read: {short(str(error))}") from None
        return value, to_json(written) if reading.has_added else None


def without_fields(form: Any, keys: Container[str]) -> Any:
    """A kept form, as lists and dicts, as it was written before its classes had these fields."""
    if type(form) is list:
        return [without_fields(each, keys) for each in form]
    if type(form) is not dict:
        return form
    rest = {key: without_fields(each, keys) for key, each in form.items() if key not in keys}
    # The unset fields stand where the first of them does. Without that field, they most likely stood last.
    if type(unset := form.get(_UNSET)) is dict and next(iter(unset), "") in keys and (others := rest.pop(_UNSET)):
        rest[_UNSET] = others
    return rest


def _is_simple(annotation: Any) -> bool:
    cls = get_origin(annotation) or annotation
    if cls in (Any, None, list, dict, tuple, Union, UnionType, Literal, *SCALARS):
        return True
    if not isinstance(cls, type) or hasattr(cls, "__pydantic_validator__"):
        return False
    if (fields := fields_of(cls)) is None:
        return not any(map(_is_numbered, cls)) if issubclass(cls, enum.Enum) else hasattr(cls, "__required_keys__")
    if issubclass(cls, msgspec.Struct) and cls.__struct_config__.omit_defaults:
        return False
    return not has_hooks(cls) and compares_all_fields(cls) and all(each.init for each in fields)


def _is_numbered(value: Any) -> bool:
    """Whether it is a member of an enum whose number may come of auto(), and so pass to another member when one is inserted."""
    return isinstance(value, enum.Enum) and type(value.value) is int and value.name in type(value).__members__


def _write(value: Any, slot: Slot, step: str = "", place: Any = None) -> Any:
    """The kept form as lists and dicts. Step is the format in which a path names the place."""
    cls: Any = type(value)
    if cls in slot.same or (cls is float and cls in slot.classes and math.isfinite(value)):
        return value
    try:
        if (layout := slot.only) and layout.cls is cls:
            return _write_record(value, layout, slot)
        known = cls if cls in slot.classes else _known_class(cls, slot)
        if is_record(known):
            return _write_record(value, slot.layout(known), slot)
        if issubclass(known, SEQUENCES):
            items = sorted(value, key=rank) if isinstance(value, set | frozenset) else value
            written = [_write(each, slot.item(index), "[{}]", index) for index, each in enumerate(items)]
            most = getattr(value, "maxlen", None)
            return written if known is slot.sequence and most is None else _named(known, written, most)
        if issubclass(known, dict):
            return _write_dict(value, known, slot)
        if _is_only_attributes(known):
            return {TYPE: known.__name__, _MORE: _write_attributes(vars(value), needed=True)}
        return _write_leaf(value if known is cls else str.__str__(value) if known is str else known(value), slot)
    except Unfit as fault:
        if isinstance(value, MapBase):
            raise Unfit(step.format(place), f"cannot be written: {MAP_IS_NO_VALUE}") from None
        try:
            if _converting.get() and type(plain := as_declared(value, slot.classes)) is not cls:
                return _write(plain, slot, step, place)
        except Inexact as inexact:
            raise Unfit(step.format(place), str(inexact)) from None
        raise Unfit(step.format(place) + fault.path, fault.cause) from None


def _known_class(cls: Any, slot: Slot) -> Any:
    """The class as which a value comes back: its own if the reader can find that, or else one whose objects are equal to it."""
    if (slot.named(cls.__name__) or [STANDARD.get(cls.__name__)]) == [cls]:
        return cls
    same = (each.cls for each in slot.records if unbound(each.cls) is unbound(cls))
    known = next(same, None) or next((each for each in (str, int, float, *SEQUENCES, *MAPS) if issubclass(cls, each)), None)
    if known is None:
        raise Unfit("", f"is a {cls.__name__}, which its annotation does not name: declare the type that it has")
    return known


def _is_only_attributes(cls: Any) -> bool:
    """Whether it is an ordinary class of the program, whose objects have all their data in __dict__."""
    if cls.__new__ is not object.__new__ or not cls.__dictoffset__:
        return False
    bases = [each for each in cls.__mro__[:-1] if each.__module__ not in ("abc", "typing")]
    packages = {each.__module__.partition(".")[0] for each in bases}
    is_own = packages.isdisjoint(sys.stdlib_module_names) and "pydantic" not in packages
    return is_own and not any(vars(each).get("__slots__") for each in bases)


def _named(cls: type, written: Any, setting: Any = None) -> dict[str, Any]:
    return {TYPE: cls.__name__, _VALUE: written} | ({} if setting is None else {_WITH: setting})


def _write_leaf(value: Any, slot: Slot) -> Any:
    written = write_leaf(value)
    if _is_numbered(value):
        return _named(type(value), written, value.name)
    zone = value.tzinfo.key if isinstance(value, datetime | time) and isinstance(value.tzinfo, ZoneInfo) else None
    with contextlib.suppress(Unfit):
        if zone is None and type(read_leaf(written, slot)) is type(value):
            return written
    return _named(type(value), written, zone)


def _write_dict(value: Any, cls: Any, slot: Slot) -> Any:
    written = {key: _write(each, slot.entry(key), "[{!r}]", key) for key, each in value.items()}
    if cls is dict and dict in slot.classes and TYPE not in value and str in slot.key.classes and all(type(key) is str for key in value):
        return written
    factory = getattr(value, "default_factory", None)
    name = getattr(factory, "__name__", "")
    if factory is not STANDARD.get(name):
        raise Unfit("", "has a default_factory that cannot be stored: use a dict")
    return _named(cls, [[_write(key, slot.key, "[{!r}], as a key,", key), each] for key, each in written.items()], name or None)


def _write_record(value: Any, layout: Layout, slot: Slot) -> dict[str, Any]:
    cls = layout.cls
    written: dict[str, Any] = {} if slot.only is layout else {TYPE: cls.__name__}
    written |= layout.tag
    own = getattr(value, "__dict__", {})
    given = value.__pydantic_fields_set__ if layout.is_model else layout.names
    for name, key, inner in layout.places:
        if (each := own[name] if name in own else getattr(value, name, _ABSENT)) is not _ABSENT:
            part = written if name in given and key not in _MARKS else written.setdefault(_UNSET, {})
            part[key] = each if type(each) in inner.same else _write(each, inner, ".{}", name)
    if layout.is_model and value.__pydantic_extra__:
        written[_EXTRA] = _write_attributes(value.__pydantic_extra__, needed=True)
    if layout.is_model and value.__pydantic_private__:
        written[_PRIVATE] = _write_attributes(value.__pydantic_private__, needed=_validates(cls))
    if not layout.names.issuperset(own):
        written[_MORE] = _write_attributes({name: each for name, each in own.items() if name not in layout.names}, needed=_validates(cls))
    return written


def _validates(cls: Any) -> bool:
    """Whether an attribute may come of code that reading does not run."""
    decorators = getattr(cls, "__pydantic_decorators__", None)
    return bool(decorators and (decorators.model_validators or getattr(cls, "__pydantic_custom_init__", False)))


def _write_attributes(attributes: dict[str, Any], *, needed: bool) -> dict[str, Any]:
    """Unless all are needed, one that is no data, such as a lock, is left to the __post_init__ that has made it."""
    written = {}
    for name, each in attributes.items():
        try:
            written[name] = _write(each, ANYTHING, ".{}", name)
        except Unfit:
            if needed:
                raise
    return written


class _Reading:
    """One walk through a kept form. It adds the values of new fields to the form."""

    def __init__(self, *, runs_hooks: bool = True, strict: Strict = Strict.NO, is_stored: bool = False) -> None:
        self._strict, self._is_stored = strict, is_stored
        self.has_added = False
        self._runs_hooks = runs_hooks

    def read(self, written: Any, slot: Slot, step: str = "", place: Any = None) -> Any:
        kind = type(written)
        if kind in slot.same:
            return written
        try:
            if kind is list:
                return self._items(slot.sequence, written, slot) if slot.sequence else self._row(written, slot)
            if kind is not dict:
                return read_leaf(written, slot)
            if TYPE in written:
                return self._named(written, slot)
            if dict in slot.classes:
                if self._strict is Strict.KEYS and (unknown := slot.undeclared(written)):
                    raise UnknownField(f"[{min(unknown)!r}]", "is no key of its TypedDict")
                return {_key(key, slot.key): self.read(each, slot.entry(key), "[{!r}]", key) for key, each in written.items()}
            return self._record(written, slot.only if slot.only and not slot.only.tag else _fitting(written, slot, slot.records))
        except Unfit as fault:
            raise type(fault)(step.format(place) + fault.path, fault.cause) from None

    def _items(self, cls: Any, written: list[Any], slot: Slot) -> Any:
        return _SORTED.get(cls, cls)([self.read(each, slot.item(index), "[{}]", index) for index, each in enumerate(written)])

    def _row(self, written: list[Any], slot: Slot) -> Any:
        """A record that msgspec has written as an array."""
        for layout in slot.records:
            if layout.is_array and written[: len(layout.tag)] == list(layout.tag.values()):
                keys = [*layout.tag, *(each.keys[0] for each in layout.members)]
                if self._strict and len(written) > len(keys):
                    raise UnknownField(f"[{len(keys)}]", f"is no field of {layout.cls.__name__}")
                made = self._record(fields := dict(zip(keys, written, strict=False)), layout)
                written += fields.get(_UNSET, {}).values()
                return made
        raise mismatch("list", slot)

    def _named(self, written: dict[str, Any], slot: Slot) -> Any:
        name, content, setting = written[TYPE], written.get(_VALUE, ()), written.get(_WITH)
        classes = slot.named(name)
        if _VALUE not in written:
            if self._strict and not classes:  # a new member of a union can have the fields of an old one
                raise mismatch(name, slot)
            if not classes or is_record(classes[0]):
                return self._record(written, _fitting(written, slot, [slot.layout(each) for each in classes] or slot.records))
            made = object.__new__(classes[0])
            vars(made).update(self._attributes(written, _MORE))
            return made
        if type(content) is int and setting is not None:
            return _member(classes or list(slot.classes), setting, content)
        cls = classes[0] if classes else STANDARD.get(name) or pandas_class(name, slot.classes)
        if cls is None:
            raise mismatch(name, slot)
        if issubclass(cls, SEQUENCES):
            items = self._items(cls, content, slot)
            return items if setting is None else deque(items, setting)
        if issubclass(cls, dict):
            pairs = ((self.read(key, slot.key), each) for key, each in content)
            entries = {key: self.read(each, slot.entry(key), "[{!r}]", key) for key, each in pairs}
            return cls(STANDARD.get(setting or ""), entries) if issubclass(cls, defaultdict) else cls(entries)
        try:
            value = make_leaf(cls, content)
            return value if setting is None else _in_zone(value, ZoneInfo(setting))
        except Exception:  # of any class
            raise mismatch(name, slot) from None

    def _attributes(self, written: dict[str, Any], mark: str) -> dict[str, Any]:
        return {name: self.read(each, ANYTHING, ".{}", name) for name, each in written[mark].items()} if mark in written else {}

    def _record(self, written: dict[str, Any], layout: Layout) -> Any:
        unset = written.get(_UNSET)
        stored = written | unset if unset else written
        if layout.has_hook or len(stored) != len(layout.places) + bool(unset) or not stored.keys() >= layout.keys:
            return self._unusual_record(written, layout)
        values = {}
        for name, key, slot in layout.places:
            values[name] = each if type(each := stored[key]) in slot.same else self.read(each, slot, ".{}", name)
        return layout.make_model(values, unset or ()) if layout.is_model else layout.make(values)

    def _unusual_record(self, written: dict[str, Any], layout: Layout) -> Any:
        """A record that has more than fields, or whose class has changed."""
        values, new = self._fields(written, layout)
        rehearsed = self._rehearse(written, layout) if layout.has_hook and self._runs_hooks and (new or not layout.is_struct) else None
        for name, keys, slot, _ in new if self._runs_hooks else ():
            if (value := getattr(rehearsed, name, values.get(name, _ABSENT))) is not _ABSENT:
                written.setdefault(_UNSET, {})[keys[0]] = added = _write(value, slot, ".{}", name)
                values[name], self.has_added = self.read(added, slot), True
        made = self._model(values, written, layout, rehearsed) if layout.is_model else layout.make(values)
        if (rehearsed is not None or _MORE in written) and hasattr(made, "__dict__"):
            for name, value in (getattr(rehearsed, "__dict__", {}) | self._attributes(written, _MORE)).items():
                vars(made).setdefault(name, value)
        return made

    def _fields(self, written: dict[str, Any], layout: Layout) -> tuple[dict[str, Any], list[Member]]:
        """The values of the fields, and the fields that the class has got since. Those have their defaults."""
        stored, values, new = _stored_fields(written), {}, []
        for member in layout.members:
            key = member.keys[0] if member.keys[0] in stored else _other_key(member, stored, layout)
            each = stored.pop(key) if key else (written.get(_EXTRA, {}) | written.get(_MORE, {})).get(member.name, _ABSENT)
            if each is not _ABSENT:
                values[member.name] = self.read(each, member.slot, ".{}", member.name)
                continue
            new.append(member)
            if (default := layout.default(member, values)) is not _ABSENT or NoneType in member.slot.classes:
                values[member.name] = None if default is _ABSENT else default
            elif member.field.init:
                raise Unfit(f".{member.name}", "is not stored: give the new field a default")
        if self._strict and (unknown := stored.keys() - layout.tag.keys()):
            raise UnknownField(f".{min(unknown)}", f"is no field of {layout.cls.__name__}")
        # If the field was renamed, its default would take the place of the value that was given, even of a zero.
        for key, each in stored.items() if new or self._is_stored else ():
            if key in written and key not in layout.tag and is_lost(layout.cls, key, bool(new) or each):
                renamed = f"is stored, and the class has {new[0].name} in its place: keep the old field beside the new one" if new else ""
                raise Unfit(f".{key}", renamed or why_lost(layout.cls, key))
        return values, new

    def _rehearse(self, written: dict[str, Any], layout: Layout) -> Any:
        """A second object, on which __post_init__ has run. It gives only the attributes that are not stored."""
        other = _Reading(runs_hooks=False)._record(written, layout)
        with contextlib.suppress(Exception):  # the value was valid when it came, and the hook has no second say
            if layout.is_model:
                object.__setattr__(other, "__pydantic_private__", None)
                other.model_post_init(None)
            else:
                other.__post_init__()
        return other

    def _model(self, values: dict[str, Any], written: dict[str, Any], layout: Layout, rehearsed: Any) -> Any:
        extra = {name: each for name, each in self._attributes(written, _EXTRA).items() if name not in layout.names}
        private = (getattr(rehearsed, "__pydantic_private__", None) or {}) | self._attributes(written, _PRIVATE)
        return layout.make_model(values, written.get(_UNSET, ()), extra, private)


def _member(classes: list[Any], name: str, number: int) -> Any:
    """The member of an enum that still has both the name and the number. The enum itself may have been renamed."""
    for cls in classes:
        if issubclass(cls, enum.Enum) and name in cls.__members__ and cls[name].value == number:
            return cls[name]
    raise Unfit("", f"is the stored member {name} = {number}, which its enum no longer has: keep that name with that number")


def _stored_fields(written: dict[str, Any]) -> dict[str, Any]:
    fields = {key: each for key, each in written.items() if key not in _MARKS}
    fields.update(written.get(_UNSET, ()))
    return fields


def _other_key(member: Member, stored: dict[str, Any], layout: Layout) -> str | None:
    """The key of a field whose name is now an alias, or is spelled in another way."""
    spellings, taken = set(map(folded, member.keys)), {each.keys[0] for each in layout.members}
    return next((key for key in stored if key not in taken and folded(key) in spellings), None)


def _fitting(written: dict[str, Any], slot: Slot, layouts: list[Layout]) -> Layout:
    """The class of a record. If the union has grown or the class was renamed, it has to be the only class with these fields."""
    if len(layouts) == 1 and not layouts[0].tag and written.get(TYPE) in (None, layouts[0].cls.__name__):
        return layouts[0]
    stored = _stored_fields(written)

    def fits(layout: Layout) -> bool:
        if layout.tag and layout.tag.keys() <= stored.keys():
            return layout.tag.items() <= stored.items()
        slots = {each.keys[0]: each.slot for each in layout.members}
        return all(key in slots and (len(slots[key].literals) != 1 or each in (None, *slots[key].literals)) for key, each in stored.items())

    found = list(filter(fits, layouts))
    found = [each for each in found if len(each.members) == len(stored)] or found
    if len(found) != 1:
        raise mismatch(written.get(TYPE, "object"), slot)
    return found[0]


def _key(key: str, slot: Slot) -> Any:
    """The key of a dict, which msgspec writes as a text also if it is a number."""
    try:
        return read_leaf(key, slot)
    except Unfit:
        with contextlib.suppress(msgspec.DecodeError):
            return read_leaf(msgspec.json.decode(key), slot)
        raise


def _in_zone(value: Any, zone: ZoneInfo) -> Any:
    """The time in its zone, unless the rules of the zone have changed so that it would be another time."""
    folds = (value.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    return next((each for each in folds if each.utcoffset() == value.utcoffset()), value)
