"""Decides where a Cancel or a time-out interrupts the code.

Both are raised once in each branch, at a step or a wait. They are deferred within except, finally
and wf.shield: the code compensates there, and an interrupted refund would leave a charge behind.
"""

import sys
from asyncio import CancelledError
from collections.abc import Callable, Generator
from types import coroutine
from typing import Any

from .._cpython.blocks import closes_generator, finally_depth, is_expected
from .._cpython.frames import CallSite, branch_frames, call_site, running_place
from .._format.names import EXCEPT, FINALLY
from .._format.rules import Rules
from .._messages import Cancelled, Failed
from .records import Branch, StepRecord
from .scheduler import STUCK, WAITS, Abort, Overruled, Scheduler


class Expired(Cancelled):
    """Unwinds a block whose time is over, at whose end it becomes a Timeout. As in asyncio, the code within sees a cancellation."""

    def __init__(self, timer: StepRecord) -> None:
        super().__init__("it was not done in time")
        self.timer = timer


_AS_IN_ASYNCIO = {cls: type(cls.__name__, (cls, CancelledError), {"__module__": cls.__module__}) for cls in (Cancelled, Expired)}


class _LoopGuard:
    """Ends a branch that goes on after two Cancels, most often because a loop catches the failure of a compensation."""

    def __init__(self) -> None:
        self._refused: set[CallSite] = set()
        self._compensated: dict[CallSite, int] = {}  # how many steps had been refused at the first visit

    def refuse(self, cancelled: Cancelled) -> BaseException:
        """What an ordinary step raises: Cancelled, so that outer blocks can compensate, and Overruled in a loop."""
        if (site := call_site(branch_frames())) in self._refused:
            return Overruled("it was cancelled twice, and was ended because its code caught each Cancelled")
        self._refused.add(site)
        return cancelled

    def has_compensated(self) -> bool:
        """Whether the code was here before the last refusal. It must not make its refund again."""
        return self._compensated.setdefault(call_site(branch_frames()), len(self._refused)) < len(self._refused)


class Cancellation:
    """The Cancels of a run. The methods speak of the branch that is running."""

    def __init__(self, scheduler: Scheduler, rules: Rules) -> None:
        self._scheduler, self._rules = scheduler, rules
        self._guards: dict[Branch, _LoopGuard] = {}  # for the branches in which two Cancels were raised
        self.count = 0
        self.cut_compensations = 0  # how many waits within except or finally a Cancel has ended

    def cancel(self) -> None:
        """Wakes all branches, so that each finds out whether the Cancel reaches it."""
        self.count += 1
        self._scheduler.wake_all()

    def is_pending(self, branch: Branch) -> bool:
        """Whether a Cancel has come that was not raised in the branch."""
        return self.count > 0 and self.count not in branch.interrupted_by

    def is_deferred(self) -> bool:
        """Whether a Cancel would have to wait where the code stands."""
        return self._scheduler.current.defers_cancel or self.block() != ""

    def is_compensating(self) -> bool:
        """Whether the code handles an exception, or its branch began there. Closing a generator is no compensation."""
        return self._scheduler.current.compensating or not isinstance(self._scheduler.exception(), GeneratorExit | None)

    def finally_depth(self) -> int:
        return finally_depth() if self._rules.protects_finally else 0

    def block(self) -> str:
        """The block in which the code stands, for a key or a path."""
        return FINALLY if self._rules.protects_finally and finally_depth() else "" if self._scheduler.exception() is None else EXCEPT

    def before_step(self) -> bool | None:
        """Raises what keeps a step from beginning, or else gives StepRecord.protected. None means that the code is stuck."""
        branch, handling = self._scheduler.current, None
        if self._scheduler.stop is not None or sys.exception() is not None:
            if self._scheduler.is_stuck:
                return None
            handling = self.handling()
        if self.count or branch.deadlines:  # after a deferred interruption, nothing new must begin
            self.interrupt(handling)
        return branch.shielded or branch.compensating or handling is not None

    def handling(self) -> BaseException | None:
        """The exception within which a step is taken. A bug must not trigger compensation, so it fails the call."""
        scheduler = self._scheduler
        if scheduler.stop is not None:
            scheduler.count_escape()
            raise Abort
        if (error := scheduler.exception()) is None or isinstance(error, Failed):
            return error
        if isinstance(error, (Cancelled, Overruled)):
            if (guard := self._guards.get(scheduler.current)) and guard.has_compensated():
                raise error
            return error
        if isinstance(error, GeneratorExit):
            if closes_generator(error) and not scheduler.drops_generator:
                return error
            advice = "loop over it within async with contextlib.aclosing(…), or within with contextlib.closing(…) if it is not async"
            raise scheduler.abort(TypeError(f"{running_place()}: a generator that was left open takes no step: {advice}"))
        if isinstance(error, Exception) and is_expected(error, [*branch_frames(), *scheduler.current.callers], handled=True):
            return error
        advice = f"if it is no bug, write except {type(error).__name__}, or raise Failed"
        if isinstance(error, BaseExceptionGroup):
            advice = "write except in place of except*"
        elif type(error) is Exception or not isinstance(error, Exception):
            advice = "raise Failed"
        error.add_note(f"a workflow takes no step while it handles this exception: {advice}, or leave the block first")
        raise scheduler.abort(error)

    def interrupt(self, handling: BaseException | None, awaited: tuple[StepRecord, ...] = ()) -> tuple[StepRecord, ...]:
        """Raises a pending Cancel or time-out unless it is deferred. Returns the timers that can still interrupt the branch."""
        branch = self._scheduler.current
        if self.count and handling is None and not branch.defers_cancel:
            if self.is_pending(branch) and not self.finally_depth():
                raise self.deliver(self.error(), awaited)
            self.refuse_after_second_cancel()
        timers: tuple[StepRecord, ...] = ()
        for deadline in branch.deadlines:
            if deadline.handling is handling and (timer := deadline.timer) not in branch.interrupted_by:
                if not timer.done:
                    timers += (timer,)
                elif deadline.finally_depth >= self.finally_depth():
                    raise self.deliver(self.error(timer), awaited)
        return timers

    def refuse_after_second_cancel(self) -> None:
        """A branch that has had two Cancels may only compensate."""
        if (guard := self._guards.get(self._scheduler.current)) and not self.is_deferred():
            self._scheduler.count_escape()
            raise self._scheduler.abort(TypeError(STUCK)) if self._scheduler.is_stuck else guard.refuse(self.error())

    def error(self, timer: StepRecord | None = None) -> Cancelled:
        """The exception of a Cancel, or with a timer that of a time-out."""
        cls, argument = (Cancelled, "it was cancelled") if timer is None else (Expired, timer)
        make: Callable[[Any], Cancelled] = _AS_IN_ASYNCIO[cls] if self._rules.cancels_as_asyncio else cls
        return make(argument)

    def deliver(self, error: BaseException, awaited: tuple[StepRecord, ...] = ()) -> BaseException:
        """Notes an exception that the caller raises in the branch, and passes a cancellation on to callees.

        If each further wait raised it again, a loop that catches it would begin all of its attempts at once.
        """
        branch = self._scheduler.current
        if isinstance(error, Cancelled):
            branch.interrupted_by |= {error.timer if isinstance(error, Expired) else max(self.count, 1)}
            if self.count > 1 and sum(isinstance(each, int) for each in branch.interrupted_by) > 1:
                self._guards.setdefault(branch, _LoopGuard())
            since = error.timer.index if isinstance(error, Expired) else -1
            for step in awaited:
                step.has_timed_out |= isinstance(error, Expired)
            for step in *awaited, *(each for each in branch.children if each.index > since):
                cancel, step.cancel_callee = step.cancel_callee, None
                if cancel and not step.done:
                    cancel()
        return error

    @coroutine
    def wait(self, steps: tuple[StepRecord, ...], interruptible: bool = True) -> Generator[Any, None, None]:
        """Suspends the branch until one of the steps is done, or a time-out or a Cancel interrupts it."""
        while self._scheduler.is_stuck:
            self._scheduler.abort(TypeError(STUCK))
            yield WAITS
        branch, handling, cancels = self._scheduler.current, self.handling(), self.count or 1
        while True:
            for step in steps:
                if step.done:
                    return
            # A further Cancel ends a sleep or a receive even in a compensation. It may be a second click, so a refund goes on.
            if self.count > cancels and not branch.shielded and all(each.is_passive for each in steps):
                self.cut_compensations += self.is_deferred()
                raise self.deliver(self.error())
            self._scheduler.suspend(branch, steps + self.interrupt(handling, steps) if interruptible else steps)
            yield WAITS
