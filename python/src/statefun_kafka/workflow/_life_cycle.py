"""Begins, restarts and ends the runs of an address."""

from __future__ import annotations

from typing import Any

from .._codec.invalid import InvalidMessage
from . import _inbox, _replies
from ._call import Call
from ._failures import failure_of
from ._journal import FORMAT, NO_JSON, Ended, Journal, Packed, digest
from ._messages import Cancelled, Failed
from ._run import Run, key_of
from ._values import pack
from ._versions import new_run


def begin(call: Call, start: Packed, asked: str, before: Journal | None = None) -> None:
    """Begins a run. After a restart, those who waited for the run before wait for this one."""
    journal = Journal(FORMAT, start.run, call.at, asked, Packed(start.type, start.value, start.data))
    if before:
        journal.waiting, journal.callers = before.waiting, before.callers
    elif start.caller:
        journal.waiting, journal.callers = start.caller.waiting, [start.caller]
    call.states.journal, call.states.ended = journal, None
    call.run = new_run(call.definition, call.id, journal, call.effects)


def next_start(call: Call) -> Packed | None:
    """Takes the start out of the inbox whose turn has come."""
    inbox = call.states.inbox
    if inbox and call.states.journal is None and call.definition.queue and (start := _inbox.oldest(inbox, call.definition.starts)):
        call.at = max(call.at, start.at)  # in a backlog, the run before may have ended before this start was written
        return _inbox.remove(inbox, start)
    return None


def begin_queued(call: Call, start: Packed) -> None:
    """The message of a start that has waited is gone. So if the code calls it invalid, its run fails, and has no effect."""
    effects = call.effects.messages, call.effects.delayed, call.effects.outputs
    before = [len(each) for each in effects]
    try:
        begin(call, start, "")
    except InvalidMessage as error:
        for each, length in zip(effects, before, strict=True):
            del each[length:]
        assert call.states.journal is not None
        call.states.journal.steps.clear()
        call.warn(f"an invalid start: {error}")
        end(call, call.states.journal, "failed", Failed(str(error)))


def conclude(call: Call, run: Run) -> None:
    """Ends or restarts a run whose code has ended."""
    journal, value, error = run.journal, run.root.value, run.root.error
    if error is not None:
        end(call, journal, "cancelled" if isinstance(error, Cancelled) else "failed", error)
    elif run.restart is None:
        end(call, journal, "done", value)
    elif value is not run.restart:
        raise TypeError(f"{run.version.place}: the workflow has to return what wf.restart gives: write return wf.restart(…)")
    elif run.tasks.owes_cancel(run.root):  # the new journal would not know of it
        end(call, journal, "cancelled", Cancelled("it was cancelled"))
    else:
        _stop(call, journal)
        run.restart.run = digest(journal.run.encode(), 12)
        begin(call, run.restart, journal.asked, journal)


def _stop(call: Call, journal: Journal) -> None:
    call.close()
    for entry in journal.steps:
        if entry.due and not entry.done and not entry.left:
            call.context("").cancel(key_of(journal, entry.name))


def end(call: Call, journal: Journal, how: str, value: Any) -> None:
    """The value is the result of a run that is done, and else its exception."""
    states, run = call.states, call.run
    if how != "done":
        value = failure_of(value)
    result = None if value is None else pack(value, call.namespace).limited(f"the result of {call.definition.name}")
    at = max(call.at, run.now) if run else call.at  # a reply has the time of its cause, which can lie before a later signal
    states.ended = Ended(how, at, journal.asked, result, shown=run.shown_json() if run else NO_JSON)
    _stop(call, journal)
    if states.inbox and not call.definition.queue:
        states.ended.unread, states.inbox = states.inbox.count(), None
    states.journal = states.status = None
    for caller in journal.callers:
        _replies.join(call, caller)
