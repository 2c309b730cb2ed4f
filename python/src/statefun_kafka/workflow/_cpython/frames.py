"""Reads the stack of a workflow's code."""

import sys
from collections.abc import Callable, Coroutine, Iterable
from contextvars import Context
from pathlib import PurePath
from types import FrameType
from typing import Any

from ..._codec.invalid import PACKAGE, package_of

CallSite = tuple[tuple[int, int], ...]


def enter(context: Context, code: Coroutine[Any, Any, Any], abort: Callable[[BaseException], BaseException]) -> Any:
    """Runs a branch until it waits. This frame marks the bottom of the branch's stack, and mistakes.py finds abort in it."""
    return context.run(code.send, None)


def branch_frames() -> list[FrameType]:
    """The frames of the running branch, from the inside out. Those of the SDK are among them."""
    frames, bottom = [], enter.__code__
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code is not bottom:
        frames.append(frame)
        frame = frame.f_back
    return frames


def call_site(frames: Iterable[FrameType]) -> CallSite:
    """A value that is equal whenever the code comes to the same line by the same calls."""
    return tuple((id(each.f_code), each.f_lineno) for each in frames)


def calling_instruction(depth: int) -> tuple[int, int] | None:
    """Identifies the instruction that runs so many frames above the caller, unless it belongs to the SDK."""
    frame = sys._getframe(depth + 1)
    return None if package_of(frame) == PACKAGE else (id(frame.f_code), frame.f_lasti)


def running_place(frame: FrameType | None = None) -> str:
    """The file and line of the user's code that has led to a frame, by default to the caller."""
    frame = frame or sys._getframe(1)
    while frame.f_back and _is_library(frame):
        frame = frame.f_back
    return f"{PurePath(frame.f_code.co_filename).name}:{frame.f_lineno}"


def waiting_place(code: Any) -> str:
    """The file and line of the user's code at which a coroutine is suspended."""
    place = ""
    while frame := getattr(code, "cr_frame", None):
        place = place if _is_library(frame) else running_place(frame)
        code = code.cr_await
    return place


def defining_place(function: Callable[..., Any]) -> str:
    return f"{PurePath(function.__code__.co_filename).name}:{function.__code__.co_firstlineno}"


def _is_library(frame: FrameType) -> bool:
    return (package := package_of(frame)) == PACKAGE or package in sys.stdlib_module_names
