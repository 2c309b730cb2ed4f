"""The event loops of a TestKit.

Functions and steps share one loop, as in a server, because the connections of an async client
library belong to the loop that has made them. Such a client is often global, so kits share it too.
With step_thread, steps have a second loop, which also runs between the calls of a kit.
"""

import asyncio
import atexit
import threading
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from functools import cache
from typing import Any, TypeVar

T = TypeVar("T")

_idle: list[asyncio.Runner] = []  # There are several only if kits have run at the same time.
_starting = threading.Lock()


def complete(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine to its end, if possible in the thread of the test, to which a connection of sqlite3 may belong."""
    try:
        runner = _idle.pop()
    except IndexError:
        runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
    try:
        if not _has_running_loop():
            return runner.run(work, context=copy_context())
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(runner.run, work, context=copy_context()).result()
    finally:
        _idle.append(runner)


async def in_step_thread(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine on the loop for steps, which all kits share."""
    with _starting:
        loop = _step_loop()
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))


@cache
def _step_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()

    def run() -> None:
        while True:
            with suppress(SystemExit, KeyboardInterrupt):  # The task keeps the exception. Without a loop, later tests would hang.
                loop.run_forever()

    threading.Thread(target=run, name="statefun-steps", daemon=True).start()
    return loop


def refuse_other_loop(error: str) -> None:
    """Fails a test whose own loop is the cause of an error. A step would only be tried again, and the test would see no output."""
    if ("attached to a different loop" in error or "bound to a different event loop" in error) and _has_running_loop():
        raise RuntimeError(f"a TestKit cannot use the event loop of the test: use an AsyncTestKit, and await its methods ({error})")


def _has_running_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


@atexit.register
def _close() -> None:
    """Runner.close would start a thread, which Python 3.12 refuses at exit."""
    for loop in (runner.get_loop() for runner in _idle):
        if tasks := [task for task in asyncio.all_tasks(loop) if task.cancel()]:
            loop.run_until_complete(asyncio.wait(tasks, timeout=1))
        loop.close()
