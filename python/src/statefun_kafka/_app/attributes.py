"""Notices what a function sets on a stored object outside its fields, which is not saved."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from inspect import getattr_static
from types import MemberDescriptorType
from typing import Any, get_origin

from .._codec.classes import declared, fields_of, hints_of
from .._codec.round_trips import difference
from .._codec.write import parts
from .log import log
from .maps.entries import NotSent
from .unread import peek

# A class may make attributes itself, such as an index in __post_init__, and to compare one takes
# longer than most calls. So after this many comparisons, only one call in this many makes another.
_SAMPLE = 100

# A walk through a value takes far longer than its encoding. So the first saves of a field get one,
# up to so many bytes, and later only one save in so many.
_FIRST_BYTES, _DEEP_SAMPLE = 64 << 10, 1000


class Attributes:
    """The attributes of the objects of one class. A program may keep scratch values among
    them, so a lost one gets one warning, and fails no call."""

    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.settled = {each.name for each in fields_of(cls) or ()} | {"__orig_class__"}
        """The names that need no look: the fields, and those that have had their warning."""
        self.usual = sum(each.init and not _is_slot(cls, each.name) for each in fields_of(cls) or ())
        """An object with so many attributes has only fields. Counting is the cheapest test."""
        self._looks: Counter[str] = Counter()

    def need_look(self, value: Any) -> bool:
        """Whether an object has attributes that may be lost."""
        return not self.settled.issuperset(peek(value, "__dict__"))

    def warn_of_lost(self, value: Any, make: Callable[[Any], Any], forms: Sequence[Any]) -> None:
        """The forms are what is stored before and after the call, of which make makes objects.

        An attribute that the earlier object has too was not changed, and one that the later object
        has is not lost.
        """
        for name, attribute in list(peek(value, "__dict__").items()):
            if name in self.settled:
                continue
            looks = self._looks[name] = self._looks[name] + 1
            if (looks > _SAMPLE and looks % _SAMPLE) or any(_comes_with(make, each, name, attribute) for each in forms):
                continue
            self.settled.add(name)
            _warn(self.cls, name)


class InnerAttributes:
    """The same for the objects within a stored value, such as those of a list."""

    def __init__(self) -> None:
        self._named: set[tuple[type, str]] = set()
        self._bytes = self._saves = 0

    @staticmethod
    def can_be_in(annotation: Any) -> bool:
        """Whether a value of this type holds objects that take attributes."""
        is_class = isinstance(annotation, type)
        return any(cls.__dictoffset__ for each in (hints_of(annotation).values() if is_class else [annotation]) for cls in _classes(each))

    def warn_of_lost(self, value: Any, make: Callable[[Any], Any], stored: Any, data: bytes) -> None:
        """An attribute that the stored objects have too, before or after the call, is made by its class."""
        self._saves += 1
        if self._bytes > _FIRST_BYTES and self._saves % _DEEP_SAMPLE:
            return
        self._bytes += len(data)
        try:
            lost = set(_inner_attributes(value)) - self._named
            for form in data, stored:
                if lost and form is not None:
                    lost.difference_update(_inner_attributes(make(form)))
        except Exception:  # Whether the value can be stored is for its own check to say.
            return
        self._named |= lost
        for cls, name in sorted(lost, key=str):
            _warn(cls, name)


def warn_of_shared(annotation: Any) -> None:
    """Without an annotation, items = [] is no field, and items.append sets no attribute that a call
    could notice. A collection with content may be a constant, but an empty one is there to be filled."""
    for cls in _classes(annotation):
        if (annotated := getattr(cls, "__dataclass_fields__", None)) is None:  # It has each ClassVar too.
            continue
        for name, value in vars(cls).items():
            if isinstance(value, list | dict | set | deque) and not value and not name.startswith("__") and name not in annotated:
                log.warning(
                    "%s.%s has no annotation, so it is no field: all ids share it, and it is not saved. "
                    "Write %s: TYPE = field(default_factory=…), or annotate it with ClassVar",
                    cls.__name__,
                    name,
                    name,
                )


def _classes(annotation: Any) -> Iterator[Any]:
    """The classes with fields within an annotation."""
    found: dict[Any, None] = {each: None for each in declared(annotation) if isinstance(each, type) and get_origin(each) is None}
    return (each for each in found if fields_of(each) is not None)


def _inner_attributes(value: Any) -> Iterator[tuple[type, str]]:
    """The attributes that are no fields, of the objects within a value."""
    for _, part in parts(value):
        if (fields := fields_of(part.__class__)) is not None:
            names = getattr(part, "__dict__", {}).keys() - {"__orig_class__", *(each.name for each in fields)}
            yield from ((type(part), name) for name in names)
        yield from _inner_attributes(part)


def _is_slot(cls: Any, name: str) -> bool:
    return isinstance(getattr_static(cls, name, None), MemberDescriptorType)


def _warn(cls: type, name: str) -> None:
    advice = f"declare it in the class, as in {name}: TYPE = DEFAULT"
    log.warning("%s.%s is set, but is no field, so it is not saved: %s", cls.__name__, name, advice)


def _comes_with(make: Callable[[Any], Any], form: Any, name: str, attribute: Any) -> bool:
    try:
        return difference(attribute, vars(make(form))[name]) is None
    except KeyError:
        return False
    except (Exception, NotSent):  # Nothing is known, as of an attribute that contains itself.
        return True
