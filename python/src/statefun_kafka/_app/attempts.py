"""Runs the attempts of steps that workers ask a server for."""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
import inspect
import time
from collections import OrderedDict
from collections.abc import Callable, Mapping
from datetime import timedelta
from functools import partial
from typing import Any

import msgspec

from .._codec.invalid import short
from .._codec.write import Unfit, to_json
from .._wire.protobuf import RequestError
from . import capacity
from .batch_threads import BatchThreads
from .capacity import Capacity
from .executor_jobs import ExecutorJobs, watch_executors
from .hooks import Hooks
from .listeners import Listener, Listeners, WholeAnswer
from .log import is_new_failure, log, shortened
from .messages import Busy
from .place import place_of
from .service import duration
from .steps import (
    CANCELLED,
    LARGEST_ARGUMENTS,
    LARGEST_RESULT,
    MARGIN,
    STOP_PREFIX,
    Attempt,
    Declaration,
    Misdirected,
    Report,
    Stop,
    class_names,
    read_attempt,
)
from .threads import in_thread

_KEPT_SECONDS = 60.0  # for which a repeated request gets the report of an attempt that has ended
_KEPT_BYTES = 32 << 20  # of all such reports
_ENTRY_BYTES = 300  # what Python needs beside a report to keep it

_BEAT = 1.0  # seconds between two heartbeats
_LATE_BEAT = 5.0  # seconds by which a heartbeat may be late without a warning

_STUCK_PAUSE = timedelta(seconds=5)
_BUSY_PAUSE = timedelta(seconds=1)
_LONGEST_BUSY = timedelta(days=1)
_LONGEST_ERROR = 1000
_SPARE_DEPTH = 200  # A result is read within a journal, and deeper in the stack than it is written.

_key = contextvars.ContextVar[str]("step_key")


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
        self.running: dict[bytes, Listeners] = {}  # by the digest of the request
        self._steps = steps
        self._hooks = hooks
        self._capacities: dict[str, Capacity] = {}
        self._got_stuck = asyncio.Event()
        self.batch_threads = BatchThreads(self._got_stuck.set)
        self._heartbeat: asyncio.TimerHandle | None = None  # one for all attempts, because most end before it
        self._ended: OrderedDict[bytes, tuple[float, bytes]] = OrderedDict()  # reports with their times, the oldest first
        self._ended_bytes = 0
        watch_executors(self.loop)

    async def answer(self, body: bytes) -> bytes:
        """Answers a request in one piece."""
        listener = WholeAnswer()
        self.listen(body, listener)
        report = await listener.reports.get()
        if isinstance(report, BaseException):
            raise report
        return report

    def listen(self, body: bytes, listener: Listener) -> Callable[[], None]:
        """Answers a request, and returns what to call if its connection ends.

        A worker that repeats the request joins the attempt that is under way or has just ended.
        """
        digest = hashlib.sha256(body).digest()
        self._forget()
        if body.startswith(STOP_PREFIX):
            listener.end(self._stop(body))
        elif ended := self._ended.get(digest):
            listener.end(ended[1])
        elif listeners := self.running.get(digest):
            listeners.join(listener)
        else:
            listeners = self.running[digest] = Listeners(listener)
            listeners.task = self.loop.create_task(self._run_for(listeners, digest, body))
            if self._heartbeat is None:
                self._plan_heartbeat()
        return partial(self._leave, digest, listener)

    def stuck(self) -> str:
        """Names the steps and the batch functions that this process can run no more. It is empty for a healthy process."""
        steps = [each.refusal() for each in self._capacities.values() if each.is_stuck()]
        return "\n".join([*steps, *self.batch_threads.refusals().values()])

    async def until_stuck(self) -> None:
        while not self.stuck():
            self._got_stuck.clear()
            await self._got_stuck.wait()

    def _stop(self, body: bytes) -> bytes | Exception:
        try:
            stop = msgspec.json.decode(body, type=Stop)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return RequestError(f"this is no request for a step: {error}")
        stopped = [each.stop() for each in self.running.values() if each.attempt == (stop.key, stop.tag)]
        return to_json(Report(0)) if any(stopped) else Misdirected("this process runs no such cancellable attempt")

    def _leave(self, digest: bytes, listener: Listener) -> None:
        if listeners := self.running.get(digest):
            listeners.leave(listener)

    async def _run_for(self, listeners: Listeners, digest: bytes, body: bytes) -> None:
        result: bytes | BaseException
        try:
            listeners.enter()
            report = await self.run(body, {}, listeners)
            result, succeeded = to_json(report), not report.error
        except (Exception, asyncio.CancelledError) as error:
            result, succeeded = error, False
        finally:
            del self.running[digest]
        if listeners.cancelled and not succeeded:  # That is no failure. Who has come during the clean-up gets a new attempt.
            for listener in listeners.all:
                self.listen(body, listener)
            return
        if isinstance(result, bytes):
            self._ended[digest] = time.monotonic(), result
            self._ended_bytes += len(result) + _ENTRY_BYTES
            self._forget()
        for listener in listeners.all:
            listener.end(result)

    def _plan_heartbeat(self) -> None:
        self._heartbeat = self.loop.call_later(_BEAT, self._beat, self.loop.time() + _BEAT)

    def _beat(self, due: float) -> None:
        if (late := self.loop.time() - due) > _LATE_BEAT and is_new_failure("heartbeats", "late"):
            log.warning(
                "the event loop stood still for %.0f seconds, so steps sent no heartbeats, and a proxy or gunicorn may cut them off: "
                "declare a step that blocks with def, not with async def",
                late,
            )
        self._heartbeat = None
        if self.running:
            self._plan_heartbeat()
        for listeners in self.running.values():
            listeners.beat()

    def _forget(self) -> None:
        oldest = time.monotonic() - _KEPT_SECONDS
        while self._ended and (self._ended_bytes > _KEPT_BYTES or next(iter(self._ended.values()))[0] < oldest):
            self._ended_bytes -= len(self._ended.popitem(last=False)[1][1]) + _ENTRY_BYTES

    async def run(self, body: bytes, fakes: Mapping[str, Callable[..., Any]], listeners: Listeners | None = None) -> Report:
        """Makes the attempt of a request, and needs a task of its own. The fakes of a test take the places of steps."""
        try:
            attempt = read_attempt(body)
            if size := attempt.left_out:
                remedy = "store them elsewhere, and say where they are"
                return Report(0, error=f"its arguments have {size} bytes, and {LARGEST_ARGUMENTS} are allowed: {remedy}", final=True)
            step = self._steps.get(attempt.step)
            if step is None:
                raise Misdirected(f"there is no step {short(attempt.step)} here")
            call = step.read_call(attempt, fakes.get(step.name))
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise RequestError(f"this is no request for a step: {error}") from None
        _key.set(attempt.key)
        if listeners is not None:
            listeners.attempt = attempt.key, attempt.tag
        call = self._hooks.around(call, step.name, attempt.key, attempt.attempt)
        places = self._capacities.get(step.name) or self._capacities.setdefault(step.name, Capacity(step, self._got_stuck.set))
        if not await places.take():
            stuck = places.is_stuck()
            report = Report(0, error=f"Busy: {places.refusal()}", busy=_STUCK_PAUSE if stuck else _BUSY_PAUSE, stuck=stuck)
            _log(step, attempt, report, None)
            return report
        began = time.monotonic()
        value, raised = await self._call(step, call, places, listeners)
        if step.name in fakes and isinstance(raised, AssertionError):  # The test has failed, not the step.
            raise raised
        report = _returned(step, value) if raised is None else _raised(step, raised)
        report.took = round((time.monotonic() - began) * 1000)
        if listeners and listeners.stopped and isinstance(raised, asyncio.CancelledError):
            return Report(report.took, error=CANCELLED, final=True, stopped=True)
        if report.error:
            _log(step, attempt, report, raised)
        return report

    async def _call(
        self, step: Declaration, call: Callable[[], Any], places: Capacity, listeners: Listeners | None
    ) -> tuple[Any, BaseException | None]:
        """What the function returns or raises within its time-out. The attempt has a place, which is released here."""
        timeout, thread, jobs = asyncio.timeout(step.timeout.total_seconds()), None, ExecutorJobs()
        try:
            if listeners is not None:
                within = (step.timeout + MARGIN).total_seconds() + capacity.GRACE
                await listeners.start(within, cancellable=step.cancellable)
            async with timeout:
                if inspect.iscoroutinefunction(call):
                    return await call(), None
                thread = in_thread(call)
                value, error = await asyncio.shield(thread)
                return (await value if inspect.isawaitable(value) else value), error  # A decorator may hide an async def.
        except BaseException as error:  # also SystemExit, which would end the server
            task = asyncio.current_task(self.loop)
            if isinstance(error, KeyboardInterrupt | GeneratorExit) or (
                isinstance(error, asyncio.CancelledError) and task and task.cancelling() and not (listeners and listeners.stopped)
            ):
                raise
            if timeout.expired() and isinstance(error, TimeoutError):
                error.args = (f"it has not ended within its time-out of {duration('timeout', step.timeout)}, and may still have an effect",)
            raised = error
        finally:
            places.release(thread)
            left = jobs.close()
        if listeners is not None and (timeout.expired() or listeners.stopped) and listeners.know_deadline():
            threads: list[asyncio.Future[Any]] = [*map(asyncio.wrap_future, left), *([thread] if thread else [])]
            if threads:  # Neither the next attempt nor a compensation may overtake them.
                listeners.end_code()
                await asyncio.wait(threads, timeout=capacity.GRACE)
        return None, raised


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
