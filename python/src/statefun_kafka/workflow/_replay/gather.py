"""The branches of one wf.gather: when each of them begins, and what the gather raises."""

from collections import deque
from collections.abc import Awaitable, Sequence
from types import CoroutineType
from typing import Any

from .._cpython.frames import branch_frames
from .._messages import Cancelled, Failed
from .records import Branch, Deadline, StepRecord
from .run import Run, Step, awaited_record
from .scheduler import as_coroutine

_LONGEST_FAILURE = 1000  # characters of a branch's failure within a reason


async def gather(run: Run, works: Sequence[Awaitable[Any]], limit: int | None) -> list[Any]:
    """The results of the works, when all of them have ended."""
    steps = [awaited_record(each) for each in works if isinstance(each, Step)]
    try:
        handling = run.cancellation.handling()
        if run.scheduler.current.missed_interrupt:  # or new branches would turn it into a failure again
            run.cancellation.interrupt(handling)
        run.cancellation.refuse_after_second_cancel()
        _check(run, [each for each in works if not isinstance(each, Step)], steps, limit)
    except BaseException:
        for each in works:  # or Python would warn that they were never awaited
            if isinstance(each, CoroutineType):
                each.close()
        raise
    group = _Group(run, works, handling)
    try:
        group.start(steps, limit or len(works))
        for number, branch in enumerate(group.branches):
            if not branch.end.done and number < len(works) - len(group.queue):  # a branch that is still in the queue never begins
                await run.cancellation.wait((branch.end,), interruptible=False)  # time-outs and Cancels reach the branches themselves
        if (error := group.error()) is None:
            return [branch.end.value for branch in group.branches]
        for step in steps:  # code that awaits held steps in order to compensate them must not wait for ever
            if step.index in run.open and (entry := run.recorder.journal.steps[step.index]).held and not entry.is_suspended():
                run.give_up(step, Failed("the step has not begun, because its wf.gather was interrupted"))
        raise error
    finally:
        group.close()


def failed_branch(error: BaseException) -> str:
    """How a reason names a failure that wf.gather has not raised."""
    return f"a branch of wf.gather has failed: {str(error)[:_LONGEST_FAILURE].encode(errors='backslashreplace').decode()}"


def _check(run: Run, codes: list[Awaitable[Any]], steps: list[StepRecord], limit: int | None) -> None:
    if codes and (not all(isinstance(each, Awaitable) for each in codes) or len(set(map(id, codes))) < len(codes)):
        raise TypeError("wf.gather takes steps and coroutines, each coroutine once: for a list, write wf.gather(*branches)")
    if limit is not None and (not isinstance(limit, int) or limit < 1):
        raise run.scheduler.abort(ValueError(f"limit={limit!r} of wf.gather must be a whole number of at least 1, or None"))
    if limit and steps:
        # Only a step of wf.run can be postponed, because its request can be built again from the code.
        new = {each for each in run.this_turn if each.reader is not None and each.index not in run.attempts.held}
        if codes or len(new.intersection(steps)) < len(steps):  # a coroutine could await a step that is held behind it
            rule = "limit= of wf.gather takes either coroutines, or steps of wf.run that were made since the last await"
            advice = "take the step within an async def one(item), and write wf.gather(*map(one, items), limit=…)"
            raise run.scheduler.abort(TypeError(f"{rule}: {advice}"))
    # Steps that begin together are taken back if one of them does not fit. With a limit, names and results need room beforehand too.
    needed = 2 * len(codes) if limit else len(codes) if run.rules.atomic_fan_out else 0
    if needed and not run.has_room(needed) and not run.cancellation.is_deferred():  # a compensation does as much as it can
        raise Failed(f"the journal has no room for the {len(codes)} branches of wf.gather: split the work among several workflows")


class _Group:
    """The branches of a gather. They inherit the time-outs and the protection of the place where their parent stands."""

    def __init__(self, run: Run, works: Sequence[Awaitable[Any]], handling: BaseException | None) -> None:
        parent, block = run.scheduler.current, run.cancellation.block()
        depth = run.cancellation.finally_depth() if block else 0
        self._run, self._parent, self._frames = run, parent, [*branch_frames(), *parent.callers]
        self._timers = [each.timer for each in parent.deadlines if each.handling is handling and each.finally_depth >= depth]
        deadlines = [Deadline(timer, None, 0) for timer in self._timers]
        self._defers_cancel = parent.defers_cancel or block != ""
        compensating = parent.compensating if handling is None else run.cancellation.is_compensating()
        paths = run.numbering.branches(parent.path, block, len(works))
        self.branches = list(map(Branch, map(as_coroutine, works), paths))
        for branch in self.branches:
            branch.callers, branch.on_end = self._frames, self._ended
            branch.deadlines, branch.interrupted_by = deadlines.copy(), parent.interrupted_by
            branch.defers_cancel, branch.shielded, branch.compensating = self._defers_cancel, parent.shielded, compensating
        self.queue = deque(self.branches)  # the branches that have not begun
        self._queued_steps: deque[StepRecord] = deque()  # what those branches await, in a gather of steps
        self._errors: list[BaseException] = []  # in the order in which they were raised
        self._interrupted_by: set[object] = set()  # what was raised in a branch, and not yet in the parent

    def start(self, steps: list[StepRecord], limit: int) -> None:
        for _ in self.branches[:limit]:
            self._start_next()
        self._queued_steps += steps[limit:]
        for step in self._queued_steps:
            self._run.attempts.hold(step)

    def _start_next(self) -> None:
        branch = self.queue.popleft()
        branch.first_turn = self._run.turn
        if self._queued_steps:
            self._run.attempts.end_hold(self._queued_steps.popleft(), release=True)
        self._run.scheduler.start(branch)

    def _ended(self, branch: Branch) -> None:
        if branch.interrupted_by is not self._parent.interrupted_by:
            self._interrupted_by |= branch.interrupted_by - self._parent.interrupted_by
        self._parent.children += branch.children
        if (error := branch.end.error) is not None:
            self._errors.append(error)
            if not isinstance(error, Cancelled):
                self._run.failures.note(self, branch, error, self._run.turn)
        if self.queue and self._interruption() is None:
            self._start_next()

    def _interruption(self) -> Cancelled | None:
        """The Cancel or time-out that has reached a branch, or keeps one from beginning."""
        cancellation, parent = self._run.cancellation, self._parent
        was_cancelled = not self._interrupted_by.isdisjoint(range(1, cancellation.count + 1))
        if was_cancelled or (self.queue and not self._defers_cancel and cancellation.is_pending(parent)):
            return cancellation.error()
        for timer in self._timers:
            if timer in self._interrupted_by or (self.queue and timer.done and timer not in parent.interrupted_by):
                return cancellation.error(timer)
        return None

    def error(self) -> BaseException | None:
        """What the gather raises. A cancellation that the branches have turned into a failure is kept for the parent's next step."""
        if not self._errors and not self._interrupted_by and not self.queue:
            return None
        if not self._run.rules.gather_raises_earliest and not self.queue:
            errors = [branch.end.error for branch in self.branches if branch.end.error is not None]
            return self._run.cancellation.deliver(min(errors, key=lambda each: not isinstance(each, Cancelled))) if errors else None
        failure = self._run.failures.pending.get(self)
        cancelled = next((each for each in self._errors if isinstance(each, Cancelled)), None)
        if (error := self._interruption()) is None:
            return failure if cancelled is None else cancelled
        if failure is not None and cancelled is None and not self.queue:
            self._parent.missed_interrupt = True
            return failure
        if failure is None:  # a gather within a branch may have had one
            failure = next((each.__cause__ for each in self._errors if each.__cause__ is not None), None)
        if failure is not None:
            error.args, error.__cause__ = (f"{error}, and {failed_branch(failure)}",), failure
        return self._run.cancellation.deliver(error)

    def close(self) -> None:
        self._run.failures.close(self)
        for step in self._queued_steps:
            self._run.attempts.end_hold(step, release=False)
        for branch in self.queue:
            branch.code.close()
        for each in self._frames, self.branches:  # these are in cycles, which would leave them to the garbage collector
            each.clear()
