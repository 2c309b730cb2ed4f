"""Notices what a function sets on a stored object outside its fields, which is not saved."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from .._codec.classes import fields_of
from .._codec.round_trips import difference
from .log import log
from .maps.entries import NotSent
from .unread import peek

# A class may make attributes itself, such as an index in __post_init__, and to compare one takes
# longer than most calls. So after this many comparisons, only one call in this many makes another.
_SAMPLE = 100


class Attributes:
    """The attributes of the objects of one class. A released program may keep scratch values among
    them, so a lost one gets one warning, and fails no call."""

    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.settled = {each.name for each in fields_of(cls) or ()} | {"__orig_class__"}
        """The names that need no look: the fields, and those that have had their warning."""
        self.usual = sum(each.init for each in fields_of(cls) or ())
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
            log.warning(
                "%s.%s is set, but is no field, so it is not saved: declare it in the class, as in %s: TYPE = DEFAULT",
                self.cls.__name__,
                name,
                name,
            )


def _comes_with(make: Callable[[Any], Any], form: Any, name: str, attribute: Any) -> bool:
    try:
        return difference(attribute, vars(make(form))[name]) is None
    except KeyError:
        return False
    except (Exception, NotSent):  # Nothing is known, as of an attribute that contains itself.
        return True
