"""Names what the code of a workflow must not do, because a replay would go another way, or would do it again.

It uses the hook of profilers, which makes the code several times as slow. So tests, dev and check use it, and serve does not.
"""

from __future__ import annotations

import os
import random
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date
from types import FrameType
from typing import Any

from .._codec.invalid import PACKAGE, package_of
from ._tasks import Tasks, running_place

_CLOCK = "reads the wall clock, which is different in a replay: write wf.now()"
_SLEEP = "does not wait durably: write await wf.sleep(…), wf.gather(…) or with wf.timeout(…)"
_CHANCE = "is different in a replay: write wf.random() or wf.uuid()"
_OUTSIDE = "would be repeated by each replay: write await wf.request(…), or let a function do it and await wf.call(…)"

_BUILTINS: dict[Any, str] = {time.sleep: _SLEEP, os.urandom: _CHANCE, os.system: _OUTSIDE}
_BUILTINS |= dict.fromkeys((time.time, time.time_ns, time.monotonic, time.monotonic_ns, time.perf_counter, time.perf_counter_ns), _CLOCK)

_CLIENTS = ("http.client", "urllib.request", "requests.api", "requests.sessions", "httpx._api", "httpx._client", "aiohttp.client")
_MODULES = dict.fromkeys((*_CLIENTS, "socket", "subprocess", "smtplib"), _OUTSIDE)

# What these do on behalf of the code does not reach it.
_TRUSTED: tuple[str, ...] = (PACKAGE, "logging", "importlib", "_frozen_importlib", "warnings")
_TRUSTED += ("loguru", "structlog", "opentelemetry", "sentry_sdk", "prometheus_client")


@contextmanager
def watch() -> Iterator[None]:
    """Within it, a mistake of a workflow fails the call."""
    sys.setprofile(_look)
    try:
        yield
    finally:
        sys.setprofile(None)


def _look(frame: FrameType, event: str, called: Any) -> None:
    mistake = _of_builtin(called) if event == "c_call" else _of_function(frame) if event == "call" else None
    if mistake is None:
        return
    caller: FrameType | None = frame
    while caller is not None and not _is_trusted(caller):
        caller = caller.f_back
    if caller is not None and caller is not frame and caller.f_code is Tasks.run.__code__:
        place = running_place(frame if event == "c_call" else frame.f_back or frame)
        raise caller.f_locals["self"].abort(TypeError(f"{place}: in a workflow, {mistake}"))


def _is_trusted(frame: FrameType) -> bool:
    """The garbage collector can end any object of the program in the middle of a workflow, so __del__ is trusted too."""
    return frame.f_code.co_name == "__del__" or package_of(frame) in _TRUSTED


def _of_builtin(called: Any) -> str | None:
    owner = getattr(called, "__self__", None)
    if isinstance(owner, type) and issubclass(owner, date) and called.__name__ in ("now", "utcnow", "today"):
        return f"{owner.__name__}.{called.__name__}() {_CLOCK}"
    if owner is getattr(random.random, "__self__", random):
        return f"the module random {_CHANCE}"
    if isinstance(owner, socket.socket):
        return f"a connection {_OUTSIDE}"
    advice = _BUILTINS.get(called)
    return advice and f"{called.__name__}() {advice}"


def _of_function(frame: FrameType) -> str | None:
    module, name = str(frame.f_globals.get("__name__")), frame.f_code.co_name
    if module.startswith("asyncio.") and not name.startswith(("_", "iscoroutine")):
        return f"asyncio.{name}() {_SLEEP}"
    if module == "uuid" and name in ("uuid1", "uuid4", "uuid6", "uuid7"):
        return f"{name}() {_CHANCE}"
    return f"{module} {_MODULES[module]}" if module in _MODULES else None
