"""The branches of one wf.gather: when each of them begins, and what the gather raises."""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Sequence
from types import CoroutineType
from typing import Any, NamedTuple

from ._blocks import clean_ups
from ._messages import Cancelled, Failed
from ._run import Run
from ._tasks import Limit, Step, Task, branch_frames, failed_branch


class Raised(NamedTuple):
    """An exception, and the first branch that it has ended, with the turns in which that branch began and ended."""

    error: BaseException
    path: str
    began: int
    ended: int


async def gather(run: Run, works: Sequence[Awaitable[Any]], limit: int | None) -> list[Any]:
    """The results of the works, when all of them have ended."""
    tasks = run.tasks
    try:
        handling = tasks.handling()
        if tasks.current in tasks.passed_over:  # or new branches would turn it into a failure again
            tasks.interrupt(handling)
        tasks.insist()
        _check(run, works, limit)
    except BaseException:
        for each in works:  # or Python would warn that they were never awaited
            if isinstance(each, CoroutineType):
                each.close()
        raise
    group = _Group(run, works, handling)
    try:
        if limit:
            group.hold(works, limit)
        for _ in works[:limit]:
            group.start_next()
        for number, branch in enumerate(group.branches):
            if not branch.end._done and number < len(works) - len(group.queue):  # one that is still in the queue never begins
                await tasks.wait((branch.end,), limited=False)  # time-outs and cancellations reach the branches themselves
        if (error := group.error()) is not None:
            _give_up_held(run, works)
            raise error
        return [branch.value for branch in group.branches]
    finally:
        group.close()


def _check(run: Run, works: Sequence[Awaitable[Any]], limit: int | None) -> None:
    codes = [each for each in works if not isinstance(each, Step)]
    if codes and (not all(isinstance(each, Awaitable) for each in codes) or len(set(map(id, codes))) < len(codes)):
        raise TypeError("wf.gather takes steps and coroutines, each coroutine once: for a list, write wf.gather(*branches)")
    if limit is not None and (not isinstance(limit, int) or limit < 1):
        raise run.tasks.abort(ValueError(f"limit={limit!r} of wf.gather must be a whole number of at least 1, or None"))
    if limit is not None and len(codes) < len(works) and not _can_hold(run, works):
        rule = "limit= of wf.gather takes either coroutines, or steps of wf.run that were made since the last await"
        advice = "take the step within an async def one(item), and write wf.gather(*map(one, items), limit=…)"
        raise run.tasks.abort(TypeError(f"{rule}: {advice}"))
    # Steps that begin together are taken back if one of them does not fit. With a limit, names and results need room beforehand too.
    steps = 2 * len(codes) if limit else len(codes) if run.rules > 1 else 0
    if steps and not run.has_room(steps) and not run.tasks.spares():  # a clean-up does as much as it can
        raise Failed(f"the journal has no room for the {len(codes)} branches of wf.gather: split the work among several workflows")


def _can_hold(run: Run, works: Sequence[Awaitable[Any]]) -> bool:
    """Only of wf.run can a run make the request later. A coroutine among the steps could await one that is held back behind it."""
    new = {id(each) for each in run.this_turn if each._index in run.readers and each._index not in run.held}
    return len(new.intersection(map(id, works))) == len(works)


def _give_up_held(run: Run, works: Sequence[Awaitable[Any]]) -> None:
    """Code that awaits these steps in order to undo them must not wait for ever."""
    for step in works:
        if isinstance(step, Step) and step._index in run.open and run.journal.steps[step._index].held:
            run.give_up(step, Failed("the step has not begun, because its wf.gather was interrupted"))


class _Group:
    def __init__(self, run: Run, works: Sequence[Awaitable[Any]], handling: BaseException | None) -> None:
        self._run = run
        tasks = self._tasks = run.tasks
        parent = self._parent = tasks.current
        frames = self._frames = branch_frames(3)
        depth = clean_ups(frames) if tasks.rules > 1 else 0
        frames += parent.callers
        self._limits = [Limit(each.timer, None, 0) for each in parent.limits if each.handling is handling and each.clean_ups >= depth]
        self._spared = parent.spared or handling is not None or depth > 0
        undoing = parent.undoing if handling is None else tasks.undoes()
        self.branches = [Task(each, Step(tasks)) for each in works]
        scope = tasks.scope(depth)
        count = tasks.gathers[scope] = tasks.gathers.get(scope, 0) + 1
        for number, branch in enumerate(self.branches, 1):
            branch.path = f"{scope}{count}.{number} "
            branch.limits, branch.had, branch.callers, branch.on_end = self._limits.copy(), parent.had, frames, self._ended
            branch.spared, branch.shielded, branch.undoing = self._spared, parent.shielded, undoing
        self.queue = deque(self.branches)  # those that have not begun
        self._errors: list[BaseException] = []  # in the order in which they were raised
        self._had: set[object] = set()  # what was raised in a branch, and not yet in the parent
        self._began: dict[str, int] = {}  # by the path of a branch, its first turn
        self._held: dict[str, int] = {}  # by the path of a branch in the queue, its step

    def hold(self, works: Sequence[Awaitable[Any]], limit: int) -> None:
        """Takes back the requests of the steps beyond the limit, which have not left this call yet."""
        run = self._run
        for branch, step in zip(self.branches[limit:], works[limit:], strict=True):
            if isinstance(step, Step):
                self._held[branch.path] = step._index
                run.held.add(step._index)
                run.released.pop(step._index, None)
                if run.take_back(step):
                    run.change(step._index).held = True

    def start_next(self) -> None:
        run, branch = self._run, self.queue.popleft()
        self._began[branch.path] = run.turn
        if (index := self._held.pop(branch.path, None)) is not None:
            run.held.discard(index)
            run.released[index] = None
        self._tasks.start(branch)

    def _ended(self, branch: Task) -> None:
        tasks, error = self._tasks, branch.end._error
        if branch.had is not self._parent.had:
            self._had |= branch.had - self._parent.had
        self._parent.children += branch.children
        if error is not None:
            self._errors.append(error)
            if not isinstance(error, Cancelled):
                tasks.failures.setdefault(self, error)
                self._run.raised.setdefault(id(error), Raised(error, branch.path, self._began[branch.path], self._run.turn))
        if self.queue and self._interruption() is None:
            self.start_next()

    def _interruption(self) -> Cancelled | None:
        """The cancellation or time-out that has reached a branch, or keeps one from beginning."""
        tasks, parent = self._tasks, self._parent
        if not self._had.isdisjoint(range(1, tasks.cancels + 1)) or (self.queue and not self._spared and tasks.owes_cancel(parent)):
            return tasks.interruption(None)
        for timer, _, _ in self._limits:
            if timer in self._had or (self.queue and timer._done and timer not in parent.had):
                return tasks.interruption(timer)
        return None

    def error(self) -> BaseException | None:
        """What the gather raises. A cancellation that the branches have turned into a failure is kept for the parent's next step."""
        if not self._errors and not self._had and not self.queue:
            return None
        tasks = self._tasks
        if tasks.rules == 1 and not self.queue:
            errors = [branch.error for branch in self.branches if branch.error is not None]
            return tasks.note(min(errors, key=lambda each: not isinstance(each, Cancelled))) if errors else None
        failure = tasks.failures.get(self)
        cancelled = next((each for each in self._errors if isinstance(each, Cancelled)), None)
        error = self._interruption()
        if error is None:
            return failure if cancelled is None else cancelled
        if failure is not None and cancelled is None and not self.queue:
            tasks.passed_over.add(self._parent)
            return failure
        if failure is None:  # that of a gather within a branch
            failure = next((each.__cause__ for each in self._errors if each.__cause__ is not None), None)
        if failure is not None:
            error.args, error.__cause__ = (f"{error}, and {failed_branch(failure)}",), failure
        return tasks.note(error)

    def close(self) -> None:
        self._tasks.failures.pop(self, None)
        self._run.held.difference_update(self._held.values())
        for branch in self.queue:
            branch.code.close()
        for each in self._frames, self.branches:  # these are in cycles, which would leave them to the garbage collector
            each.clear()
