"""Runs the branches of a workflow, one at a time and always in the same order, until all of them wait."""

from __future__ import annotations

import sys
from asyncio import CancelledError
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable
from contextlib import suppress
from contextvars import copy_context
from pathlib import PurePath
from types import CoroutineType, FrameType, coroutine
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeVar

from .._codec.invalid import PACKAGE, package_of
from ._messages import Cancelled, Failed

if TYPE_CHECKING:
    from ._values import Kinds

T_co = TypeVar("T_co", covariant=True)

_WAITS = object()  # what a branch yields, so that nothing of asyncio is taken for a step

# Code that catches every exception in a loop would never end. After so many, its next await suspends it for good.
_MOST_ESCAPES = 50_000
_STUCK = "the workflow catches every exception, and waits again: write except Failed, or raise the exception again"


class Abort(BaseException):
    """Leaves code that must take no more steps."""


class Expired(Cancelled):
    """Leaves a block whose time is over, at whose end it becomes a Timeout. As in asyncio, the code within sees a cancellation."""

    def __init__(self, timer: Step[None]) -> None:
        super().__init__("it was not done in time")
        self.timer = timer


class Step(Generic[T_co]):
    """A step that has begun. It can be awaited later, several times, or never."""

    # A step has no public attribute, so that code which has forgotten await fails at step.value. Only this file and Run use the fields.
    __slots__ = ("_done", "_error", "_index", "_kinds", "_tasks", "_to", "_value", "_waiters")

    def __init__(self, tasks: Tasks, index: int = -1, kinds: Kinds | None = None, to: tuple[str, str] | None = None) -> None:
        self._tasks = tasks
        self._index = index  # in the journal
        self._done = 0  # which result of the run its result was
        self._value: Any = None
        self._error: BaseException | None = None
        self._kinds = kinds  # the classes that its result may have
        self._to = to  # whom a call asks
        self._waiters: dict[Task, None] = {}

    def __await__(self) -> Generator[Any, None, T_co]:
        if not self._done and not self._tasks.skip_wait(self):
            yield from self._tasks.wait((self,))
        if self._error is not None:
            raise self._error
        return self._value  # type: ignore[no-any-return]

    def __bool__(self) -> bool:
        raise TypeError("a step is neither true nor false: await it to get its result")


def first_done(steps: Iterable[Step[T_co]]) -> Step[T_co]:
    """The step that got its result first."""
    return min((each for each in steps if each._done), key=lambda each: each._done)


class Limit(NamedTuple):
    """A time-out. It spares the steps that handle an exception, unless it was set for them."""

    timer: Step[None]
    handling: BaseException | None


class Task:
    """A branch."""

    __slots__ = ("code", "context", "end", "had", "limits", "undoing", "waits")

    def __init__(self, code: Coroutine[Any, Any, Any], end: Step[Any], limits: list[Limit], undoing: bool, had: frozenset[object]) -> None:
        self.code = code
        self.context = copy_context()  # as in asyncio, a branch has its own context variables, such as the precision of decimal
        self.end = end
        self.limits = limits
        self.undoing = undoing  # it was begun while an exception was being handled, or it is within wf.shield
        self.had = had  # Cancelled, and the timers of time-outs, once they were raised in it
        self.waits: tuple[Step[Any], ...] = ()

    def has_ended(self) -> bool:
        """Whether its code has returned, or has raised Failed or Cancelled."""
        return self.end._done != 0

    @property
    def value(self) -> Any:
        """What its code has returned."""
        return self.end._value

    @property
    def error(self) -> BaseException | None:
        """What its code has raised."""
        return self.end._error

    def note(self, error: BaseException) -> BaseException:
        """Notes an exception that is raised in it. As in asyncio, a cancellation and a time-out come once.

        If each further wait raised them, a loop that catches them would begin all of its attempts at the same time.
        """
        if isinstance(error, Cancelled):
            self.had |= {error.timer if isinstance(error, Expired) else Cancelled}
        return error


class Tasks:
    """The branches of a run."""

    current: Task

    def __init__(self, rules: int) -> None:
        self.rules = rules  # the format in which the run began
        self.replaying = False
        self.recall: Callable[[Step[Any]], bool] | None = None  # in a replay, gives a step its result, if that is the next one
        self.stop: BaseException | None = None  # why the code must not go on
        self.cancelled = False
        self.cancels = 0
        self._escapes = 0  # exceptions that were to make the code leave
        self._alive: dict[Task, None] = {}
        self._ready: deque[Task] = deque()
        self._outer: BaseException | None = None  # what the SDK itself is handling

    def abort(self, why: BaseException) -> Abort:
        """Fails the call, whatever the code catches."""
        self.stop = self.stop or why
        return Abort()

    def is_stuck(self) -> bool:
        """Whether no exception makes the code leave."""
        return self._escapes > _MOST_ESCAPES

    def exception(self) -> BaseException | None:
        """The exception that the code is handling."""
        error = sys.exception()
        return None if error is self._outer else error

    def handling(self) -> BaseException | None:
        """The exception within which a step is taken. A bug must not undo anything, so no step is taken on its way out."""
        if self.stop is not None:
            self._escapes += 1
            raise Abort
        error = self.exception()
        if error is not None and not isinstance(error, Failed | Cancelled):
            advice = "write except in place of except*" if isinstance(error, BaseExceptionGroup) else "raise Failed"
            error.add_note(f"a workflow takes no step while it handles this exception: {advice}, or leave the block first")
            raise self.abort(error)
        return error

    def interrupt(self, handling: BaseException | None) -> tuple[Step[Any], ...]:
        """Raises a cancellation or a time-out that has come, unless the current branch is spared it or has had it.

        It gives the timers that can still interrupt the branch.
        """
        task = self.current
        if self.cancelled and handling is None and not task.undoing and Cancelled not in task.had:
            raise task.note(Cancelled("it was cancelled"))
        timers = tuple([each.timer for each in task.limits if each.handling is handling and each.timer not in task.had])
        for timer in timers:
            if timer._done:
                raise task.note(Expired(timer))
        return timers

    def before_step(self) -> bool | None:
        """Raises what keeps a step from beginning, or else says whether the step undoes something. With None, the code is stuck."""
        task, handling = self.current, None
        if self.stop is not None or sys.exception() is not None:
            if self.is_stuck():
                return None
            handling = self.handling()
        if self.cancelled or task.limits:  # after one that came while the code was spared, nothing new must begin
            self.interrupt(handling)
        return task.undoing or handling is not None

    def owes_cancel(self, task: Task) -> bool:
        """Whether a Cancel has come that was not raised in the branch."""
        return self.cancelled and Cancelled not in task.had

    def spawn(
        self, work: Awaitable[Any], limits: Iterable[Limit] = (), undoing: bool = False, had: frozenset[object] = frozenset()
    ) -> Task:
        """Begins a branch."""
        code = work if isinstance(work, CoroutineType) else _awaited(work)
        task = Task(code, Step(self), [Limit(each.timer, None) for each in limits], undoing, had)
        self._alive[task] = None
        self._ready.append(task)
        return task

    def skip_wait(self, step: Step[Any]) -> bool:
        """Whether the step has got its result without a wait, which would take much of the time of a replay.

        That is tried only where the wait would raise nothing, and no other branch would run before this one goes on.
        """
        if self.recall is None or self._ready or step._waiters or self.cancelled or self.stop is not None or sys.exception() is not None:
            return False
        for limit in self.current.limits:
            if limit.timer._done:
                return False
        return self.recall(step)

    @coroutine
    def wait(self, steps: tuple[Step[Any], ...], limited: bool = True) -> Generator[Any, None, None]:
        """Waits until one of the steps is done, or a time-out or a cancellation ends the waiting."""
        while self.is_stuck():
            self.abort(TypeError(_STUCK))
            yield _WAITS
        task, handling = self.current, self.handling()
        while True:
            for step in steps:
                if step._done:
                    return
            task.waits = steps + self.interrupt(handling) if limited else steps
            for step in task.waits:
                step._waiters[task] = None
            yield _WAITS

    def finish(self, step: Step[Any], number: int) -> None:
        """Makes the branches ready that wait for a step."""
        step._done = number
        for task in list(step._waiters):
            self._wake(task)

    def cancel(self) -> None:
        """Makes all branches ready, so that each finds out whether the cancellation reaches it."""
        self.cancelled = True
        self.cancels += 1
        for task in self._alive:
            self._wake(task)

    def _wake(self, task: Task) -> None:
        for step in task.waits:
            step._waiters.pop(task, None)
        self._ready.append(task)

    def run(self) -> None:
        """Runs the code until all of it waits."""
        self._outer = sys.exception()
        while self._ready:
            task = self.current = self._ready.popleft()
            try:
                if task.context.run(task.code.send, None) is not _WAITS:
                    advice = "write wf.sleep or wf.gather in place of asyncio's, and wf.request or wf.call in place of a client"
                    self.abort(TypeError(f"{_waiting_place(task)}: a workflow can await only its own steps: {advice}"))
                if self.stop is None:
                    continue
            except StopIteration as end:
                task.end._value = end.value
            except (Failed, Cancelled) as error:
                task.end._error = error
            except (SystemExit, CancelledError) as error:  # would end the server or its connection, again for each attempt
                raise RuntimeError(f"the workflow raised {error!r}: raise Failed to end a run") from error
            except Abort:
                pass
            except Exception as error:
                if task is not next(iter(self._alive)):
                    error.add_note("wf.gather passes on no exception but Failed: catch this one in its branch, or derive it from Failed")
                raise
            if self.stop is not None:
                raise self.stop
            del self._alive[task]
            self.finish(task.end, -1)

    def place(self) -> str:
        """Where the code waits."""
        return next(map(_waiting_place, reversed(self._alive)), "")

    def close(self) -> None:
        """Ends the code that waits. Python runs its finally blocks, whose steps must not happen."""
        self.stop = self.stop or Abort()
        for task in self._alive:
            with suppress(Abort, Cancelled, Exception):
                task.context.run(task.code.close)
        self._alive.clear()
        if self.is_stuck():
            raise TypeError(_STUCK)


async def _awaited(work: Awaitable[Any]) -> Any:
    return await work


def is_own(frame: FrameType) -> bool:
    """Whether the frame is of the SDK, or of Python's library."""
    package = package_of(frame)
    return package == PACKAGE or package in sys.stdlib_module_names


def running_place(frame: FrameType) -> str:
    """The line of the user's code that has led to a frame."""
    while frame.f_back and is_own(frame):
        frame = frame.f_back
    return f"{PurePath(frame.f_code.co_filename).name}:{frame.f_lineno}"


def _waiting_place(task: Task) -> str:
    code: Any = task.code
    place = ""
    while frame := getattr(code, "cr_frame", None):
        place = place if is_own(frame) else running_place(frame)
        code = code.cr_await
    return place
