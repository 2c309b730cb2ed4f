"""A window as a program and type checkers see it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

from ..context import Context
from ..functions import Accepted, Function

M = TypeVar("M")
Added = TypeVar("Added", contravariant=True)
V = TypeVar("V", covariant=True)


@dataclass(frozen=True)
class Window(Generic[V]):
    """A result of a window of one id: the value of the messages with start <= time < end. Both bounds are in UTC."""

    start: datetime
    end: datetime
    value: V
    """A copy, so a change of it is not saved."""
    revision: int = 0
    """How many results this window has had before. Each result has the whole value, and replaces the earlier ones."""
    final: bool = True
    """False for an early result. A late message can still correct a final result."""

    @property
    def part(self) -> str:
        """With parts=True, the id of the message that began the stored window.

        After keep, a late message begins a new part, with an empty value and revision 0. Keep the
        highest revision of each part, and combine the parts. A window that began without parts=True
        has the part "".
        """
        raise AttributeError("this result has no part: give @app.window parts=True")


@dataclass(frozen=True)
class WindowWithPart(Window[V]):
    """Only here is the part a field, so that other results have no such key in their JSON."""

    part: str = ""


class Adds(Protocol[Added]):
    """The value of a window."""

    def add(self, message: Added, /) -> object: ...


A = TypeVar("A", bound=Adds[Any])


class WindowFunction(Function[Any], Generic[V]):
    """A function that takes the messages which its value can add."""

    __slots__ = ()

    if TYPE_CHECKING:

        def __call__(self: WindowFunction[Adds[M]], message: M, /) -> Accepted[object]: ...


class WindowDecorator(Protocol):
    """What @app.window(…) gives."""

    def __call__(self, call: Callable[[Context[None], Window[A]], Awaitable[None] | None], /) -> WindowFunction[A]: ...
