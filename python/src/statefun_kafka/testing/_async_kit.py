"""The test kit for async tests.

A TestKit does the work in a thread, and hands each call and each attempt back to the loop of the test.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, AbstractContextManager, ExitStack, asynccontextmanager
from contextvars import ContextVar
from datetime import UTC, datetime
from functools import partial, wraps
from typing import Any, Concatenate, ParamSpec, TypeVar

from .. import official
from .._app.app import App
from ._kit import TestKit
from ._refusals import Deployment

P = ParamSpec("P")
T = TypeVar("T")

_within: ContextVar[asyncio.Task[Any] | None] = ContextVar("within", default=None)  # the task of a call or an attempt


class _KitInThread(TestKit):
    _loop: asyncio.AbstractEventLoop | None = None
    _turn: asyncio.Lock
    _task: asyncio.Task[Any] | None = None
    _is_cancelled = False

    async def perform(self, work: Callable[[], T]) -> T:
        """Runs a method of this kit, after those that were called before."""
        if self._task and _within.get() is self._task:
            raise RuntimeError("a function or a step cannot await the kit that runs it: send the message in the test, within kit.hold(…)")
        if self._loop is not asyncio.get_running_loop():  # A fixture may have had another one.
            self._loop, self._turn = asyncio.get_running_loop(), asyncio.Lock()
        async with self._turn:
            self._is_cancelled = False
            thread = asyncio.create_task(asyncio.to_thread(work))
            try:
                await asyncio.wait([thread])
            except asyncio.CancelledError:  # The thread must not go on delivering while the test does.
                self._is_cancelled = True
                if self._task:
                    self._task.cancel()
                await asyncio.gather(thread, return_exceptions=True)
                raise
            return thread.result()

    def _run(self, body: bytes) -> bytes:
        async def call() -> bytes:
            result = self._handler.call(body)
            return result if isinstance(result, bytes) else await result

        return self._complete(call())

    def _complete(self, work: Coroutine[Any, Any, T]) -> T:
        assert self._loop is not None
        return asyncio.run_coroutine_threadsafe(self._unless_cancelled(work), self._loop).result()

    async def _unless_cancelled(self, work: Coroutine[Any, Any, T]) -> T:
        if self._is_cancelled:
            work.close()
            raise asyncio.CancelledError
        self._task = asyncio.current_task()
        _within.set(self._task)
        try:
            return await work
        finally:
            self._task = None


def _plain(method: Callable[Concatenate[TestKit, P], T]) -> Callable[Concatenate[AsyncTestKit, P], T]:
    @wraps(method)
    def call(self: AsyncTestKit, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return method(self._kit, *args, **kwargs)

    return call


def _awaited(method: Callable[Concatenate[TestKit, P], T]) -> Callable[Concatenate[AsyncTestKit, P], Coroutine[Any, Any, T]]:
    @wraps(method)
    async def call(self: AsyncTestKit, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._kit.perform(partial(method, self._kit, *args, **kwargs))

    return call


def _block(
    method: Callable[Concatenate[TestKit, P], AbstractContextManager[None]],
) -> Callable[Concatenate[AsyncTestKit, P], AbstractAsyncContextManager[None]]:
    @asynccontextmanager
    @wraps(method)
    async def call(self: AsyncTestKit, /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[None]:
        with ExitStack() as stack:
            stack.enter_context(method(self._kit, *args, **kwargs))
            yield
            await self._kit.perform(stack.close)  # Only a block that ends without an exception delivers.

    return call


class AsyncTestKit:
    """A TestKit that runs functions and steps on the event loop of the test, so that they can share its connections.

    The methods that deliver messages need await, and hold and outage need async with.
    """

    def __init__(
        self,
        app: App | official.StatefulFunctions,
        *,
        seed: int | None = None,
        repeat: bool = False,
        now: datetime = datetime(2000, 1, 1, tzinfo=UTC),
        deployment: Deployment | None = None,
        keep_dead_letters: bool = False,
        step_thread: bool = False,
    ) -> None:
        """The arguments are those of TestKit."""
        self._kit = _KitInThread(
            app, seed=seed, repeat=repeat, now=now, deployment=deployment, keep_dead_letters=keep_dead_letters, step_thread=step_thread
        )

    @property
    def now(self) -> datetime:
        """The clock of the test."""
        return self._kit.now

    advance = _awaited(TestKit.advance)
    answer = _awaited(TestKit.answer)
    post = _awaited(TestKit.post)
    produce = _awaited(TestKit.produce)
    restart = _awaited(TestKit.restart)
    retry = _awaited(TestKit.retry)
    send = _awaited(TestKit.send)
    send_all = _awaited(TestKit.send_all)
    tick = _awaited(TestKit.tick)

    hold = _block(TestKit.hold)
    outage = _block(TestKit.outage)

    calls = _plain(TestKit.calls)
    dead_letters = _plain(TestKit.dead_letters)
    deploy = _plain(TestKit.deploy)
    entries = _plain(TestKit.entries)
    get = _plain(TestKit.get)
    mock = _plain(TestKit.mock)
    published = _plain(TestKit.published)
    put_entries = _plain(TestKit.put_entries)
    requests = _plain(TestKit.requests)
    sent = _plain(TestKit.sent)
    state = _plain(TestKit.state)
