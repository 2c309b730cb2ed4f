"""The requests that wait for an attempt of a step.

A worker that sends the header Statefun-Attempt is told when the attempt starts, before the step's code runs.
So it can tell a crash from an outage behind any proxy. Heartbeats then keep the proxy open until the report.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Protocol

HEARTBEAT = b"\n"
CANCELLABLE = b", cancellable"  # among the options of an attempt
_PROBE_PAUSE = 1.0  # seconds; this is probePause of internal/worker/httpout/probe.go


class Listener(Protocol):
    """The answer to one request."""

    def start(self, options: bytes, /) -> Awaitable[None] | None:
        """Sends the head, with the options in Statefun-Started. If that takes time, the result says when it is sent."""

    def beat(self) -> None:
        """Sends a heartbeat."""

    def end(self, report: bytes | BaseException, /) -> None:
        """Sends the report, or says why there is none."""


def answer_probe(listener: Listener) -> Callable[[], None]:
    """Streams an answer without a step, and returns what to call if its connection ends.

    If the head reaches the worker only after the pause, a gateway or a middleware holds answers back.
    """
    listener.start(b"probe")
    return asyncio.get_running_loop().call_later(_PROBE_PAUSE, listener.end, b"{}").cancel


class WholeAnswer:
    """Listens for a worker that has not asked for streaming. It never leaves, because a proxy may cut its silent connection."""

    def __init__(self) -> None:
        self.reports: asyncio.Queue[bytes | BaseException] = asyncio.Queue()

    def start(self, _options: bytes, /) -> None:
        pass

    def beat(self) -> None:
        pass

    def end(self, report: bytes | BaseException, /) -> None:
        self.reports.put_nowait(report)


class Listeners:
    """All listeners of one attempt. A worker that repeats its request adds one."""

    task: asyncio.Task[None]
    attempt = ("", "")  # its key and its tag
    cancelled = False
    stopped = False
    beats = 0
    _deadline: float | None = None  # None: the attempt has not started
    _cancellable = False
    _entered = False
    _runs = False

    def __init__(self, first: Listener) -> None:
        self.all = [first]

    def join(self, listener: Listener) -> None:
        self.all.append(listener)
        if self._deadline is not None and not self.cancelled:
            listener.start(self._options(self._deadline - time.monotonic()))

    def leave(self, listener: Listener) -> None:
        """An attempt must not start without a listener, because its worker believes that it has not started."""
        if listener not in self.all:
            return
        self.all.remove(listener)
        if not self.all and not (self.cancelled or self.stopped) and (self._cancellable or not self._runs):
            self.cancelled = True
            if self._entered:
                self.task.cancel()

    def stop(self) -> bool:
        """Cancels the attempt if it can, and says whether it could. The listeners stay for the report."""
        if self._runs and self._cancellable and not (self.stopped or self.cancelled):
            self.stopped = True
            self.task.cancel()
        return self.stopped

    def end_code(self) -> None:
        """Only threads of the attempt are left, so a stop must not end the wait for them."""
        self.stopped = True

    def enter(self) -> None:
        """The task calls this first. A task that is cancelled before its first line would never clean up."""
        self._entered = True
        if self.cancelled:
            raise asyncio.CancelledError

    async def start(self, within: float, *, cancellable: bool) -> None:
        """Returns when the listeners are told that a report follows within so many seconds."""
        self._deadline, self._cancellable = time.monotonic() + within, cancellable
        options = self._options(within)
        for sent in [listener.start(options) for listener in self.all]:
            if sent is not None:
                await sent
        self._runs = True

    def beat(self) -> None:
        if self._runs and not self.cancelled:
            self.beats += 1
            for listener in self.all:
                listener.beat()

    def know_deadline(self) -> bool:
        """Whether the workers wait for as long as they were told. Others go by their module, and would repeat the attempt elsewhere."""
        return not any(isinstance(each, WholeAnswer) for each in self.all)

    def _options(self, within: float) -> bytes:
        return b"within=%d%b" % (max(within, 0) * 1000, CANCELLABLE if self._cancellable else b"")
