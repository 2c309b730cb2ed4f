"""The attempts of a step that runs a Python function. Each is a request, which the worker makes only after its commit.

All attempts share one entry of the journal, and the code of the workflow sees only the last one.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from datetime import timedelta
from typing import Any, NamedTuple

import msgspec

from .._app.messages import MILLISECOND, Answer
from .._app.steps import StepFunction
from ._failures import failure_of
from ._journal import FAILURE, JSON, Entry, Packed, digest
from ._messages import Failed, Misfit
from ._order import Changes, Repeats, mark_of, warn
from ._run import NOTHING, Run
from ._tasks import Step, running_place
from ._values import json_or_bytes, kinds_of, pack

_LONGEST_ERROR = 300  # in the entry of a step that is tried again


class Attempts(NamedTuple):
    """What the next attempt of an open step needs. The journal has no arguments: a replay makes them again."""

    function: StepFunction[..., Any]
    arguments: bytes
    given: int  # their mark
    cancels: int  # how many had come when the step began
    spared: bool  # it cleans up, or is shielded


def begin(run: Run, function: StepFunction[..., Any], args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> Step[Any]:
    """Begins the step of wf.run."""
    if not isinstance(function, StepFunction):
        raise TypeError(f"{function!r} is no step: declare the function with @app.step, and write wf.run(function, argument, …)")
    step = run.begin(f"run {function.label}", NOTHING, None, kinds_of(None, run.definition.app.namespace))
    index = step._index
    if index < 0:
        return step
    run.readers[index] = function.declaration.result
    entry, given = run.journal.steps[index], mark_of((*args, *kwargs.values()))
    if not run.replaying:
        entry.given = given
    elif entry.given != given and run.version.compares_values:
        _note_change(run, function.label, entry, given)
    if entry.is_open():
        try:
            arguments = function.declaration.arguments(args, dict(kwargs))  # now, because the code may change them before the next attempt
        except Exception as error:  # a later replay would not raise it, so the code must not catch it
            raise run.tasks.abort(error) from None
        run.attempts[index] = Attempts(function, arguments, given, run.tasks.cancels, run.tasks.spares())
        run.argument_bytes += len(arguments)
        if not run.replaying:
            run.journal.raise_format()
            entry.arguments = digest(arguments)
            if not (run.journal.aside and run.reuses(index, step._kinds)):
                if run.marks or run.journal.aside:
                    _compare_new(run, function.label, entry)
                mark = _withdrawn_with(run, index)
                run.perform(index, lambda ctx, tag: function.declaration.request(ctx, arguments, ctx.message.id, 1, tag, mark))
        elif entry.held:  # unless a gather holds it again, because its limit may have been edited
            run.released[index] = None
    return step


def _use_that_had(run: Run, label: str, arguments: str) -> str:
    """The name of a changed use whose last attempt had the arguments with this digest."""
    names = run.marks[label].names.get(arguments, ()) if label in run.marks else ()
    entries = (run.journal.steps[run.steps[name]._index] for name in names)
    return next((each.name for each in entries if each.arguments == arguments and not each.held), "")


def _put_aside(run: Run, label: str, arguments: str) -> dict[str, str]:
    """The names, by their keys, of the uses with such arguments whose results a retry keeps for other branches."""
    aside = run.journal.aside.values() if run.journal.aside and run.version.compares_values else ()
    return {each.key: each.name for each in aside if each.arguments == arguments and f"{each.name} #".startswith(f"run {label} #")}


def _compare_new(run: Run, label: str, entry: Entry) -> None:
    other = _use_that_had(run, label, entry.arguments)
    if not other and (aside := _put_aside(run, label, entry.arguments)):
        other = next((aside[each.key] for each in run.journal.steps if each.key in aside and each.arguments != entry.arguments), "")
    if other:
        cause = f'"{entry.name}" would repeat "{other}", which now has other arguments, as after an inserted use or in a loop over a set'
        raise run.tasks.abort(Repeats(f"{running_place(sys._getframe())}: {cause}", run.version))
    if not run.doubt and label in run.marks and entry.given in run.marks[label].lost:
        _doubt(run, entry)
        warn(run.definition.name, run.id, run.doubt)


def _note_change(run: Run, label: str, entry: Entry, given: int) -> None:
    changes = run.marks.setdefault(label, Changes())
    changes.names.setdefault(entry.arguments, []).append(entry.name)
    if changes.add(entry.given, given) and not run.doubt:
        _doubt(run, entry)
    if changes.is_reordered():
        cause = f'up to "{entry.name}", the code runs {label} with the arguments of the run in another order'
        raise run.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))


def _doubt(run: Run, entry: Entry) -> None:
    run.doubt = f'{running_place(sys._getframe())}: arguments have moved between "{entry.name}" and an earlier use of its function'


def request_released(run: Run) -> None:
    """Makes the first requests of the steps whose turn in a gather has come."""
    for index in run.released:
        if index in run.attempts and run.journal.steps[index].held:
            run.change(index).held = False
            request(run, index)
    run.released.clear()


def request(run: Run, index: int) -> None:
    """Makes the request of the present attempt."""
    (function, arguments, *_), entry = run.attempts[index], run.journal.steps[index]
    if (sent := digest(arguments)) != entry.arguments:
        _change_arguments(run, index, sent)
    ctx = run.context(index)
    function.declaration.request(ctx, arguments, ctx.message.id, entry.failures + 1, run.journal.tag(index), _withdrawn_with(run, index))


def _change_arguments(run: Run, index: int, sent: str) -> None:
    """The result will belong to the arguments of this attempt. They must not be those of work that another use has done."""
    entry, attempts = run.change(index), run.attempts[index]
    label = attempts.function.label
    if other := _use_that_had(run, label, sent) or min(_put_aside(run, label, sent).values(), default=""):
        cause = f'"{entry.name}" would repeat "{other}", whose arguments it now has, as after an inserted or removed use'
        raise Repeats(f"{run.version.place}: {cause}", run.version)
    entry.given, entry.arguments = attempts.given, sent


def _withdrawn_with(run: Run, index: int) -> str:
    """The run whose failure or cancellation takes the request back, unless its attempt has begun."""
    return "" if run.attempts[index].spared else f"{run.journal.run}.{run.journal.epoch}"


def take_answer(run: Run, index: int, answer: Answer, at: int) -> Packed | None:
    """The result of the step, if the attempt was its last one."""
    function, entry = run.attempts[index].function, run.change(index)
    if entry.due:
        return None
    outcome = function.declaration.outcome(answer)
    entry.took = outcome.took
    if outcome.value is not None:
        return json_or_bytes(JSON, outcome.value)
    if outcome.busy is None:
        entry.failures += 1
    if outcome.failure is not None:
        return Packed(FAILURE, msgspec.Raw(outcome.failure))
    if outcome.final or (outcome.busy is None and entry.failures >= function.attempts) or _is_cancelled(run, index):
        return _failure(run, function, entry, outcome.error)
    pause = function.declaration.pause(entry.failures) if outcome.busy is None else max(outcome.busy, timedelta())
    entry.error, entry.round, entry.due = outcome.error[:_LONGEST_ERROR], entry.round + 1, at + pause // MILLISECOND
    run.set_timer(index, pause, at)
    return None


def end_pause(run: Run, index: int) -> Packed | None:
    """Begins the next attempt, or gives the result of a step whose run was cancelled meanwhile."""
    entry = run.change(index)
    if not entry.due:  # a timer that was set again has come twice
        return None
    entry.due = 0
    if _is_cancelled(run, index):
        return _failure(run, run.attempts[index].function, entry, entry.error)
    request(run, index)
    return None


def end_cancelled_pauses(run: Run, at: int) -> None:
    """Fails the steps that pause before an attempt which a Cancel has ruled out. After Busy, their clean-up could wait for a day."""
    for index in [each for each in run.attempts if run.journal.steps[each].due and _is_cancelled(run, each)]:
        if not run.root.has_ended():
            run.cancel_timer(index)
            run.finish(run.open[index], at, end_pause(run, index))


def _is_cancelled(run: Run, index: int) -> bool:
    return run.tasks.cancels > run.attempts[index].cancels and not run.attempts[index].spared


def _failure(run: Run, function: StepFunction[..., Any], entry: Entry, error: str) -> Packed:
    entry.error = ""  # the result has it
    reason = f"the step {function.label} failed in attempt {max(1, entry.failures)}: {error}"
    return pack(failure_of(Failed(reason)), run.definition.app.namespace)
