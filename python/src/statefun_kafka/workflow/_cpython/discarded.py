"""Finds a wait whose await was forgotten.

The bytecode decides, and not whether a step is awaited in the end: right code may keep a timer in
a variable, and return before it needs the timer.
"""

import dis
import sys
from functools import lru_cache
from types import CodeType, FrameType
from typing import Literal

from ..._app.walk import loads
from ..._codec.invalid import PACKAGE, package_of
from .frames import enter

_WITHOUT_EFFECT = ("EXTENDED_ARG", "NOP", "NOT_TAKEN", "END_SEND")
_CALLING = frozenset(("map", "starmap"))  # These have no frame, and may keep the step, as in timers.extend(map(wf.sleep, delays)).


def refuse_discarded(method: str) -> None:
    """Fails the call if the code throws away the step that it is about to get from the caller, a method of Workflow."""
    frame: FrameType | None = sys._getframe(2)
    while frame and package_of(frame) != PACKAGE and (use := _use(frame.f_code, frame.f_lasti)) != "kept":
        if not _CALLING.isdisjoint(frame.f_code.co_names):
            return
        if use == "discarded":
            place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
            text = f"{place}: wf.{method}(…) is never awaited, so the workflow would go on at once: write await wf.{method}(…)"
            raise _uncatchable(TypeError(text), frame)
        frame = frame.f_back


def _uncatchable(error: TypeError, frame: FrameType) -> BaseException:
    """A replay does not raise the error, so a run that had caught it would fit no code."""
    while frame.f_back and frame.f_code is not enter.__code__:
        frame = frame.f_back
    return frame.f_locals["abort"](error) if frame.f_code is enter.__code__ else error


@lru_cache(maxsize=1024)
def _use(code: CodeType, offset: int) -> Literal["discarded", "returned", "kept"]:
    """What the code does with the result of the call or the await at an offset."""
    instructions = list(dis.get_instructions(code))
    current = [each for each in instructions if each.offset <= offset][-1]
    start = current.argval if current.opname in ("SEND", "JUMP_FORWARD") else offset + 1  # An await jumps to the use of its result.
    following = next((each for each in instructions if each.offset >= start and each.opname not in _WITHOUT_EFFECT), current)
    if following.opname == "JUMP_FORWARD":  # out of a conditional expression
        return _use(code, following.offset)
    if following.opname == "STORE_FAST":
        return "kept" if any("FAST" in operation and name == following.argval for operation, name in loads(code)) else "discarded"
    return "discarded" if following.opname == "POP_TOP" else "returned" if following.opname == "RETURN_VALUE" else "kept"
