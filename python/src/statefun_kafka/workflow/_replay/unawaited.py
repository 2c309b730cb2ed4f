"""Keeps a run from ending before the steps of wf.run that its code has never awaited. They would get no further attempt."""

from typing import Any

import msgspec

from .._format.rules import ANEW_FORMAT
from .attempts import Attempts
from .cancellation import Cancellation
from .recorder import Recorder
from .records import StepRecord
from .scheduler import Scheduler


class Unawaited(msgspec.Struct):
    """What follows the end of a run's code."""

    _recorder: Recorder
    _scheduler: Scheduler
    _cancellation: Cancellation
    _attempts: Attempts
    _steps: dict[str, StepRecord]
    _place: str  # of the code

    def await_steps(self) -> None:
        """If there are such steps, a branch that awaits them becomes the root. A Cancel now comes too late for them."""
        code = self._scheduler.root
        if steps := self._wanted(has_failed=code.end.error is not None):
            for step in steps:
                step.is_awaited = True
                self._attempts.shield(step.index)
            self._scheduler.start_root(self._end_after(steps, code.end))
            self._scheduler.root.interrupted_by = code.interrupted_by
            self._scheduler.run(self._recorder.replaying)

    def _wanted(self, *, has_failed: bool) -> list[StepRecord]:
        """A time-out or a Cancel has given a step up, and code that has failed wants only its compensations."""
        journal, found = self._recorder.journal, []
        cancel = journal.cancels()[self._cancellation.count - 1] if self._cancellation.count else 0
        for step in self._steps.values():
            if step.is_awaited or (step.done and step.error is None) or (entry := journal.steps[step.index]).kind() != "run":
                continue
            is_wanted = entry.may_undo() or (not has_failed and (step.protected or entry.turn >= cancel))
            if is_wanted and not any(each.done for each in step.timeouts):
                found.append(step)
        return found

    async def _end_after(self, steps: list[StepRecord], end: StepRecord) -> Any:
        for step in steps:
            if not step.done and not self._recorder.replaying:  # An SDK without this format would find that the code has ended.
                self._recorder.journal.raise_format(ANEW_FORMAT)
            await self._cancellation.wait((step,), interruptible=False)
        if failed := next((each for each in steps if each.error is not None), None):
            raise self._error(failed, end.error)
        if end.error is not None:
            raise end.error
        return end.value

    def _error(self, step: StepRecord, handled: BaseException | None) -> BaseException:
        if step.error is not None and handled is not None:  # as if the compensation had been awaited
            step.raised_at, step.error.__context__ = len(self._steps), handled
            return step.error
        # The run is not done. But if it failed, its caller could undo work that has succeeded, so only the code can decide.
        name = self._recorder.journal.steps[step.index].name
        advice = "await it before the workflow returns, and catch Failed if its work may stay undone"
        return self._scheduler.abort(RuntimeError(f'{self._place}: "{name}" is never awaited, and has failed ({step.error}): {advice}'))
