"""What runs around each attempt of a step: the hooks of App.around_step, and the care for Django."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from . import django_connections


@dataclass(frozen=True)
class StepAttempt:
    """The attempt around which a hook of ``App.around_step`` runs."""

    step: str
    key: str
    """What ``step_key()`` returns."""
    number: int
    """Counts from 1."""


class Hooks:
    """The hooks of an App. The first one is the outermost."""

    def __init__(self) -> None:
        self._hooks: list[Callable[[StepAttempt], Any]] = []

    def add(self, hook: Callable[..., Any]) -> None:
        if not callable(hook) or inspect.iscoroutinefunction(hook) or _is_manager(hook):
            raise TypeError(f"{hook!r} is no hook for around_step: give a function that has one yield, or that returns a context manager")
        make = hook
        if inspect.isgeneratorfunction(hook):
            make = contextmanager(hook)
        elif inspect.isasyncgenfunction(hook):
            make = asynccontextmanager(hook)
        if _accepts(hook):
            self._hooks.append(lambda _: make())
        elif _accepts(hook, None):
            self._hooks.append(make)
        else:
            raise TypeError(f"the hook {hook!r} needs too many arguments: give it no parameter, or one for the StepAttempt")

    def around(self, call: Callable[[], Any], step: str, key: str, number: int) -> Callable[[], Any]:
        """The call within the hooks. It is a coroutine function if the call is one."""
        if not self._hooks and not django_connections.is_loaded():
            return call
        return partial(self._in_task if inspect.iscoroutinefunction(call) else self._in_thread, call, StepAttempt(step, key, number))

    def _in_thread(self, call: Callable[[], Any], attempt: StepAttempt) -> Any:
        with django_connections.as_in_a_request(), ExitStack() as stack:
            for hook in self._hooks:
                if isinstance(manager := _checked(hook(attempt)), AbstractContextManager):
                    raised = stack.enter_context(_Unsuppressed())
                    stack.enter_context(manager)
                    stack.push(raised.note)
            value = call()
        # A decorator may hide an async def, whose code has not run yet.
        return self._in_task(lambda: value, attempt) if inspect.isawaitable(value) else value

    async def _in_task(self, call: Callable[[], Awaitable[Any]], attempt: StepAttempt) -> Any:
        django_connections.shared_thread.close_broken()
        async with AsyncExitStack() as stack:
            for hook in self._hooks:
                raised = stack.enter_context(_Unsuppressed())
                if isinstance(manager := _checked(hook(attempt)), AbstractAsyncContextManager):
                    await stack.enter_async_context(manager)
                else:
                    stack.enter_context(manager)
                stack.push(raised.note)
            return await call()


class _Unsuppressed(AbstractContextManager["_Unsuppressed"]):
    """Raises again what a hook has caught. A hook that only logs an error must not make the step succeed."""

    _error: BaseException | None = None

    def note(self, _cls: object, error: BaseException | None, _trace: object) -> None:
        self._error = error

    def __exit__(self, _cls: object, error: BaseException | None, _trace: object) -> None:
        if error is None and self._error is not None:
            raise self._error


def _accepts(hook: Callable[..., Any], *args: object) -> bool:
    try:
        inspect.signature(hook).bind(*args)
    except TypeError:
        return False
    return True


def _is_manager(value: object) -> bool:
    return isinstance(value, AbstractContextManager | AbstractAsyncContextManager)


def _checked(manager: Any) -> Any:
    if not _is_manager(manager):
        raise TypeError(f"a hook of around_step has returned {manager!r:.100}: give it a yield, or return a context manager")
    return manager
