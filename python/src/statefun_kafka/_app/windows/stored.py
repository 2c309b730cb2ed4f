"""The states and the timers of windows. The Go SDK reads and writes the same."""

from __future__ import annotations

from dataclasses import field, make_dataclass
from typing import Annotated

import msgspec

from ..._codec.write import to_json
from ..._wire import protobuf
from ..maps.map import Map
from ..messages import MILLISECOND
from ..state import Layout, State
from .settings import Bounds

_TIMER = protobuf.value_head("statefun.window/Timer")
_ENTRY = "statefun.window/Entry"
_ENTRIES = "statefun.window/Entries"


class Entry(msgspec.Struct, gc=False, omit_defaults=True):
    """A stored window. Its value stays encoded until a message needs it."""

    start: int
    end: int
    revision: int  # of the next result
    early: bool  # whether a timer for an early result waits
    value: msgspec.Raw = msgspec.Raw()
    skipped: bool = False  # whether the closing timer was skipped, so that the value has had no final result
    replaced: int = 0  # how many closing timers, besides the last, can still be replayed
    part: str = ""  # the id of the first message, if the window began with parts=True


class Timer(msgspec.Struct, gc=False):
    """Asks for a result. A timer for an early result counts only while the window has its revision."""

    start: int
    end: int
    revision: int
    final: bool


class Skipped(Timer, gc=False):
    """The worker's notice that a timer has left its queue. Its dead letter may still be replayed."""

    checksum: int = 0  # of the value at that time


class Dropped(Timer, gc=False):
    """Follows Skipped when no replay can come any more."""


class Missing(Timer, gc=False):
    """The worker's notice that an operator has written the window, which may thus have no timer."""


read_entries = msgspec.json.Decoder(list[Entry]).decode
TIMER_READERS = {f"statefun.window/{c.__name__}".encode(): msgspec.json.Decoder(c).decode for c in (Timer, Skipped, Dropped, Missing)}


def write_timer(timer: Timer) -> bytes:
    """The timer as a TypedValue without headers."""
    return _TIMER + protobuf.field(b"\x1a", to_json(timer))


def layout_of(namespace: str, keep: int | None) -> Layout:
    """A window is in one of three states.

    The newest open windows are a plain state, which comes with each call, so most messages need no further request. The other open
    windows are in a map, because old data can open any number of them. Neither state expires, so no wait loses a result.
    """
    expiry = None if keep is None else max(keep, 1) * MILLISECOND
    fields = [
        ("recent_windows", Annotated[list[Entry], State(type=_ENTRIES)], field(default_factory=list)),
        ("open_windows", Annotated[Map[Bounds, Entry], State(type=_ENTRY)], field(default_factory=Map)),
        ("closed_windows", Annotated[Map[Bounds, Entry], State(type=_ENTRY, expire_after_write=expiry)], field(default_factory=Map)),
    ]
    return Layout(make_dataclass("Windows", fields), namespace)
