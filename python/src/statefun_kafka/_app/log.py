"""The logger of the package, and what it is told of failures."""

import importlib
import logging
import math
import time
from pathlib import Path

log = logging.getLogger("statefun_kafka")


class Failures:
    """Chooses the failures whose stack is logged. The worker retries a call many times a second, which would bury the rest of the log."""

    _WINDOW = 60.0  # seconds
    _MOST = 10  # for each function in a window, because texts may differ for each id

    def __init__(self) -> None:
        self._seen: dict[str, set[str]] = {}
        self._end = -math.inf

    def is_new(self, function: str, text: str, now: float) -> bool:
        """Whether the failure is to be logged."""
        if now >= self._end:
            self._seen, self._end = {}, now + self._WINDOW
        seen = self._seen.setdefault(function, set())
        if text in seen or len(seen) >= self._MOST:
            return False
        seen.add(text)
        return True


failures = Failures()


def is_new_failure(function: str, text: str) -> bool:
    """Whether a failure that has just happened is to be logged."""
    return failures.is_new(function, text, time.monotonic())


class _Advice(str):
    """Tells a note of the SDK from those of the program, which may have data that is only for its log."""


def advise(error: BaseException, advice: str) -> None:
    """Adds a note to an exception of the program, which the worker gets too. The class stays, because tests expect it."""
    if not advice_in(error):
        vars(error).setdefault("__notes__", []).append(_Advice(advice))  # add_note fails for a frozen dataclass


def advice_in(error: BaseException) -> str:
    """What advise has added, or an empty text."""
    return next((each for each in vars(error).get("__notes__", ()) if isinstance(each, _Advice)), "")


_OTHERS = (str(Path(__file__).parents[1]), importlib.__file__, "<frozen")


def shortened(error: BaseException) -> BaseException:
    """The error without the lines of this package and of the import system, in which nobody looks for the mistake."""
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_code.co_filename.startswith(_OTHERS):
        trace = trace.tb_next
    return error.with_traceback(trace)
