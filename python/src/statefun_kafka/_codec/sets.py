"""Sets that have the same order in each process. That of Python's own sets comes of hashes, which differ between processes."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from typing import Any

from .classes import fields_of


def rank(member: Any) -> tuple[str, Any]:
    """The key by which members of any classes are sorted. Journals depend on this order, so it must never change."""
    if isinstance(member, enum.Enum):
        return rank(member.value)
    if isinstance(member, str):
        return "text", member
    if isinstance(member, int | float | Decimal) and member == member:
        return "number", member
    if isinstance(member, tuple | list):
        return "parts", [rank(each) for each in member]
    if isinstance(member, frozenset):
        return "parts", sorted(map(rank, member))
    if isinstance(member, dict):
        return "parts", sorted(map(rank, member.items()))
    if (fields := fields_of(member.__class__)) is not None:
        return "parts", [*(rank(getattr(member, each.name, None)) for each in fields), rank(type(member).__name__)]
    if hasattr(member, "get_secret_value"):
        return rank(member.get_secret_value())
    cls: Any = type(member)
    if cls.__str__ is object.__str__ and cls.__repr__ is object.__repr__:  # its text would have its address
        return rank(getattr(member, "__dict__", None))
    return "other", str(member)


def _listed(members: Iterable[Any]) -> str:
    return "{" + ", ".join(map(repr, members)) + "}"


class SortedSet(set[Any]):
    """A set that gives its members in sorted order, as do the sets that its methods and operators make."""

    __slots__ = ()

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=rank))

    def __repr__(self) -> str:
        return _listed(self) if self else "set()"

    def pop(self) -> Any:
        """Takes out the first member."""
        if not self:
            return super().pop()
        self.remove(first := min(super().__iter__(), key=rank))
        return first


class SortedFrozenSet(frozenset[Any]):
    """The same for a frozenset."""

    __slots__ = ()

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=rank))

    def __repr__(self) -> str:
        return f"frozenset({_listed(self) if self else ''})"


def _staying_sorted(cls: Any, method: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *sets: made if (made := method(*sets)) is NotImplemented else cls(made)


_OPERATORS = [f"__{side}{name}__" for name in ("or", "and", "sub", "xor") for side in ("", "r")]
for _cls in (SortedSet, SortedFrozenSet):
    for _name in ("copy", "union", "intersection", "difference", "symmetric_difference", *_OPERATORS):
        setattr(_cls, _name, _staying_sorted(_cls, getattr(_cls, _name)))
