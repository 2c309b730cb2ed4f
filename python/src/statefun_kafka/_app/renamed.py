"""Fails a call at a stored state that the code may have renamed.

A function tells the names of its states when it asks for one. Two names are rivals if no version has told both.
A request has a mark for each rival of each state that its address has stored.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from .._codec.strays import REMOVED_KEYS, removed_keys
from .._wire.protobuf import field
from .windows.bound import BoundWindow

if TYPE_CHECKING:
    from .functions import Bound

MARK = b"statefun.kafka/rivals:"
"""How the name of a mark begins. The stored state, a comma and the rival follow."""


def names_of(bound: Bound) -> list[bytes]:
    """All states that a function takes or lets go. The states of windows and workflows are not the program's."""
    if bound.layout is None or bound.is_workflow or isinstance(bound, BoundWindow):
        return []
    return [*bound.specs, *(key.encode() for key in removed_keys(bound.layout.cls))]


def told_names(bound: Bound) -> list[bytes]:
    """The fields that tell these names, in an answer that asks for states."""
    return [field(b"\xaa\x06", name) for name in names_of(bound)]


def refuse_renamed(bound: Bound, states: Iterable[bytes]) -> None:
    """Looks for marks among the states of a request."""
    marks = [name.removeprefix(MARK).partition(b",") for name in states if name.startswith(MARK)]
    if not marks or bound.layout is None or not (names := names_of(bound)):
        return
    lost = [(stored.decode(), rival.decode()) for stored, _, rival in marks if rival in bound.specs and stored not in names]
    if lost:
        old, new = (sorted(set(each)) for each in zip(*lost, strict=True))
        raise ValueError(
            f"no field takes the stored state {' or '.join(old)}, and {' and '.join(new)} would begin with the default: "
            "give a renamed field its stored name with Annotated[…, sf.State(name=…)]. "
            f"List what was removed in __removed_keys__ of {bound.layout.cls.__name__}, or set {REMOVED_KEYS}={','.join(old)}"
        )
