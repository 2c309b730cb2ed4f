"""What a workflow stores. This is a stored format: docs/internals/architecture.md describes it, and internal/protocol/workflow reads it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from hashlib import blake2b
from typing import Annotated, NamedTuple

import msgspec

from .._app.state import State
from .._app.types import typename
from ._messages import Status

FORMAT = 2

# The types of stored messages.
CANCEL = "statefun.workflow/Cancel"
FAILURE = "statefun.workflow/Failure"
JSON = "json"  # what a step function has returned

AGAIN = "statefun.workflow/again"  # the header of a start that begins a new run if the last one has failed

KEEP, REPEAT = "keep", "repeat"  # see Entry.retry


class Room(NamedTuple):
    """How many bytes a journal may have."""

    steps: int  # no step begins in a larger journal
    results: int  # no result is added beyond it
    undo: int  # both, for steps that handle an exception


# A replay has to refuse the same steps as the run did, so these numbers are a part of the format. Undoing has as much room as all else
# together. A journal of format 1 is one state, which with CALLERS_BYTES stays below Kafka's default max.message.bytes. One of format 2
# moves to the history in one answer, which may have 32 MiB.
ROOM = {1: Room(384 << 10, 448 << 10, 896 << 10), 2: Room(8 << 20, 9 << 20, 18 << 20)}
STEP_BYTES = 112  # of a step, besides its name and its result
DRAWN_BYTES = 20  # of Entry.drawn

CALLERS_BYTES = 64 << 10
CALLERS = 128  # each gets the result, and the worker takes an answer of 32 MiB
MESSAGE_BYTES = 128 << 10  # of a start, a signal, a result, or what a run shows
INBOX_BYTES = 128 << 10  # further signals wait as delayed messages
AWAY_BYTES = 16 << 20  # of those

NO_JSON = msgspec.Raw()  # a field is left out only if it has this very object
IN_VALUE = msgspec.Raw(b"true")  # see Packed.seen


class Caller(msgspec.Struct, omit_defaults=True):
    """Somebody who waits for a reply."""

    function: str
    id: str
    message: str  # the id of the message, of which that of the reply comes
    call: str = ""  # the step of a workflow that the reply has to name
    waiting: str = ""  # the addresses that wait for this caller, and the caller

    def was_retried(self) -> bool:
        """Whether it is a run that has had a Retry: see Journal.tag."""
        return self.call.split(".")[2:3] not in ([], ["0"])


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
    seen: msgspec.Raw = NO_JSON  # the value as the run sees it, or true if value has that form
    added: int = 0  # the bytes of fields that its class has got since, which must not make a replay find the journal full

    def size(self) -> int:
        """About how many bytes it takes."""
        return len(self.type) + len(self.value) + len(self.data) * 4 // 3 - self.added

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
    due: int = 0  # of a timer, or of the pause before the next attempt
    left: bool = False  # a time-out whose block was left in time, or a step that was taken back
    done: int = 0  # which result of the run its result was
    at: int = 0
    result: Packed | None = None
    full: bool = False  # the journal had no room for the result
    n: int = 0  # its index, from format 2 on
    undo: bool = False  # it began while an exception was handled
    given: int = 0  # the mark of the arguments of a step function: see _order
    failures: int = 0  # of the attempts of a step function
    round: int = 0  # how many requests it has made before the present one
    error: str = ""  # of the last attempt that was repeated
    took: int = 0  # the milliseconds of the last attempt
    key: str = ""  # the name of which its key comes, if that is another one: see _keys
    arguments: str = ""  # a digest of all arguments of a step function, which no replay compares
    held: bool = False  # the limit of a gather has kept its first attempt back
    retry: str = ""  # in a history, what a retry from the failed step does with it, whatever its turn is: see _branches
    drawn: int = 0  # a checksum of the ids that wf.uuid has given between the step before it and this one
    aside: dict[str, Entry] | None = None  # in the line of the start, Journal.aside

    def kind(self) -> str:
        """The first word of its name."""
        return self.name.partition(" ")[0]

    def asks(self) -> bool:
        """Whether it has somebody do something, and waits for the outcome."""
        return self.name.startswith(("run ", "call ", "request "))

    def is_open(self) -> bool:
        """Whether it has no result, and was not given up."""
        return not self.done and not self.left

    def reopened(self) -> Entry:
        """The entry as it was when the step began."""
        due = 0 if self.asks() else self.due
        return msgspec.structs.replace(
            self, due=due, left=False, done=0, at=0, result=None, full=False, failures=0, round=0, error="", took=0, retry=""
        )


class End(msgspec.Struct, omit_defaults=True):
    """How a run has ended, for the worker's list of runs."""

    run: str
    state: str
    at: int
    began: int
    epoch: int = 0
    reason: str = ""
    version: str = ""
    step: str = ""  # the one that has failed, or else the last one
    steps: int = 0
    cancel: bool = False  # as in Ended
    first: str = ""  # as in Journal

    def cut(self, length: int) -> End:
        """Itself, with texts of at most so many characters."""
        if len(self.reason) <= length and len(self.step) <= length:
            return self
        return msgspec.structs.replace(self, reason=self.reason[:length], step=self.step[:length])


class Journal(msgspec.Struct, omit_defaults=True):
    """The steps of a run. In a state, it has only those that are not in its pages: see _pages."""

    format: int
    run: str
    began: int
    asked: str  # digests of the first start, of which a repeated start has at least one
    start: Packed
    waiting: str = ""
    callers: list[Caller] = []
    steps: list[Entry] = []
    rules: int = 0  # the format in which the run began, if that is an older one
    epoch: int = 0  # how often the run was retried
    renewed: dict[str, int] = {}  # the steps that have got a new key, and in which epoch
    first: str = ""  # after wf.restart, the run that the start has begun
    cancelled: bool = False  # the code has gone on after a Cancel, and has then restarted
    reverted: bool = False  # so timers of later steps may exist already
    pages: list[int] = []  # their sizes
    sum: int = 0  # their CRC-32
    lines: int = 0  # in them
    end: End | None = None  # only in a history
    unread: list[Packed] = []  # in a history, the signals that the run had not received
    ahead: int = 0  # how many of those came before its end, and so before those that go round
    round: Inbox | None = None  # in a history, the inbox without its signals, if further ones go round
    earlier: list[Journal] = []  # in a history: see _histories
    aside: dict[str, Entry] | None = None  # by key, the steps that a retry has cut off, and that do not repeat: see _branches

    def tag(self, index: int) -> str:
        """The text by which a reply names a step. That of an earlier epoch or attempt names none."""
        round = self.steps[index].round
        return f"{self.run}.{index}.{self.epoch}.{round}" if self.epoch or round else f"{self.run}.{index}"

    def raise_format(self) -> None:
        """Keeps an older SDK from a run that gets what that SDK would misread. The run keeps the rules with which it began."""
        if self.format < FORMAT:
            self.rules, self.format = self.format, FORMAT
            for index, entry in enumerate(self.steps):
                entry.n = index

    def without_pages(self) -> Journal:
        """A whole journal, to be stored in another place."""
        return msgspec.structs.replace(self, pages=[], sum=0, lines=0)


class History(Journal):
    """The journal of a run that has ended."""


class Inbox(msgspec.Struct, omit_defaults=True):
    """Signals that were not received yet, and starts that wait for their turn."""

    id: str  # tells its delayed messages from those of an inbox that has expired
    signals: list[Packed] = []
    size: int = 0
    left: dict[str, int] = {}  # by type, how many were sent round as delayed messages
    back: dict[str, int] = {}  # how many of those were taken in, which happens in their order
    away: int = 0  # the bytes of the others
    probing: bool = False  # a signal waits for a probe, which is on its way
    former: str = ""  # its id before an import or a revert
    unheard: dict[str, int] = {}  # by type, the number of a signal that went round while the run was failed, and has not come since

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
    run: str = ""
    first: str = ""  # as in Journal
    cancel: bool = False  # a Cancel has come, and has not been the cause of the end
    failure: Packed | None = None  # the result with its exception's class and attributes, which an older SDK would show to web clients
    ends: list[End] = []  # of all runs that have ended in the call that wrote it

    def explained(self, reason: str) -> str:
        """The reason for the status, which never hides a Cancel."""
        if not self.cancel:
            return reason
        return f"{reason} (it was also cancelled)" if reason else "it was cancelled, but has gone on to its end"


@typename("statefun.workflow/Retry")
@dataclass
class Retry:
    """Lets a failed or cancelled run go on from a step, by default from the one that has failed. The steps keep their keys."""

    step: str = ""
    new_key: bool = False
    """Gives that step another key, for a service that remembers its refusal."""
    force: bool = False
    """Also if the run has undone steps, is done, or has got a Cancel that did not end it."""
    run: str = ""
    """With epoch, it names the history that is meant, so that the same message again does nothing."""
    epoch: int = 0


@typename("statefun.workflow/Wake")
class Wake(msgspec.Struct, omit_defaults=True):
    """What a workflow sends to itself: the end of a timer, a probe, or a signal for which the inbox had no room."""

    step: str = ""
    inbox: str = ""
    number: int = 0
    signal: Packed | None = None
    lost: str = ""  # of the worker: the tag of a step whose timer, request or reply may be lost, or * for all
    run: str = ""  # with *, the run that is meant
    steps: int | None = None  # with *, how many steps it had then


@cache
def states_class(keep: timedelta, keep_failed: timedelta) -> type:
    """The states of a workflow. A state expires always or never, so the signals that wait for a start have a state of their own."""
    states = [
        ("status", Status, None),
        ("journal", Journal, None),
        ("inbox", Inbox, None),
        ("ended", Ended, keep),
        ("early", Inbox, keep),
        ("history", History, keep_failed),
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
