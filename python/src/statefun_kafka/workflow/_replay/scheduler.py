"""Runs the branches of a workflow, one at a time and always in the same order, until all of them wait."""

import sys
from asyncio import CancelledError
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Coroutine
from contextlib import suppress
from contextvars import copy_context
from types import CoroutineType
from typing import Any

from .._cpython.blocks import is_expected
from .._cpython.frames import enter, waiting_place
from .._messages import Cancelled, Failed
from .logs import mute_while
from .records import Branch, StepRecord

WAITS = object()  # what a branch yields, so that nothing of asyncio is taken for a step
STUCK = "the workflow catches every exception, and waits again: write except Failed, or raise the exception again"

_MOST_ESCAPES = 50_000
_NOT_ASYNCIO = "write wf.sleep or wf.gather in place of asyncio's, and use a client within an @app.step, with await wf.run(…)"


class Abort(BaseException):
    """Unwinds code that must take no more steps. Scheduler.stop has the reason."""


class Overruled(BaseException):
    """Unwinds a loop that catches each Cancelled. At the end of the branch, it becomes a Cancelled."""


class Scheduler:
    """The event loop of one run."""

    root: Branch
    current: Branch

    def __init__(self) -> None:
        self.context = copy_context()  # results are read in this context, whatever a branch has set in its own
        self.ready: deque[Branch] = deque()
        self.awaited: set[int] = set()  # the indexes of the steps for which a branch waits
        self.stop: BaseException | None = None  # why the code must not go on
        self.is_stuck = False  # no exception makes the code leave, so its next await suspends it for good
        self.drops_generator = False
        self._alive: dict[Branch, None] = {}
        self._outer: BaseException | None = None  # the exception that the SDK itself is handling
        self._escapes = 0
        self._replaying = self._muted = False

    def abort(self, why: BaseException) -> Abort:
        """Fails the call, whatever the code catches. The caller raises the result."""
        self.stop = self.stop or why
        return Abort()

    def count_escape(self) -> None:
        """Counts an exception that is to end the code. A loop that catches everything would otherwise spin for ever."""
        self._escapes += 1
        self.is_stuck = self._escapes > _MOST_ESCAPES

    def is_muted(self) -> bool:
        """Whether the code repeats what it has done before, or runs only because it is closed or previewed."""
        return self._replaying or self._muted

    def mute(self) -> None:
        self._muted = True

    def exception(self) -> BaseException | None:
        """The exception that the code is handling."""
        return None if (error := sys.exception()) is self._outer else error

    def start_root(self, work: Awaitable[Any]) -> None:
        self.root = Branch(as_coroutine(work))
        self.root.context.run(mute_while, self.is_muted)
        self.start(self.root)

    def start(self, branch: Branch) -> None:
        """Lets a branch begin after those that are ready."""
        self._alive[branch] = None
        self.ready.append(branch)

    def suspend(self, branch: Branch, steps: tuple[StepRecord, ...]) -> None:
        """Notes that a branch waits for the first of some steps."""
        branch.waits = steps
        for step in steps:
            step.waiters[branch] = None
            if step.index >= 0:
                self.awaited.add(step.index)

    def finish(self, step: StepRecord, done: int = -1) -> None:
        """Marks a step as done, and makes the branches ready that wait for it."""
        step.done = done
        for branch in list(step.waiters):
            self._wake(branch)

    def wake_all(self) -> None:
        for branch in self._alive:
            self._wake(branch)

    def _wake(self, branch: Branch) -> None:
        for step in branch.waits:
            step.waiters.pop(branch, None)
            if not step.waiters:
                self.awaited.discard(step.index)
        self.ready.append(branch)

    def run(self, replaying: bool) -> None:
        """Runs the code until all of it waits."""
        self._outer, self._replaying, hooks = sys.exception(), replaying, sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(None, self._drop)  # or the server's loop would end the generators that the code leaves, after the call
        try:
            while self.ready:
                self._advance(self.ready.popleft())
        finally:
            sys.set_asyncgen_hooks(*hooks)
        self._replaying = False

    def _advance(self, branch: Branch) -> None:
        self.current = branch
        try:
            if enter(branch.context, branch.code, self.abort) is not WAITS:
                self.abort(TypeError(f"{waiting_place(branch.code)}: a workflow can await only its own steps: {_NOT_ASYNCIO}"))
            if self.stop is None:
                return
        except StopIteration as end:
            branch.end.value = end.value
        except (Failed, Cancelled) as error:
            branch.end.error = error
        except Overruled as error:
            branch.end.error = Cancelled(str(error))
        except (SystemExit, CancelledError) as error:  # would end the server or its connection, again for each attempt
            raise RuntimeError(f"the workflow raised {error!r}: raise Failed to end a run") from error
        except Abort:
            pass
        except Exception as error:
            if not is_expected(error, branch.callers, handled=False):
                if isinstance(error, RuntimeError) and "event loop" in str(error):
                    error.add_note(f"a workflow has no event loop: {_NOT_ASYNCIO}")
                elif branch.path:
                    error.add_note("if this exception is no bug, name its class in an except around wf.gather, or derive it from Failed")
                raise
            branch.end.error = error
        if self.stop is not None:
            raise self.stop
        del self._alive[branch]
        self.finish(branch.end)
        if branch.on_end is not None:
            branch.on_end(branch)

    def _drop(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Ends a generator that the code has left open. The garbage collector may choose the moment, so no step can be taken."""
        context = copy_context()
        context.run(mute_while, self.is_muted)
        before, self.drops_generator = self.drops_generator, True
        try:
            with suppress(GeneratorExit, Abort, Cancelled, Exception):
                context.run(generator.asend(None).throw, GeneratorExit())  # aclose refuses one that was left within an await
        finally:
            self.drops_generator = before

    def place(self) -> str:
        """Where the newest branch waits."""
        return next((waiting_place(each.code) for each in reversed(self._alive)), "")

    def close(self) -> None:
        """Ends the code that waits. Python runs its finally blocks, whose steps must not happen."""
        self.stop, self._muted = self.stop or Abort(), True
        for branch in self._alive:
            with suppress(Abort, Overruled, Cancelled, CancelledError, SystemExit, Exception):
                branch.context.run(branch.code.close)
        self._alive.clear()
        if self.is_stuck:
            raise TypeError(STUCK)


def as_coroutine(work: Awaitable[Any]) -> Coroutine[Any, Any, Any]:
    return work if isinstance(work, CoroutineType) else _awaited(work)


async def _awaited(work: Awaitable[Any]) -> Any:
    return await work
