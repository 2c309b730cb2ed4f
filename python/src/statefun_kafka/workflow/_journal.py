"""What a workflow stores. This is a stored format: docs/internals/architecture.md describes it, and internal/protocol/workflow reads it."""

from __future__ import annotations

from datetime import timedelta
from functools import cache
from hashlib import blake2b
from typing import Annotated

import msgspec

from .._app.state import State
from .._app.types import typename
from ._messages import Status

FORMAT = 1

AGAIN = "statefun.workflow/again"  # the header of a start that begins a new run if the last one has failed

# A replay has to refuse the same steps as the run did, so these numbers are a part of the format. Undoing has as much room as all else
# together, and the sum with CALLERS_BYTES stays below Kafka's default max.message.bytes.
STEPS_BYTES = 384 << 10  # no step begins in a larger journal
RESULTS_BYTES = 448 << 10  # no result is added beyond it
UNDO_BYTES = 896 << 10  # both, for steps that handle an exception
STEP_BYTES = 112  # of a step, besides its name and its result

CALLERS_BYTES = 64 << 10
CALLERS = 128  # each gets the result, and the worker takes an answer of 32 MiB
MESSAGE_BYTES = 128 << 10  # of a start, a signal, a result, or what a run shows
INBOX_BYTES = 128 << 10  # further signals wait as delayed messages
AWAY_BYTES = 16 << 20  # of those

NO_JSON = msgspec.Raw()  # a field is left out only if it has this very object


class Caller(msgspec.Struct, omit_defaults=True):
    """Somebody who waits for a reply."""

    function: str
    id: str
    message: str  # the id of the message, of which that of the reply comes
    call: str = ""  # the step of a workflow that the reply has to name
    waiting: str = ""  # the addresses that wait for this caller, and the caller


# Packed and Entry are never in a cycle, so the garbage collector need not visit the many that each replay makes.
class Packed(msgspec.Struct, omit_defaults=True, gc=False):
    """A message. It is JSON where it can be, so that an operator can read it."""

    type: str
    value: msgspec.Raw = NO_JSON
    data: bytes = msgspec.field(default=b"", name="bytes")
    run: str = ""  # of a start that waits for its turn
    caller: Caller | None = None  # of such a start too
    at: int = 0  # the time of a signal or a start, while it is in the inbox
    source: str = ""  # a digest of the sender or the partition of such a signal

    def size(self) -> int:
        """About how many bytes it takes."""
        return len(self.type) + len(self.value) + len(self.data) * 4 // 3

    def limited(self, what: str) -> Packed:
        """Itself, unless the code has made it too large."""
        if self.size() > MESSAGE_BYTES:
            raise ValueError(f"{what} has {self.size()} bytes, and may have {MESSAGE_BYTES}: publish the data, and say where it is")
        return self


class Entry(msgspec.Struct, omit_defaults=True, gc=False):
    """A step."""

    name: str
    turn: int = 0  # how many results had come when it began
    input: str = ""  # a digest of what it has sent
    due: int = 0  # of a timer
    left: bool = False  # a time-out whose block was left in time
    done: int = 0  # which result of the run its result was
    at: int = 0
    result: Packed | None = None
    full: bool = False  # the journal had no room for the result


class Journal(msgspec.Struct, omit_defaults=True):
    """A run that has not ended."""

    format: int
    run: str
    began: int
    asked: str  # digests of the first start, of which a repeated start has at least one
    start: Packed
    waiting: str = ""
    callers: list[Caller] = []
    steps: list[Entry] = []


class Inbox(msgspec.Struct, omit_defaults=True):
    """Signals that were not received yet, and starts that wait for their turn."""

    id: str  # tells its delayed messages from those of an inbox that has expired
    signals: list[Packed] = []
    size: int = 0
    left: dict[str, int] = {}  # by type, how many were sent round as delayed messages
    back: dict[str, int] = {}  # how many of those were taken in, which happens in their order
    away: int = 0  # the bytes of the others
    probing: bool = False  # a signal waits for a probe, which is on its way

    def count(self) -> int:
        """How many wait, here or on their way round."""
        return len(self.signals) + sum(self.left.values()) - sum(self.back.values())


class Ended(msgspec.Struct, omit_defaults=True):
    """What is kept of a run."""

    state: str
    at: int
    asked: str
    result: Packed | None = None
    unread: int = 0
    shown: msgspec.Raw = NO_JSON


@typename("statefun.workflow/Wake")
class Wake(msgspec.Struct, omit_defaults=True):
    """What a workflow sends to itself: the end of a timer, a probe, or a signal for which the inbox had no room."""

    step: str = ""
    inbox: str = ""
    number: int = 0
    signal: Packed | None = None


@cache
def states_class(keep: timedelta) -> type:
    """The states of a workflow. A state expires always or never, so the signals that wait for a start have a state of their own."""
    states = [
        ("status", Status, None),
        ("journal", Journal, None),
        ("inbox", Inbox, None),
        ("ended", Ended, keep),
        ("early", Inbox, keep),
    ]
    fields = [
        (name, Annotated[cls | None, State(type=f"statefun.workflow/{cls.__name__}", expire_after_write=expires)], None)
        for name, cls, expires in states
    ]
    return msgspec.defstruct("WorkflowState", fields)


_HASHES = {size: blake2b(digest_size=size) for size in (8, 12, 16)}  # to copy one takes less than half the time of making one


def digest(data: bytes, size: int = 8) -> str:
    """A hash of so many bytes, as text."""
    hash = _HASHES[size].copy()
    hash.update(data)
    return hash.hexdigest()
