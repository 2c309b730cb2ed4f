"""Runs the branches of a workflow, one at a time and always in the same order, until all of them wait."""

from __future__ import annotations

import sys
from asyncio import CancelledError
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterable, Sequence
from contextlib import suppress
from contextvars import copy_context
from pathlib import PurePath
from types import CoroutineType, FrameType, coroutine
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeVar

from .._codec.invalid import PACKAGE, package_of
from ._blocks import clean_ups, closes_generator, is_expected
from ._insist import Insisting, Overruled
from ._logs import mute_while
from ._messages import Cancelled, Failed

if TYPE_CHECKING:
    from ._values import Kinds

T_co = TypeVar("T_co", covariant=True)

_WAITS = object()  # what a branch yields, so that nothing of asyncio is taken for a step
_NOTHING_YET: frozenset[object] = frozenset()
_LONGEST_FAILURE = 1000  # characters of a branch's failure within a reason

# Code that catches every exception in a loop would never end. After so many, its next await suspends it for good.
_MOST_ESCAPES = 50_000
_STUCK = "the workflow catches every exception, and waits again: write except Failed, or raise the exception again"
_NOT_ASYNCIO = "write wf.sleep or wf.gather in place of asyncio's, and use a client within an @app.step, with await wf.run(…)"


class Abort(BaseException):
    """Leaves code that must take no more steps."""


class Expired(Cancelled):
    """Leaves a block whose time is over, at whose end it becomes a Timeout. As in asyncio, the code within sees a cancellation."""

    def __init__(self, timer: Step[None]) -> None:
        super().__init__("it was not done in time")
        self.timer = timer


# A run that began in format 1 gets the plain classes: it may have passed by an except asyncio.CancelledError, and its replay must too.
_AS_IN_ASYNCIO = {cls: type(cls.__name__, (cls, CancelledError), {"__module__": cls.__module__}) for cls in (Cancelled, Expired)}


class Step(Generic[T_co]):
    """A step that has begun. It can be awaited later, several times, or never."""

    # A step has no public attribute, so that code which has forgotten await fails at step.value. Only this package uses the fields.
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

    # These do what those of object do. They are written out so that _mistakes sees code that takes a step for its result.
    def __str__(self) -> str:
        return repr(self)

    def __eq__(self, other: object) -> bool:
        return True if self is other else NotImplemented

    __hash__ = object.__hash__


def first_done(steps: Iterable[Step[T_co]]) -> Step[T_co]:
    """The step that got its result first."""
    return min((each for each in steps if each._done), key=lambda each: each._done)


class Limit(NamedTuple):
    """A time-out. It spares the steps that handle an exception or clean up, unless it was set for them."""

    timer: Step[None]
    handling: BaseException | None
    clean_ups: int  # within how many it was set


class Task:
    """A branch."""

    __slots__ = (
        "callers",
        "children",
        "code",
        "context",
        "end",
        "had",
        "limits",
        "on_end",
        "path",
        "shielded",
        "spared",
        "undoing",
        "waits",
    )

    def __init__(self, work: Awaitable[Any], end: Step[Any]) -> None:
        self.code: Coroutine[Any, Any, Any] = work if isinstance(work, CoroutineType) else _awaited(work)
        self.context = copy_context()  # as in asyncio, a branch has its own context variables, such as the precision of decimal
        self.end = end
        self.path = ""  # the gathers and their branches that lead to it
        self.on_end: Callable[[Task], None] | None = None
        self.callers: Sequence[FrameType] = ()  # the frames that wait for it in wf.gather
        self.limits: list[Limit] = []
        self.shielded = False  # it is within wf.shield
        self.undoing = False  # it was begun while an exception was being handled
        self.spared = False  # one of these, or it was begun within a finally
        self.had = _NOTHING_YET  # the numbers of Cancels, and the timers of time-outs, once they were raised in it
        self.waits: tuple[Step[Any], ...] = ()
        self.children: list[Step[Any]] = []  # its calls with cancel=True

    def has_ended(self) -> bool:
        """Whether its code has returned, or has raised an exception that is no bug."""
        return self.end._done != 0

    @property
    def value(self) -> Any:
        """What its code has returned."""
        return self.end._value

    @property
    def error(self) -> BaseException | None:
        """What its code has raised."""
        return self.end._error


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
        self.pauses: set[int] = set()  # the indexes of sleeps and receives
        self.cancellers: dict[Step[Any], Callable[[], None]] = {}  # for each call with cancel=True, what sends the Cancel
        self.failures: dict[object, BaseException] = {}  # for each gather that still waits, the first failure of a branch
        self.insisting: dict[Task, Insisting] = {}  # the branches in which two Cancels were raised
        self.passed_over: set[Task] = set()  # those in which a gather has raised a failure in place of a cancellation
        self.gathers: dict[str, int] = {}  # how many have begun in each scope
        self._closed = False
        self._dropping = False  # Python ends a generator that the code has left open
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

    def is_muted(self) -> bool:
        """Whether the code does what it has done before, or runs only because it is closed."""
        return self.replaying or self._closed

    def reason(self, was_cancelled: bool) -> str:
        """What the status of a run says of a cancellation or a failure that has not ended the run."""
        reasons = ["it was cancelled, and has not ended yet"] if self.cancelled or was_cancelled else []
        if self.failures:
            reasons.append(failed_branch(next(iter(self.failures.values()))))
        return "; ".join(reasons)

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
        if error is None:
            return None
        if isinstance(error, (Failed, Cancelled, Overruled)):
            if (insisting := self.insisting.get(self.current)) and not isinstance(error, Failed) and insisting.repeats(branch_frames(2)):
                raise error
            return error
        if isinstance(error, GeneratorExit):
            if closes_generator(error) and not self._dropping:
                return error
            advice = "loop over it within async with contextlib.aclosing(…), or within with contextlib.closing(…) if it is not async"
            raise self.abort(TypeError(f"{running_place(sys._getframe())}: a generator that was left open takes no step: {advice}"))
        if isinstance(error, Exception) and is_expected(error, [*branch_frames(2), *self.current.callers], handled=True):
            return error
        advice = f"if it is no bug, write except {type(error).__name__}, or raise Failed"
        if isinstance(error, BaseExceptionGroup):
            advice = "write except in place of except*"
        elif type(error) is Exception or not isinstance(error, Exception):
            advice = "raise Failed"
        error.add_note(f"a workflow takes no step while it handles this exception: {advice}, or leave the block first")
        raise self.abort(error)

    def clean_ups(self) -> int:
        """Within how many finally blocks the code stands that calls the SDK. For a run that began in format 1, they do not count."""
        return clean_ups(branch_frames(3)) if self.rules > 1 else 0

    def scope(self, clean_ups: int) -> str:
        """Where the code stands, in words that do not depend on the order of results: see _keys."""
        return self.current.path + ("finally " if clean_ups else "" if self.exception() is None else "except ")

    def interrupt(self, handling: BaseException | None, steps: tuple[Step[Any], ...] = ()) -> tuple[Step[Any], ...]:
        """Raises a cancellation or a time-out that has come, unless the current branch is spared it or has had it.

        It gives the timers that can still interrupt the branch. The steps are those that the branch waits for.
        """
        task = self.current
        if self.cancelled and handling is None and not task.spared:
            if self.owes_cancel(task) and not self.clean_ups():
                raise self.note(self.interruption(None), steps)
            self.insist()
        timers: tuple[Step[Any], ...] = ()
        for limit in task.limits:
            if limit.handling is handling and (timer := limit.timer) not in task.had:
                if not timer._done:
                    timers += (timer,)
                elif limit.clean_ups >= self.clean_ups():
                    raise self.note(self.interruption(timer), steps)
        return timers

    def insist(self) -> None:
        """Keeps a branch that has had two Cancels from doing anything but clean up."""
        if (insisting := self.insisting.get(self.current)) and not self.spares():
            self._escapes += 1
            raise self.abort(TypeError(_STUCK)) if self.is_stuck() else insisting.refuse(branch_frames(2), self.interruption(None))

    def interruption(self, timer: Step[None] | None) -> Cancelled:
        """The exception of a time-out, or else that of a Cancel."""
        cls, argument = (Cancelled, "it was cancelled") if timer is None else (Expired, timer)
        make: Callable[[Any], Cancelled] = _AS_IN_ASYNCIO[cls] if self.rules > 1 else cls
        return make(argument)

    def note(self, error: BaseException, steps: tuple[Step[Any], ...] = ()) -> BaseException:
        """Notes an exception that is raised in the current branch. As in asyncio, a first Cancel and a time-out come once.

        If each further wait raised them, a loop that catches them would begin all of its attempts at the same time.
        """
        task = self.current
        if isinstance(error, Cancelled):
            task.had |= {error.timer if isinstance(error, Expired) else max(self.cancels, 1)}
            if self.cancels > 1 and sum(isinstance(each, int) for each in task.had) > 1:
                self.insisting.setdefault(task, Insisting())
            since = error.timer._index if isinstance(error, Expired) else -1
            for step in *steps, *(each for each in task.children if each._index > since):
                if (cancel := self.cancellers.pop(step, None)) and not step._done:
                    cancel()
        return error

    def before_step(self) -> bool | None:
        """Raises what keeps a step from beginning, or else says whether it undoes or is shielded. With None, the code is stuck."""
        task, handling = self.current, None
        if self.stop is not None or sys.exception() is not None:
            if self.is_stuck():
                return None
            handling = self.handling()
        if self.cancelled or task.limits:  # after one that came while the code was spared, nothing new must begin
            self.interrupt(handling)
        return task.shielded or task.undoing or handling is not None

    def undoes(self) -> bool:
        """Whether the code handles an exception, or runs in a branch that was begun there. To close a generator undoes nothing."""
        return self.current.undoing or not isinstance(self.exception(), GeneratorExit | None)

    def spares(self) -> bool:
        """Whether a Cancel would be put off where the code stands."""
        return self.current.spared or self.exception() is not None or self.clean_ups() > 0

    def owes_cancel(self, task: Task) -> bool:
        """Whether a Cancel has come that was not raised in the branch."""
        return self.cancelled and self.cancels not in task.had

    def spawn(self, work: Awaitable[Any]) -> Task:
        """Begins the first branch."""
        task = Task(work, Step(self))
        task.context.run(mute_while, self.is_muted)
        self.start(task)
        return task

    def start(self, task: Task) -> None:
        """Lets a branch begin when those that are ready have run."""
        self._alive[task] = None
        self._ready.append(task)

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
        task, handling, cancels = self.current, self.handling(), self.cancels or 1
        while True:
            for step in steps:
                if step._done:
                    return
            # A further Cancel ends a pause within except or finally. It spares the wait for a refund, as it may be a second click.
            if self.cancels > cancels and not task.shielded and all(each._index in self.pauses for each in steps):
                raise self.note(self.interruption(None))
            task.waits = steps + self.interrupt(handling, steps) if limited else steps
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
        self._outer, hooks = sys.exception(), sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(None, self._drop)  # or the server's loop would end the generators that the code leaves, after the call
        try:
            self._run_ready()
        finally:
            sys.set_asyncgen_hooks(*hooks)

    def _run_ready(self) -> None:
        while self._ready:
            task = self.current = self._ready.popleft()
            try:
                if task.context.run(task.code.send, None) is not _WAITS:
                    self.abort(TypeError(f"{_waiting_place(task)}: a workflow can await only its own steps: {_NOT_ASYNCIO}"))
                if self.stop is None:
                    continue
            except StopIteration as end:
                task.end._value = end.value
            except (Failed, Cancelled) as error:
                task.end._error = error
            except Overruled as error:
                task.end._error = Cancelled(str(error))
            except (SystemExit, CancelledError) as error:  # would end the server or its connection, again for each attempt
                raise RuntimeError(f"the workflow raised {error!r}: raise Failed to end a run") from error
            except Abort:
                pass
            except Exception as error:
                if not is_expected(error, task.callers, handled=False):
                    _advise(error, task)
                    raise
                task.end._error = error
            if self.stop is not None:
                raise self.stop
            del self._alive[task]
            self.finish(task.end, -1)
            if task.on_end is not None:
                task.on_end(task)

    def _drop(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Ends a generator that the code has left open. The garbage collector may choose the moment, so no step can be taken."""
        context = copy_context()
        context.run(mute_while, self.is_muted)
        before, self._dropping = self._dropping, True
        try:
            with suppress(GeneratorExit, Abort, Cancelled, Exception):
                context.run(generator.asend(None).throw, GeneratorExit())  # aclose refuses one that was left within an await
        finally:
            self._dropping = before

    def place(self) -> str:
        """Where the code waits."""
        return next(map(_waiting_place, reversed(self._alive)), "")

    def close(self) -> None:
        """Ends the code that waits. Python runs its finally blocks, whose steps must not happen."""
        self.stop, self._closed = self.stop or Abort(), True
        for task in self._alive:
            with suppress(Abort, Overruled, Cancelled, CancelledError, SystemExit, Exception):
                task.context.run(task.code.close)
        self._alive.clear()
        if self.is_stuck():
            raise TypeError(_STUCK)


RUNS_BRANCHES = Tasks._run_ready.__code__
"""The code of the frame that calls the code of a workflow."""


def branch_frames(skip: int) -> list[FrameType]:
    """The frames of the branch that runs, from the inside out, without so many of the innermost."""
    frames = []
    frame: FrameType | None = sys._getframe(skip)
    while frame is not None and frame.f_code is not RUNS_BRANCHES:
        frames.append(frame)
        frame = frame.f_back
    return frames


def failed_branch(error: BaseException) -> str:
    """How a reason names a failure that wf.gather has not raised."""
    return f"a branch of wf.gather has failed: {str(error)[:_LONGEST_FAILURE].encode(errors='backslashreplace').decode()}"


def _advise(error: Exception, task: Task) -> None:
    if isinstance(error, RuntimeError) and "event loop" in str(error):
        error.add_note(f"a workflow has no event loop: {_NOT_ASYNCIO}")
    elif task.on_end is not None:
        error.add_note("if this exception is no bug, name its class in an except around wf.gather, or derive it from Failed")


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
