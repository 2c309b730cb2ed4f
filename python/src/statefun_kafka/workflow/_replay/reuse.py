"""Keeps a retry from repeating what other branches of a gather have done independently of the failure.

A retry cuts the journal at the failure, because a replay needs each result in its turn. So a run
that fails marks the later steps that may stay (Entry.retry, which 'workflows retry' reads too).
The retry moves them to Journal.aside, and Reuse takes them when the code comes to them again.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextvars import Context
from heapq import heappop, heappush

import msgspec

from ..._app.messages import Answer
from .._format.journal import KEEP, REPEAT, Entry, Journal
from .._format.names import BranchPath
from .._format.spent import KeyChooser
from .._messages import Cancelled, Misfit
from .cancellation import Expired
from .recorder import Recorder
from .records import Branch, StepRecord


class Reuse(msgspec.Struct):
    """The results from before a retry that the code has asked for again."""

    _recorder: Recorder
    _context: Context
    pending: list[tuple[int, int, Entry]] = []  # a heap, so that the results come in their old order
    _keys: KeyChooser | None = None

    def __post_init__(self) -> None:
        if spent := self._recorder.journal.spent:
            self._keys = KeyChooser(spent)

    def note_key(self, index: int) -> None:
        """Gives a new step the key that the same request has had before a retry, and no key of another request."""
        if self._keys:
            self._keys.begin(self._recorder.journal, index, is_new=not self._recorder.replaying)

    def takes(self, step: StepRecord) -> bool:
        """Whether a new step has had its effect before the retry. If so, it gets its old result when the code waits."""
        journal = self._recorder.journal
        entry = journal.steps[step.index]
        old = journal.aside.get(entry.place()) if journal.aside else None
        if old is None or (old.input, old.arguments) != (entry.input, entry.arguments):
            return False
        if old.result and step.kinds:
            result = msgspec.structs.replace(old.result)  # reading can change it
            try:
                self._context.run(step.kinds.unpack, result, step.reader)
            except Misfit:
                return False
            entry.failures, entry.took = old.failures, old.took
            heappush(self.pending, (old.done, step.index, msgspec.structs.replace(old, result=result)))
        return True

    def next_result(self) -> tuple[int, Entry]:
        """The index of the next step that gets an old result, and its old entry."""
        return heappop(self.pending)[1:]


class _Raised(msgspec.Struct):
    error: BaseException
    path: BranchPath  # of the first branch that the error has ended
    turns: range  # of that branch, the last one first


class BranchFailures(msgspec.Struct):
    """The exceptions that have ended branches of gathers."""

    pending: dict[object, BaseException] = {}  # the first failure of each gather that still waits for other branches
    _raised: dict[int, _Raised] = {}  # by the id of the exception

    def note(self, gather: object, branch: Branch, error: BaseException, turn: int) -> None:
        self.pending.setdefault(gather, error)
        self._raised.setdefault(id(error), _Raised(error, branch.path, range(turn, branch.first_turn, -1)))

    def close(self, gather: object) -> None:
        self.pending.pop(gather, None)

    def mark_for_retry(self, journal: Journal, steps: Mapping[str, StepRecord], error: BaseException) -> str:
        """Sets Entry.retry in a run that the error has ended, and returns the step from which a retry goes on."""
        entries = journal.steps
        failed = {id(each.error): entries[each.index] for each in steps.values() if each.error is not None}
        results = {each.done: each for each in entries if each.done and not each.compensates}

        def cause(error: BaseException) -> tuple[Entry, BranchPath] | None:
            """The step behind an exception, and the branch that has failed. If a branch has raised by itself, its last result counts."""
            branch = None
            for each in _chain(error):
                branch = self._raised.get(id(each), branch)
                timer = each.timer if isinstance(each, Expired) and each.__cause__ is None else None  # else a branch had failed first
                if step := entries[timer.index] if timer else failed.get(id(each)):
                    return step, branch.path if branch else step.path()
            if branch is None:
                return None
            own = (each for each in map(results.get, branch.turns) if each and (not (path := each.path()) or path.is_within(branch.path)))
            return next(((each, branch.path) for each in own), None)

        step, path = cause(error) or (results.get(max(results, default=0)), BranchPath())
        if step is not None and journal.rules().retry_keeps_branches:
            _mark(journal, steps, [(step, path), *filter(None, (cause(each.error) for each in self._raised.values()))])
            is_cancel = any(isinstance(each, Cancelled) and not isinstance(each, Expired) for each in _chain(error))
            causes = [*filter(None, map(cause, _chain(error)))]
            _mark_compensations(journal, steps, causes if is_cancel else [(step, path), *causes], is_cancel)
        return step.name if step else ""


def _chain(error: BaseException | None) -> Iterator[BaseException]:
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__ or error.__context__


def _mark(journal: Journal, steps: Mapping[str, StepRecord], failures: list[tuple[Entry, BranchPath]]) -> None:
    """A step depends on each earlier failure that is not in another branch of the same gather. The first failure is that of the run."""
    cut = min([failures[0][0].done, *journal.cancels()])
    for entry, _ in failures:
        entry.retry = REPEAT
    failures += [(each, each.path()) for each in journal.steps if each.asks() and not each.retry and _has_failed(steps[each.name])]
    ahead = sorted(((entry.done, path) for entry, path in failures if entry.done >= cut), reverse=True)
    passed: dict[str, set[str]] = defaultdict(set)  # by branch, its gathers that have had a failure, or "" for one of its own
    for entry in journal.steps:
        while ahead and ahead[-1][0] <= entry.turn:
            for branch, gather in ahead.pop()[1].levels():
                passed[branch].add(gather)
        if entry.turn < cut or entry.retry or entry.compensates or not (path := entry.path()):
            continue
        has_succeeded = not entry.asks() or (entry.done and not _has_failed(steps[entry.name]))
        if has_succeeded and all(passed[branch] <= {gather} - {""} for branch, gather in path.levels()):
            entry.retry = KEEP


def _mark_compensations(
    journal: Journal, steps: Mapping[str, StepRecord], failures: list[tuple[Entry, BranchPath]], is_cancel: bool
) -> None:
    """Code can note a failure, compensate behind its except block, and then raise. So any step behind that failure may compensate.

    If the code has raised by itself, its last result counts as the failure. A step that began before the code awaited the failure
    cannot depend on it. Nor does a shielded step depend on a Cancel.
    """
    cancel = min(journal.cancels(), default=0) if is_cancel else 0
    seen = [(entry, path, steps[entry.name].raised_at) for entry, path in failures if entry.name in steps and entry.done]
    for number, step in enumerate(steps.values()):
        if (entry := journal.steps[step.index]).has_key() and not entry.retry and not entry.compensates:
            follows = (entry.turn >= each.done and number >= at and not path.is_beside(entry.path()) for each, path, at in seen)
            entry.compensates = any(follows) or (0 < cancel <= entry.turn and not step.protected)


def _has_failed(step: StepRecord) -> bool:
    answer = step.value
    return step.error is not None or (isinstance(answer, Answer) and (answer.error is not None or (answer.status or 0) >= 400))
