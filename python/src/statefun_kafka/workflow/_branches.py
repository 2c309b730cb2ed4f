"""Finds the step at which a run has failed, and what the other branches of a gather have done without depending on a failure.

A retry cuts the journal at the failure, because a replay needs each result in its turn. What other branches did later is put aside, and
Run.reuses takes it when the code comes to the same step again. The history has marks for that, which 'workflows retry' reads too.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator

from .._app.messages import Answer
from ._journal import KEEP, REPEAT, Entry
from ._run import Run
from ._tasks import Expired, Step

_LEVEL = re.compile(r"((?:finally |except )?\d+)\.\d+ ")  # of a path: the gather, and its branch


def mark_failure(run: Run, error: BaseException) -> str:
    """Sets Entry.retry in a run that an exception has ended, and gives the step from which a retry goes on."""
    causes = _Causes(run)
    step, path = causes.of(error) or (causes.last_result(), "")
    if step is not None and run.rules > 1:
        failures = [(step, path), *filter(None, (causes.of(each.error) for each in run.raised.values()))]
        _mark(run, failures)
    return step.name if step else ""


class _Causes:
    """The steps that have led to exceptions."""

    def __init__(self, run: Run) -> None:
        self._entries, self._raised = run.journal.steps, run.raised
        self._failed = {id(each._error): self._entries[each._index] for each in run.steps.values() if each._error is not None}
        self._results = {each.done: each for each in self._entries if each.done and not each.undo}

    def last_result(self) -> Entry | None:
        return self._results.get(max(self._results, default=0))

    def of(self, error: BaseException) -> tuple[Entry, str] | None:
        """The step, and the path of the branch that it has ended. If a branch has raised by itself, the step has its last result."""
        branch = None
        for each in _chain(error):
            branch = self._raised.get(id(each), branch)
            step = self._failed.get(id(each))
            if isinstance(each, Expired) and each.__cause__ is None:  # else a branch had failed before the time was over
                step = self._entries[each.timer._index]
            if step is not None:
                return step, branch.path if branch else step.key
        if branch is None:
            return None
        turns = range(branch.ended, branch.began, -1)
        own = (each for each in map(self._results.get, turns) if each and (each.key.startswith(branch.path) or not _LEVEL.match(each.key)))
        return next(((each, branch.path) for each in own), None)


def _chain(error: BaseException | None) -> Iterator[BaseException]:
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__ or error.__context__


def _mark(run: Run, failures: list[tuple[Entry, str]]) -> None:
    """A step depends on each earlier failure that is not in another branch of the same gather. The first failure is that of the run."""
    entries = run.journal.steps
    cut = min([failures[0][0].done, *(each.done for each in entries if each.kind() == "cancel")])
    for entry, _ in failures:
        entry.retry = REPEAT
    failures += [(each, each.key) for each in entries if each.asks() and not each.retry and _has_failed(run.steps[each.name])]
    ahead = sorted(((entry.done, path) for entry, path in failures if entry.done >= cut), reverse=True)
    passed: dict[str, set[str]] = defaultdict(set)  # by branch, its gathers that have had a failure, or "" for one of its own
    for entry in entries:
        while ahead and ahead[-1][0] <= entry.turn:
            for branch, gather in _levels(ahead.pop()[1]):
                passed[branch].add(gather)
        if entry.turn < cut or entry.retry or entry.undo or not _LEVEL.match(entry.key):
            continue
        has_succeeded = not entry.asks() or (entry.done and not _has_failed(run.steps[entry.name]))
        if has_succeeded and all(passed[branch] <= {gather} - {""} for branch, gather in _levels(entry.key)):
            entry.retry = KEEP


def _levels(key: str) -> Iterator[tuple[str, str]]:
    """The branches that lead to a step, each with the gather through which the way goes on. The last one has none."""
    at = 0
    while level := _LEVEL.match(key, at):
        yield key[:at], level[1]
        at = level.end()
    yield key[:at], ""


def _has_failed(step: Step[object]) -> bool:
    answer = step._value
    return step._error is not None or (isinstance(answer, Answer) and (answer.error is not None or (answer.status or 0) >= 400))
