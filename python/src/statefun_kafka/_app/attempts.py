"""Runs the attempts of steps that workers ask a server for."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import hashlib
import inspect
import time
from collections import OrderedDict
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any

import msgspec

from .._codec.invalid import short
from .._codec.write import Unfit, to_json
from .._wire.protobuf import RequestError
from .hooks import Hooks
from .log import is_new_failure, log, shortened
from .messages import Busy
from .place import place_of
from .service import duration
from .steps import LARGEST_ARGUMENTS, LARGEST_RESULT, MARGIN, Attempt, Declaration, Misdirected, Report, class_names, read_attempt
from .threads import Threads

_KEPT_SECONDS = 60.0  # for which a repeated request gets the report of an attempt that has ended
_KEPT_BYTES = 32 << 20  # of all such reports
_ENTRY_BYTES = 300  # what Python needs beside a report to keep it

_PLACE_WAIT = MARGIN.total_seconds() / 2  # The worker must not give the request up before the time-out of the step.
_BUSY_PAUSE = timedelta(seconds=1)
_LONGEST_BUSY = timedelta(days=1)
_LONGEST_ERROR = 1000
_SPARE_DEPTH = 200  # A result is read within a journal, and deeper in the stack than it is written.

_key = contextvars.ContextVar[str]("step_key")
_threads = Threads()


def step_key() -> str:
    """The idempotency key of the step that runs: the same in each of its attempts, and that of no other step."""
    try:
        return _key.get()
    except LookupError:
        raise LookupError("step_key() is for a step that wf.run has begun: in a test, run its workflow with the TestKit") from None


class Attempts:
    """The attempts that run on one event loop."""

    def __init__(self, steps: Mapping[str, Declaration], hooks: Hooks) -> None:
        self.loop = asyncio.get_running_loop()
        self.running: dict[bytes, asyncio.Task[bytes]] = {}  # by the digest of the request
        self._steps = steps
        self._hooks = hooks
        self._places: dict[str, asyncio.Semaphore] = {}
        self._ended: OrderedDict[bytes, tuple[float, bytes]] = OrderedDict()  # reports with their times, the oldest first
        self._ended_bytes = 0

    async def answer(self, body: bytes) -> bytes:
        """Answers a request. A worker that repeats the request joins the attempt that is under way or has just ended."""
        digest = hashlib.sha256(body).digest()
        self._forget()
        if ended := self._ended.get(digest):
            return ended[1]
        task = self.running.get(digest)
        if task is None:
            task = self.running[digest] = self.loop.create_task(self._keep(digest, body))
            task.add_done_callback(lambda _: self.running.pop(digest))
        return await asyncio.shield(task)  # A server may cancel the request when its connection ends.

    async def _keep(self, digest: bytes, body: bytes) -> bytes:
        report = to_json(await self.run(body, {}))
        self._ended[digest] = time.monotonic(), report
        self._ended_bytes += len(report) + _ENTRY_BYTES
        self._forget()
        return report

    def _forget(self) -> None:
        oldest = time.monotonic() - _KEPT_SECONDS
        while self._ended and (self._ended_bytes > _KEPT_BYTES or next(iter(self._ended.values()))[0] < oldest):
            self._ended_bytes -= len(self._ended.popitem(last=False)[1][1]) + _ENTRY_BYTES

    async def run(self, body: bytes, fakes: Mapping[str, Callable[..., Any]]) -> Report:
        """Makes the attempt of a request, and needs a task of its own. The fakes of a test take the places of steps."""
        try:
            attempt = read_attempt(body)
            if size := attempt.left_out:
                remedy = "store them elsewhere, and say where they are"
                return Report(0, error=f"its arguments have {size} bytes, and {LARGEST_ARGUMENTS} are allowed: {remedy}", final=True)
            step = self._steps.get(attempt.step)
            if step is None:
                raise Misdirected(f"there is no step {short(attempt.step)} here")
            call = step.read_call(attempt.arguments, fakes.get(step.name))
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise RequestError(f"this is no request for a step: {error}") from None
        _key.set(attempt.key)
        call = self._hooks.around(call, step.name, attempt.key, attempt.attempt)
        began = time.monotonic()
        try:
            value, raised = await self._call(step, call)
        except Busy as busy:
            value, raised = None, busy
        if step.name in fakes and isinstance(raised, AssertionError):  # The test has failed, not the step.
            raise raised
        report = _returned(step, value) if raised is None else _raised(step, raised)
        report.took = round((time.monotonic() - began) * 1000)
        if report.error:
            _log(step, attempt, report, raised)
        return report

    async def _take_place(self, step: Declaration) -> asyncio.Semaphore:
        places = self._places.get(step.name) or self._places.setdefault(step.name, asyncio.Semaphore(step.concurrent))
        try:
            async with asyncio.timeout(_PLACE_WAIT) if places.locked() else contextlib.nullcontext():
                await places.acquire()
        except TimeoutError:
            raise Busy(f"concurrent={step.concurrent} is reached in this process, where threads count also after their time-out") from None
        return places

    async def _call(self, step: Declaration, call: Callable[[], Any]) -> tuple[Any, BaseException | None]:
        """What the function returns or raises within its time-out."""
        places = await self._take_place(step)
        timeout, thread = asyncio.timeout(step.timeout.total_seconds()), None
        try:
            async with timeout:
                if inspect.iscoroutinefunction(call):
                    return await call(), None
                thread = self._in_thread(call)
                value, error = await asyncio.shield(thread)
                return (await value if inspect.isawaitable(value) else value), error  # A decorator may hide an async def.
        except BaseException as error:  # also SystemExit, which would end the server
            task = asyncio.current_task(self.loop)
            if isinstance(error, KeyboardInterrupt | GeneratorExit) or (
                isinstance(error, asyncio.CancelledError) and task and task.cancelling()
            ):
                raise
            if timeout.expired() and isinstance(error, TimeoutError):
                error.args = (f"it has not ended within its time-out of {duration('timeout', step.timeout)}, and may still have an effect",)
            return None, error
        finally:
            if thread is None or thread.done():
                places.release()
            else:  # Nothing can stop a thread, so it keeps its place.
                thread.add_done_callback(lambda _: places.release())

    def _in_thread(self, call: Callable[[], Any]) -> asyncio.Future[list[Any]]:
        """The future gets a result and an exception. It cannot raise the exception, which may be a StopIteration."""
        future, context = self.loop.create_future(), contextvars.copy_context()
        result: list[Any] = [None, None]

        def job() -> None:
            try:
                result[0] = context.run(call)
            except BaseException as error:
                result[1] = error

        def done() -> None:
            with contextlib.suppress(RuntimeError):  # The server has stopped.
                self.loop.call_soon_threadsafe(future.set_result, result)

        _threads.run(job, done)
        return future


def _returned(step: Declaration, value: Any) -> Report:
    """A result that cannot be stored ends the attempts, because each further one would be paid for in vain."""
    try:
        data = step.codecs["return"].write(value)
        if data.count(b"[") + data.count(b"{") > _SPARE_DEPTH:
            msgspec.json.decode(b"[" * _SPARE_DEPTH + data + b"]" * _SPARE_DEPTH, type=msgspec.Raw)
    except Exception as error:  # also of the program's serializers
        cause = error.within("result") if isinstance(error, Unfit) else _text(error)
        return Report(0, error=_fit(f"its result cannot be stored: {cause}"), final=True)
    if len(data) > LARGEST_RESULT:
        remedy = "store it elsewhere, and return where it is"
        return Report(0, error=f"its result has {len(data)} bytes, and {LARGEST_RESULT} are allowed: {remedy}", final=True)
    return Report(0, msgspec.Raw(data.replace(b"\n", b" ")))  # A journal has a line for each entry.


def _raised(step: Declaration, error: BaseException) -> Report:
    while isinstance(error, BaseExceptionGroup):  # of an asyncio.TaskGroup
        error = error.exceptions[0]
    if isinstance(error, Busy):
        return Report(0, error=_text(error), busy=min(max(error.after or _BUSY_PAUSE, _BUSY_PAUSE), _LONGEST_BUSY))
    if (failure := step.failure_of(error)) is not None:
        return Report(0, error=_text(error), failure=msgspec.Raw(to_json(failure)), final=True)
    # The time-out of an async def has the cancelled await as its cause.
    place = place_of(error, step.package) or (error.__cause__ and place_of(error.__cause__, step.package)) or ""
    return Report(0, error=_text(error), place=_fit(place), classes=class_names(type(error)))


def _text(error: BaseException) -> str:
    try:
        return _fit(f"{type(error).__name__}: {error}".removesuffix(": "))
    except Exception:  # It cannot say what it is.
        return type(error).__name__


def _fit(text: str) -> str:
    return text[:_LONGEST_ERROR].encode(errors="backslashreplace").decode()


def _log(step: Declaration, attempt: Attempt, report: Report, error: BaseException | None) -> None:
    if report.failure or not is_new_failure(step.egress, report.error):  # Failed is an answer, which the workflow may expect.
        return
    hidden = "repeats are hidden for up to a minute"
    if report.busy:
        log.warning("the step %s has to wait (%s): %s", step.name, hidden, report.error)
        return
    text = "attempt %d of the step %s with the key %s failed (%s): %s"
    log.error(text, attempt.attempt, step.name, attempt.key, hidden, report.error, exc_info=error and shortened(error))
