"""Begins, restarts and ends the runs of an address."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from .._codec.invalid import InvalidMessage
from . import _inbox, _replies
from ._call import Call
from ._failures import failure_of
from ._journal import CANCEL, FORMAT, NO_JSON, End, Ended, Journal, Packed, digest
from ._keys import key_of
from ._messages import Cancelled, Failed, Misfit
from ._run import Run
from ._tasks import Expired
from ._values import pack
from ._versions import new_run


def journal_of(call: Call, start: Packed, asked: str) -> Journal:
    """The journal of a new run."""
    journal = Journal(FORMAT, start.run, call.at, asked, replace(start, run="", caller=None))
    if start.caller:
        journal.waiting, journal.callers = start.caller.waiting, [start.caller]
    return journal


def begin(call: Call, journal: Journal) -> None:
    """Begins a run. If a Cancel has come before its start, none of its code runs."""
    states = call.states
    states.begin(journal)
    if not call.definition.queue:
        states.set_history(None)
    if states.inbox and not journal.epoch and (cancel := _inbox.oldest(states.inbox, {CANCEL})):
        _inbox.remove(states.inbox, cancel)
        end(call, journal, "cancelled", Cancelled("it was cancelled before its start"))
    else:
        call.run = new_run(call.definition, call.id, journal, call.effects)


def begin_or_fail(call: Call, journal: Journal, *, can_wait: bool = False) -> None:
    """Begins a run whose start cannot become a dead letter. If the code calls the start invalid, the run fails, and has no effect.

    If no version takes the start, the call fails until one does. Without can_wait the run fails, or force would be no way on.
    """
    effects = call.effects.messages, call.effects.delayed, call.effects.outputs
    before = [len(each) for each in effects]
    try:
        begin(call, journal)
    except (InvalidMessage, Misfit) as error:
        if can_wait and isinstance(error, Misfit):
            raise
        for each, length in zip(effects, before, strict=True):
            del each[length:]
        journal.steps.clear()
        call.warn(f"an invalid start: {error}")
        end(call, journal, "failed", Failed(str(error)))


def next_start(call: Call) -> Packed | None:
    """Takes the start out of the inbox whose turn has come."""
    inbox = call.states.inbox
    if inbox and call.states.journal is None and call.definition.queue and (start := _inbox.oldest_start(inbox)):
        call.at = max(call.at, start.at)  # in a backlog, the run before may have ended before this start was written
        return _inbox.remove(inbox, start)
    return None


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
        new = Journal(FORMAT, digest(journal.run.encode(), 12), call.at, journal.asked, run.restart, journal.waiting, journal.callers)
        new.epoch, new.first, new.cancelled = journal.epoch, journal.first or journal.run, journal.cancelled or run.tasks.cancelled
        begin(call, new)


def _stop(call: Call, journal: Journal) -> None:
    call.close()
    for entry in journal.steps:
        if entry.due and entry.is_open():
            call.context("").cancel(key_of(journal, entry))


def end(call: Call, journal: Journal, how: str, value: Any) -> None:
    """The value is the result of a run that is done, and else its exception."""
    states, definition = call.states, call.definition
    run = call.run if call.run and call.run.root.has_ended() else None  # else none of its code has a part in the end
    step, reason = journal.steps[-1].name if journal.steps else "", ""
    if how != "done":
        step, value = _failed_step(run, value) if run else _open_step(journal), failure_of(value)
        reason = value.reason
    result = None if value is None else pack(value, call.namespace).limited(f"the result of {definition.name}")
    at = max(call.at, run.now) if run else call.at  # a reply has the time of its cause, which can lie before a later signal
    ended = Ended(
        how, at, journal.asked, result, shown=call.run.shown_json() if call.run else NO_JSON, run=journal.run, first=journal.first
    )
    ended.cancel = how != "cancelled" and (journal.cancelled or (run is not None and run.tasks.cancelled))
    summary = End(journal.run, how, at, journal.began, journal.epoch, ended.explained(reason), run.version.name if run else "", step)
    summary.steps, summary.cancel = len(journal.steps), ended.cancel
    _stop(call, journal)
    unread: list[Packed] = []
    if states.inbox and not definition.queue:
        ended.unread, unread, states.inbox = states.inbox.count(), states.inbox.signals, None
    if (how != "done" or (definition.keep_steps and not _has_failed_run(call))) and not states.is_damaged:
        journal.raise_format()
        states.set_history(replace(journal.without_pages(), waiting="", callers=[], end=summary, unread=unread))
    states.end(ended, summary)
    for caller in journal.callers:
        _replies.join(call, caller)


def _has_failed_run(call: Call) -> bool:
    """Whether the history is that of a failed run, which the next run of a queue must not push out by succeeding."""
    end = call.states.end_of_history() if call.definition.queue else None
    return end is not None and end.state != "done"


def _open_step(journal: Journal) -> str:
    """The step from which a run that was ended by force can go on without a loss: an open one, of those that began last."""
    return next((each.name for each in reversed(journal.steps) if each.is_open() and each.kind() not in ("send", "publish")), "")


def _failed_step(run: Run, error: BaseException | None) -> str:
    """The step whose failure or time-out has ended a run. If the code has raised Failed by itself, it is the step with the last result."""
    entries, seen = run.journal.steps, set()
    failed = {id(step._error): name for name, step in run.steps.items() if step._error is not None}
    while error is not None and id(error) not in seen:
        if id(error) in failed:
            return failed[id(error)]
        if isinstance(error, Expired) and error.__cause__ is None:  # else a branch had failed before the time was over
            return entries[error.timer._index].name
        seen.add(id(error))
        error = error.__cause__ or error.__context__
    last = max((each for each in entries if each.done and not each.undo), key=lambda each: each.done, default=None)
    return last.name if last else ""
