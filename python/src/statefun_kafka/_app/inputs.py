"""What reaches a function from outside the application: records of topics, web clients, and ticks of a schedule."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from .maps.prefetch import Prefetch
from .messages import Answer, Tick, WebRequest
from .state import Layout
from .topics import Topic
from .types import is_record, message_types

if TYPE_CHECKING:
    from .functions import Function

Missed = Literal["last", "all", "none"]
Receivers = Sequence["Function[Any] | str"] | None


class Inputs(NamedTuple):
    """The arguments of @app.function."""

    topics: tuple[Topic, ...]
    web: tuple[Any, ...]
    read: tuple[str, ...]
    cron: str | None
    zone: str | None
    missed: Missed | None
    prefetch: Prefetch | None = None
    sends_to: tuple[str, ...] | None = None
    times_out: tuple[str, ...] | None = None


def several(value: Any) -> tuple[Any, ...]:
    """The value of an argument that takes one text or class, or a list of them."""
    if isinstance(value, set | frozenset):  # its order changes from run to run, and so would the module
        if not all(isinstance(each, str) for each in value):
            raise TypeError("a set has no first class, which is that of a body in JSON: write a list, like web=[Subscribe, Cancel]")
        return tuple(sorted(value))
    return tuple(value) if isinstance(value, Iterable) and not isinstance(value, str | type) else (value,)


def receivers_in(functions: Receivers, argument: str = "sends_to") -> tuple[str, ...] | None:
    """The names in an argument that lists functions."""
    if functions is None:
        return None
    names: tuple[Any, ...] = tuple(getattr(each, "name", each) for each in functions) if isinstance(functions, list | tuple) else ("",)
    if not all(isinstance(each, str) and each for each in names):
        raise TypeError(f'{argument}={functions!r} is no list of functions: write, for example, {argument}=[order, "invoice"]')
    return names


def web_types(inputs: Inputs, namespace: str, takes: Collection[bytes] | None) -> list[str]:
    """The type names of the messages that web clients may send. The function takes those in takes; None means all."""
    names = []
    for cls in inputs.web:
        if cls in (Answer, Tick):
            raise TypeError(f"web has {cls.__name__}, which only the worker sends: remove it")
        if not isinstance(cls, type):
            raise TypeError(f"web has {cls!r}, which is no class: list the classes of messages, like web=[Subscribe, Cancel]")
        name = message_types(cls, namespace)[0].name
        if takes is not None and name.encode() not in takes:
            raise TypeError(f"web has {cls.__name__}, which the function does not take: add it to the annotation of its message")
        names.append(name)
    if WebRequest in inputs.web and len(inputs.web) > 1:
        raise TypeError("with WebRequest the function gets every request as a whole: write web=[sf.WebRequest], without other classes")
    if inputs.web and not is_record(inputs.web[0]):
        raise TypeError(f"a body in JSON is of the first class in web, so that cannot be {inputs.web[0].__name__}: begin with a dataclass")
    return list(dict.fromkeys(names))


def check_read(inputs: Inputs, layout: Layout | None) -> None:
    """Refuses names that are no states of the function. A worker cannot tell them from states without a value."""
    stored = {cell.attribute: cell.name.decode() for cell in layout.cells} if layout else {}
    for name in inputs.read:
        if name in stored.values():
            continue
        if layout and any(name in (cell.attribute, cell.name.decode()) for cell in layout.maps):
            raise TypeError(f"read has {name!r}, but web clients cannot read a Map: let the function reply with the entries, with web=[…]")
        if not stored:
            raise TypeError(f"read has {name!r}, but the function has no state: declare it with ctx: Context[…]")
        if name in stored:
            raise ValueError(f"read has {name!r}, which is stored and read under the name {stored[name]!r}: write that name")
        raise ValueError(f"read has {name!r}, which is no state: choose from read={list(stored.values())}")


def check_schedule(inputs: Inputs, takes_ticks: bool) -> None:
    """Refuses a schedule whose ticks would fail. The worker checks the expression and the zone."""
    example = 'cron="30 2 * * mon-fri", zone="Europe/Berlin"'
    if inputs.cron is None:
        if inputs.zone is not None or inputs.missed is not None:
            raise TypeError(f"zone and missed belong to a schedule: write, for example, {example}")
        return
    if not isinstance(inputs.cron, str) or not isinstance(inputs.zone, str | None):
        raise TypeError(f"cron and zone are texts: write, for example, {example}")
    if inputs.missed not in (None, "last", "all", "none"):
        raise ValueError(f'missed={inputs.missed!r} is no rule: write missed="last", "all" or "none"')
    if not takes_ticks:
        raise TypeError("it has a schedule, but takes no ticks: add sf.Tick to the annotation of its message")
