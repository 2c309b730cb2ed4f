"""Names what the code of a workflow must not do, because a replay would go another way, or would do it again.

It uses the hook of profilers, which makes the code several times as slow. So tests, dev and check use it, and serve does not.
"""

import asyncio
import dis
import gc
import os
import random
import socket
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import date
from functools import partial
from types import FrameType
from typing import Any
from weakref import WeakValueDictionary

from ..._app.steps import StepFunction
from ..._codec.invalid import PACKAGE, package_of
from .frames import enter, running_place
from .set_order import has_unstable_order

_CLOCK = "reads the wall clock, which is different in a replay: write wf.now()"
_SLEEP = "does not wait durably: write await wf.sleep(…), wf.gather(…) or with wf.timeout(…)"
_CHANCE = "is different in a replay: write wf.random() or wf.uuid()"
_STEP = "move it into an @app.step and write await wf.run(…)"
_OUTSIDE = f"would be repeated by each replay: {_STEP}, or write await wf.request(…)"

# By the module of asyncio, or by the function.
_ASYNCIO = dict.fromkeys(("taskgroups", "create_task", "ensure_future"), "needs an event loop: write await wf.gather(…)")
_ASYNCIO |= dict.fromkeys(("locks", "queues"), "needs an event loop: write wf.gather(…, limit=…), or await wf.receive(…) for a signal")
_ASYNCIO |= dict.fromkeys(("threads", "streams", "subprocess", "run_in_executor"), _OUTSIDE)
_ASYNCIO |= dict.fromkeys(("wait", "as_completed"), "does not wait durably: write await wf.first(…) or wf.gather(…)")
_ASYNCIO["shield"] = "needs an event loop: write with wf.shield()"

_BUILTINS: dict[Any, str] = {time.sleep: _SLEEP, os.urandom: _CHANCE, os.system: _OUTSIDE}
_BUILTINS |= dict.fromkeys((time.time, time.time_ns, time.monotonic, time.monotonic_ns, time.perf_counter, time.perf_counter_ns), _CLOCK)
_BUILTINS |= dict.fromkeys((time.process_time, time.process_time_ns), _CLOCK)
_BUILTINS[asyncio.current_task] = _SLEEP  # it is written in C from Python 3.12 on

# With so many arguments, these are given no time, and read the clock.
_WITHOUT_TIME: dict[Any, int] = {time.strftime: 1, time.gmtime: 0, time.localtime: 0, time.ctime: 0, time.asctime: 0}

_seeded: WeakValueDictionary[int, random.Random] = WeakValueDictionary()  # those that a workflow has given a seed, by id

_CLIENTS = ("http.client", "urllib.request", "requests.api", "requests.sessions", "httpx._api", "httpx._client", "aiohttp.client")
_MODULES = dict.fromkeys((*_CLIENTS, "socket", "subprocess", "smtplib"), _OUTSIDE)

_SET_ITERATOR = type(iter({0}))

# What these do on behalf of the code does not reach it.
_TRUSTED: tuple[str, ...] = (PACKAGE, "logging", "importlib", "_frozen_importlib", "warnings")
_TRUSTED += ("loguru", "structlog", "opentelemetry", "sentry_sdk", "prometheus_client")


@contextmanager
def watch(step: type) -> Iterator[None]:
    """Within it, a mistake of a workflow fails the call. Step is the class of the handles that the code must await."""
    if sys.getprofile() is not None:  # a profiler has the hook
        yield
        return
    sys.setprofile(partial(_look, step))
    try:
        yield
    finally:
        sys.setprofile(None)


def refuse_set_loops(coroutines: Iterable[Any]) -> None:
    """Fails if a waiting branch is within a loop over a set of texts, whose order is another one in each process."""
    for code in coroutines:
        while frame := getattr(code, "cr_frame", None):
            # Only the garbage collector shows the iterator of a loop, and the set of that iterator.
            sets = gc.get_referents(*(each for each in gc.get_referents(code) if type(each) is _SET_ITERATOR))
            if any(map(has_unstable_order, sets)):
                raise TypeError(f"{running_place(frame)}: in a workflow, a loop over a set has another order in a replay: write sorted(…)")
            code = code.cr_await


def _look(step: type, frame: FrameType, event: str, called: Any) -> None:
    mistake = _of_builtin(called, frame) if event == "c_call" else _of_function(frame) if event == "call" else None
    if event == "call" and mistake is None and (mistake := _of_step(frame, step)) and frame.f_back:
        frame, event = frame.f_back, "c_call"  # as for a builtin, the frame is now that of the caller
    if mistake is None:
        return
    caller: FrameType | None = frame
    while caller is not None and not _is_trusted(caller):
        caller = caller.f_back
    if caller is not None and caller is not frame and caller.f_code is enter.__code__:
        place = running_place(frame if event == "c_call" else frame.f_back or frame)
        raise caller.f_locals["abort"](TypeError(f"{place}: in a workflow, {mistake}"))


def _is_trusted(frame: FrameType) -> bool:
    """The garbage collector can end any object of the program in the middle of a workflow, so __del__ is trusted too."""
    return frame.f_code.co_name == "__del__" or package_of(frame) in _TRUSTED


def _of_step(frame: FrameType, step: type) -> str | None:
    code = frame.f_code
    if code is StepFunction.__call__.__code__:
        name = frame.f_locals["self"].__name__
        return f"{name}(…) calls the plain function, which each replay would repeat: write await wf.run({name}, …)"
    if code is step.__str__.__code__ or (code is step.__eq__.__code__ and not isinstance(frame.f_locals["other"], step | None)):
        return "a step is not its result: await it"
    return None


def _of_builtin(called: Any, frame: FrameType) -> str | None:
    owner = getattr(called, "__self__", None)
    if isinstance(owner, type) and issubclass(owner, date) and called.__name__ in ("now", "utcnow", "today"):
        return f"{owner.__name__}.{called.__name__}() {_CLOCK}"
    if owner is getattr(random.random, "__self__", random):
        return f"the module random {_CHANCE}"
    if isinstance(owner, random.Random) and called.__name__ in ("random", "getrandbits") and id(owner) not in _seeded:
        return f"a random.Random() that the run has not given a seed {_CHANCE}"
    if owner is time and called in _WITHOUT_TIME:
        operation, arguments = frame.f_code.co_code[frame.f_lasti : frame.f_lasti + 2]  # the hook is not told the arguments
        return f"{called.__name__}() {_CLOCK}" if (dis.opname[operation], arguments) == ("CALL", _WITHOUT_TIME[called]) else None
    if isinstance(owner, socket.socket):
        return f"a connection {_OUTSIDE}"
    advice = _BUILTINS.get(called)
    return advice and f"{called.__name__}() {advice}"


def _of_function(frame: FrameType) -> str | None:
    module, name = str(frame.f_globals.get("__name__")), frame.f_code.co_name
    if module.startswith("asyncio.") and (module == "asyncio.taskgroups" or not name.startswith(("_", "iscoroutine"))):
        advice = _ASYNCIO.get(module.removeprefix("asyncio.")) or _ASYNCIO.get(name, _SLEEP)
        return f"asyncio.{frame.f_code.co_qualname.removesuffix('.__init__')}() {advice}"
    if module == "random" and name in ("seed", "setstate"):
        generator = frame.f_locals["self"]
        _seeded[id(generator)] = generator
        if name == "seed" and frame.f_locals.get("a") is None:
            del _seeded[id(generator)]
    if module == "uuid" and name in ("uuid1", "uuid4", "uuid6", "uuid7"):
        return f"{name}() {_CHANCE}"
    return f"{module} {_MODULES[module]}" if module in _MODULES else None
