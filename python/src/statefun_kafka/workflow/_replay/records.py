"""Steps and branches in memory. These are plain data, which all parts of a run share, and which a replay makes again."""

from collections.abc import Callable, Coroutine, Sequence
from contextvars import Context, copy_context
from types import FrameType
from typing import Any

import msgspec

from ..._codec.kept import Keeper
from .._format.names import BranchPath
from .._format.values import Kinds

Callee = tuple[str, str]  # the function and the id that a wf.call asks
_ROOT = BranchPath()


class StepRecord(msgspec.Struct, eq=False):
    """Something that a branch can wait for: a step, or the end of another branch."""

    index: int = -1  # of its entry, if the journal has one
    kinds: Kinds | None = None  # the classes that its result may have
    callee: Callee | None = None
    protected: bool = False  # it compensates or is shielded, and so may use Room.compensation
    block: str = ""  # FINALLY or EXCEPT, for a new step whose key has a scope
    reader: Keeper | None = None  # for the result of a wf.run, while the step is open
    is_passive: bool = False  # a sleep or a receive, behind which no work is under way
    has_timed_out: bool = False  # a time-out has interrupted a wait for it
    may_overlap: bool = False  # a request that need not wait for earlier requests of its address
    cancel_callee: Callable[[], None] | None = None  # for wf.call(cancel=True), until it is used
    done: int = 0  # Entry.done, or -1 for an end that the journal does not have
    value: Any = None
    error: BaseException | None = None
    raised_at: int = 0  # how many steps had begun when the code first got the error
    waiters: dict["Branch", None] = {}  # an ordered set
    is_awaited: bool = False  # the code has awaited or cancelled it, or has given it to wf.first or wf.gather
    timeouts: Sequence["StepRecord"] = ()  # for wf.run, the timers of the blocks in which it began


class Deadline(msgspec.Struct):
    """A block of wf.timeout. It does not interrupt an except or a finally that was entered within the block."""

    timer: StepRecord
    handling: BaseException | None  # the exception that the code was handling when the block began
    finally_depth: int  # at that moment too


class Branch(msgspec.Struct, eq=False):
    """A coroutine of a run: the workflow itself, or one argument of wf.gather."""

    code: Coroutine[Any, Any, Any]
    path: BranchPath = _ROOT
    context: Context = msgspec.field(default_factory=copy_context)  # its own context variables, as in asyncio
    end: StepRecord = msgspec.field(default_factory=StepRecord)  # gets what the code returns or raises
    on_end: Callable[["Branch"], None] | None = None
    callers: Sequence[FrameType] = ()  # the frames that wait for it in wf.gather
    first_turn: int = 0
    waits: tuple[StepRecord, ...] = ()
    deadlines: list[Deadline] = []
    shielded: bool = False  # it is within wf.shield
    compensating: bool = False  # it began while an exception was being handled
    defers_cancel: bool = False  # it is shielded or compensating, or began within a finally
    interrupted_by: frozenset[object] = frozenset()  # the numbers of the Cancels, and the timers, that were raised in it
    missed_interrupt: bool = False  # a gather has raised a failure in it in place of a cancellation
    children: list[StepRecord] = []  # its calls with cancel=True
