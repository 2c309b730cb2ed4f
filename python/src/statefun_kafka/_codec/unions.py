"""The Shape of a union: to which branch a value belongs."""

from __future__ import annotations

import contextlib
import enum
import re
import types
from datetime import date
from functools import cached_property
from typing import Any, NamedTuple, get_origin

from .invalid import REFUSALS, WrongValue, short
from .objects import TYPE, Record, named
from .shapes import Broken, Entries, Items, Made, Memo, Mode, Row, Shape, labelled, plain


class _Fit(NamedTuple):
    """A value that a branch has read."""

    fixed: Any
    made: Any
    certain: bool = False  # the branch is known by something that pydantic does not look at


class Choice(Shape):
    """A union."""

    def __init__(self, annotation: Any, mode: Mode, branches: list[Shape], *, optional: bool, chosen_by_program: bool) -> None:
        """None is not among the branches."""
        super().__init__(annotation, mode)
        self.branches = self.parts = branches
        self.optional = optional
        self.records = [each for each in branches if isinstance(each, Record)]
        self.chosen_by_program = chosen_by_program
        self._lenient = chosen_by_program or mode is Mode.VALIDATOR
        self.same = frozenset([type(None)] if optional else [])
        # A call less for each level lets a message be twice as deep. Lists and maps do not know Avro's wrapper.
        if len(branches) == 1 and not isinstance(only := branches[0], Entries | Items | Row):
            self.same |= only.same
            self.fix = only.fix  # type: ignore[method-assign]

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is dict and len(value) == 1 and self.mode is not Mode.VALIDATOR and (branches := self._wrapped(value, memo)):
            (value,) = value.values()
            return self._result(self._choose(branches, value, memo)._replace(certain=True))
        if len(self.branches) == 1:
            return self.branches[0].fix(value, memo)
        if type(value) is Broken:  # pydantic might give the NaN of a float to a branch for texts
            raise ValueError(value.why)
        own = [each for each in self.branches if type(value) in each.kinds]
        if len(own) == 1 and not self.builds:
            return own[0].fix(value, memo)
        if self.mode is Mode.MSGSPEC or not own or (type(value) in (dict, list) and self._with_classes):
            try:
                return self._result(self._choose(own or self.branches, value, memo))
            except REFUSALS:
                if self.mode is Mode.MSGSPEC or (own and not self._lenient):
                    raise
        return plain(value)  # pydantic chooses

    @cached_property
    def _with_classes(self) -> list[Shape]:
        """The branches that are or hold a class."""
        return [branch for branch in self.branches if any(isinstance(each, Record) for each in branch.within())]

    def _wrapped(self, value: dict[str, Any], memo: Memo) -> list[Shape]:
        """The branches that an object with one key selects, if it is Avro's wrapper and not itself the value."""
        ((label, inner),) = value.items()
        branches = labelled(self.branches, label)
        if type(inner) is not str and "." in str(label):  # an enum or a fixed is a text
            branches = [each for each in branches if each in self.records]
        if label != "string":  # a text stands in for a time or an enum only if the union has none
            others = [each for each in branches if getattr(each, "cls", None) is not str]
            branches = others if type(inner) is not str or any(str in each.kinds for each in others) else branches
        if not branches or any(each.plan(value).known for each in self.records):
            return []
        maps = [each for each in self.branches if dict in each.kinds and not isinstance(each, Record)]
        if not self.builds and any(isinstance(_attempt(each, value, memo), _Fit) for each in maps):
            return []
        return branches

    def _choose(self, branches: list[Shape], value: Any, memo: Memo) -> _Fit:
        """The value as the one branch has it that it belongs to."""
        is_named = False
        if type(value) is dict:
            branches, is_named = self._candidates(branches, value, memo)
        else:
            branches = [each for each in branches if type(value) in each.kinds] or branches
            branches = sorted(branches, key=lambda each: (each.kinds[0] is not type(value), _takes_much(each, value)))
        outcomes = {each: _attempt(each, value, memo) for each in branches}
        fits = {each: outcome for each, outcome in outcomes.items() if isinstance(outcome, _Fit)}
        if not fits:
            raise _none_fits(outcomes)
        # An empty list or map is the same in each branch, and of texts only two enums are rivals: else the order of the union decides.
        differs = type(value) in (dict, list) and (value or (type(value) is dict and self.records))
        rivals = {each: fit for each, fit in fits.items() if differs or isinstance(fit.made, enum.Enum)}
        first = next(iter(fits))
        if len(rivals) < 2 or first not in rivals:
            # Without the keys that a class ignores, pydantic might take the object for a map.
            beside_map = isinstance(first, Record) and any(isinstance(each, Entries) for each in outcomes)
            return fits[first]._replace(certain=is_named or beside_map or isinstance(fits[first].made, enum.Enum))
        if differs and self.mode is not Mode.MSGSPEC and len(rivals.keys() & self._with_classes) < 2:
            return self._as_pydantic_chooses(rivals, plain(value))
        return rivals[self._best(list(rivals), value)]._replace(certain=True)

    def _candidates(self, branches: list[Shape], value: dict[str, Any], memo: Memo) -> tuple[list[Shape], bool]:
        """The branches that the keys of an object allow, and whether it names them."""
        records = [each for each in branches if isinstance(each, Record)]
        if len(tagged := [each for each in records if each.tag and value.get(each.tag[0]) == each.tag[1]]) == 1:
            return list(tagged), False
        known = {each: each.plan(value).known for each in records}
        if TYPE in value and not any(TYPE in each for each in known.values()):
            if found := named(records, value[TYPE]):
                return list(found), True
            if len(records) > 1 and not any(dict in each.kinds for each in branches if each not in known):
                raise ValueError(f'"{TYPE}" is {short(str(value[TYPE]), 60)}, and the classes are {", ".join(map(_name, records))}')

        def rules_out(other: Record, record: Record) -> bool:
            if self._lenient or not known[record] < known[other]:
                return False
            # A model that lacks a key, or refuses a value that the smaller one has a field for, is not what the object is.
            outcome = _attempt(other, value, memo) if self.mode is Mode.PYDANTIC else None
            further = {name for key, name, _, _ in other.plan(value).steps if key not in known[record]}
            return not isinstance(outcome, WrongValue) or re.split(r"[.[]", outcome.path[1:])[0] in further

        ruled_out = [each for each in records if any(rules_out(other, each) for other in records)]
        return [each for each in branches if each not in ruled_out], False

    def _as_pydantic_chooses(self, rivals: dict[Shape, _Fit], value: Any) -> _Fit:
        """Decides a union such as Paid | dict, in which a map or a list takes what is no Paid."""
        made = self.make(value)
        for each in rivals.keys() & self._with_classes:
            with contextlib.suppress(*REFUSALS):
                if each.make(value) == made:
                    return rivals[each]._replace(certain=True)
        return _Fit(value, made)

    def _best(self, rivals: list[Shape], value: Any) -> Shape:
        """The one of several branches that read a value."""
        records = [each for each in rivals if isinstance(each, Record)]
        if len(records) == len(rivals) or (len(records) > 1 and self.mode is not Mode.MSGSPEC):
            if self.mode is not Mode.MSGSPEC and len({each.plan(value).known for each in records}) == 1:
                records = [each for each in records if each.takes_unconverted(value)] or records
            best = records if len(records) == 1 else [each for each in records if each.plan(value).complete]
            if len(best) == 1:
                return best[0]
        hint = f': name the class with "{TYPE}"' if type(value) is dict else ""
        raise ValueError(f"it may be {' or '.join(map(_name, rivals))}{hint}")

    def _result(self, fit: _Fit) -> Any:
        if self.mode is Mode.MSGSPEC:
            return fit.made if self.builds and len(self.branches) > 1 else fit.fixed
        return Made(fit.made) if fit.certain and not self._lenient and len(self.branches) > 1 else fit.fixed

    @cached_property
    def target(self) -> Any:
        if not self.builds:
            return self.annotation
        only = self.branches[0].target if len(self.branches) == 1 else Any
        return Any if only is Any else only | types.NoneType


def _takes_much(shape: Shape, value: Any) -> bool:
    """Whether a branch is to be tried last. Most texts are base64 too, null is an empty list or map, and a midnight is a date."""
    cls = getattr(shape, "cls", None)
    return isinstance(shape, Entries | Items) or cls in (bytes, bytearray) or (cls is date and type(value) is str and ":" in value)


def _attempt(shape: Shape, value: Any, memo: Memo) -> Any:
    """What fix and make of a branch give, or why the branch refuses the value."""
    key = id(shape), id(value)
    if key not in memo:
        try:
            fixed = shape.fix(value, memo)
            memo[key] = value, _Fit(fixed, shape.make(fixed))  # the value is kept so that no other gets its id
        except REFUSALS as error:
            if not isinstance(wrong := WrongValue.at("", error), WrongValue):
                raise wrong from None
            memo[key] = value, wrong
    return memo[key][1]


def _none_fits(outcomes: dict[Shape, WrongValue]) -> WrongValue:
    """The error of the branch that has come farthest."""
    shape, error = max(outcomes.items(), key=lambda each: len(each[1].path))
    if len(outcomes) == 1 or error.path:
        return error
    return WrongValue("", f"it is none of {', '.join(map(_name, outcomes))}. As {_name(shape)}: {error.cause}")


def _name(shape: Shape) -> str:
    cls = getattr(shape, "cls", None) or get_origin(shape.annotation) or shape.annotation
    return str(getattr(cls, "__name__", cls))
