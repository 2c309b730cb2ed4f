"""Refuses what a function sets on a stored object outside its fields, which would not be saved."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from inspect import get_annotations, getattr_static
from types import FunctionType, MemberDescriptorType
from typing import Any, get_origin

from msgspec import Struct

from .._codec.classes import declared, fields_of, hints_of
from .._codec.round_trips import difference
from .._codec.write import parts
from .maps.entries import NotSent
from .unread import peek

# A class may make attributes itself, such as an index in __post_init__, and to compare one takes
# longer than most calls. So after this many good comparisons, only one call in this many makes another.
_SAMPLE = 100

# A walk through a value takes far longer than its encoding. So the first saves of a field get one,
# up to so many bytes, and later only one save in so many.
_FIRST_BYTES, _DEEP_SAMPLE = 64 << 10, 1000

_COLLECTIONS = (list, dict, set, deque)


class Attributes:
    """The attributes of the objects of one class."""

    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.settled = {each.name for each in fields_of(cls) or ()} | {"__orig_class__"}
        """The names that need no look."""
        self.usual = sum(each.init and not _is_slot(cls, each.name) for each in fields_of(cls) or ())
        """An object with so many attributes has only fields. Counting is the cheapest test."""
        self._looks: Counter[str] = Counter()

    def need_look(self, value: Any) -> bool:
        """Whether an object has attributes that may be lost."""
        return not self.settled.issuperset(peek(value, "__dict__"))

    def refuse_lost(self, value: Any, make: Callable[[Any], Any], forms: Sequence[Any]) -> None:
        """The forms are what is stored before and after the call, of which make makes objects.

        An attribute that the earlier object has too was not changed, and one that the later object
        has is not lost.
        """
        for name, attribute in list(peek(value, "__dict__").items()):
            # The next call computes a cached property again, so only what was put into it can be lost.
            if name in self.settled or (_is_cached(self.cls, name) and not isinstance(attribute, _COLLECTIONS)):
                continue
            looks = self._looks[name] = self._looks[name] + 1
            if (looks > _SAMPLE and looks % _SAMPLE) or any(_comes_with(make, each, name, attribute) for each in forms):
                continue
            self._looks[name] = 0  # The next attempt must fail too.
            raise _lost(self.cls, name)


class InnerAttributes:
    """The same for the objects within a stored value, such as those of a list."""

    def __init__(self) -> None:
        self._bytes = self._saves = 0

    @staticmethod
    def can_be_in(annotation: Any) -> bool:
        """Whether a value of this type holds objects that take attributes."""
        is_class = isinstance(annotation, type)
        return any(cls.__dictoffset__ for each in (hints_of(annotation).values() if is_class else [annotation]) for cls in _classes(each))

    def refuse_lost(self, value: Any, make: Callable[[Any], Any], forms: Sequence[Any], size: int) -> None:
        """An attribute that the stored objects have too, before or after the call, is made by its class."""
        self._saves += 1
        if self._bytes > _FIRST_BYTES and self._saves % _DEEP_SAMPLE:
            return
        self._bytes += size + 1
        try:
            lost = set(_inner_attributes(value))
            for form in forms:
                if lost and form is not None:
                    lost.difference_update(_inner_attributes(make(form)))
        except Exception:  # Whether the value can be stored is for its own check to say.
            return
        if lost:
            self._bytes = 0  # The next attempt must fail too.
            raise _lost(*min(lost, key=str))


class Shared:
    """The collections that the classes within an annotation have for all their objects.

    Without an annotation, items = [] is no field, and items.append sets no attribute that a call could notice. An empty
    collection is there to be filled. One with content may be a constant, so it is watched, unless its capitals say so.
    """

    def __init__(self, annotation: Any) -> None:
        self._watched: list[tuple[type, str, Any, Any]] = []
        for cls in _classes(annotation):
            for name, value in _unannotated(cls):
                if isinstance(value, _COLLECTIONS) and not name.startswith("__"):
                    if not value:
                        raise _shared(cls, name)
                    if not name.isupper():
                        self._watched.append((cls, name, value, _copied(value)))

    def __bool__(self) -> bool:
        return bool(self._watched)

    def refuse_changes(self) -> None:
        """After a change, the calls of all ids fail, because each of them could have seen it."""
        for cls, name, value, first in self._watched:
            if value != first:
                raise _shared(cls, name)


def _shared(cls: type, name: str) -> TypeError:
    advice = f"write {name}: TYPE = field(default_factory=…), or annotate it with ClassVar"
    return TypeError(f"{cls.__name__}.{name} has no annotation, so all ids would share it, and it would not be saved: {advice}")


def _copied(value: Any) -> Any:
    """A copy of nested collections. Other objects stay, because their copies need not be equal to them."""
    if isinstance(value, dict):
        return {key: _copied(each) for key, each in value.items()}
    return next((cls(map(_copied, value)) for cls in (list, set, deque) if isinstance(value, cls)), value)


def _unannotated(cls: type) -> Iterator[tuple[str, Any]]:
    """What a dataclass or a Struct, or a base of that kind, has without an annotation. Pydantic refuses that itself."""
    for base in cls.__mro__:
        if "__dataclass_fields__" in vars(base):  # It has each ClassVar too.
            yield from (item for item in vars(base).items() if item[0] not in vars(base)["__dataclass_fields__"])
        elif issubclass(base, Struct):
            with suppress(NameError):  # Since Python 3.14, annotations are evaluated here.
                yield from (item for item in vars(base).items() if item[0] not in get_annotations(base))


def _classes(annotation: Any) -> Iterator[Any]:
    """The classes with fields within an annotation."""
    found: dict[Any, None] = {each: None for each in declared(annotation) if isinstance(each, type) and get_origin(each) is None}
    return (each for each in found if fields_of(each) is not None)


def _inner_attributes(value: Any) -> Iterator[tuple[type, str]]:
    """The attributes that are no fields, of the objects within a value."""
    for _, part in parts(value):
        if (fields := fields_of(part.__class__)) is not None:
            names = getattr(part, "__dict__", {}).keys() - {"__orig_class__", *(each.name for each in fields)}
            yield from ((type(part), name) for name in names if not _is_cached(type(part), name))
        yield from _inner_attributes(part)


def _is_cached(cls: type, name: str) -> bool:
    """Whether the class computes the attribute at its first use, as cached_property does."""
    kind = type(getattr_static(cls, name, None))
    return hasattr(kind, "__get__") and not hasattr(kind, "__set__") and kind is not FunctionType


def _is_slot(cls: Any, name: str) -> bool:
    return isinstance(getattr_static(cls, name, None), MemberDescriptorType)


def _lost(cls: type, name: str) -> ValueError:
    advice = f"declare it as {name}: TYPE = DEFAULT, or if it may be lost, with field(default=None, init=False, compare=False)"
    return ValueError(f"{cls.__name__}.{name} is set, but is no field, so it cannot be saved: {advice}")


def _comes_with(make: Callable[[Any], Any], form: Any, name: str, attribute: Any) -> bool:
    try:
        made = getattr(make(form), name)
        # If two new objects differ too, as by a reading of the clock, nothing is known.
        return difference(attribute, made) is None or difference(made, getattr(make(form), name)) is not None
    except AttributeError:
        return False
    except (Exception, NotSent):  # Nothing is known, as of an attribute that contains itself.
        return True
