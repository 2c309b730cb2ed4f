"""Finds the line of the user's program at which an exception was raised."""

from __future__ import annotations

import sys
import traceback
from pathlib import PurePath
from types import FrameType

from .._codec.invalid import PACKAGE, package_of


def place_of(error: BaseException, package: str | None = None) -> str | None:
    """A text like "billing/invoice.py:42 in close". None means that the program's own code did not run, as when a state is saved.

    The line in a library that has raised tells less than the line that has called the library.
    A step has no context by which its program could be found, so the caller names its package.
    """
    frames = [each for each in traceback.walk_tb(error.__traceback__) if package_of(each[0]) != PACKAGE and not _is_standard(each[0])]
    own = [each for each in frames if not {"site-packages", "dist-packages"} & set(_path(each[0]).parts)]
    if not own:  # the program is installed among its libraries, and is told from them by having the context
        package = next((package_of(frame) for frame, _ in reversed(frames) if _has_context(frame)), package)
        own = [each for each in frames if package_of(each[0]) == package]
    if not own:
        return None
    frame, line = own[-1]
    path = _path(frame)
    depth = _module(frame).count(".") + 1 + (path.stem == "__init__")
    return f"{'/'.join(path.parts[-depth:])}:{line} in {frame.f_code.co_name}"


def _path(frame: FrameType) -> PurePath:
    return PurePath(frame.f_code.co_filename)


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _has_context(frame: FrameType) -> bool:
    kinds = map(type, frame.f_locals.values())
    return any(kind.__name__.endswith("Context") and kind.__module__.startswith(f"{PACKAGE}.") for kind in kinds)


def _is_standard(frame: FrameType) -> bool:
    """Whether the code is Python's own, or was generated without a file, as the __init__ of a dataclass is."""
    return package_of(frame) in sys.stdlib_module_names or frame.f_code.co_filename.startswith("<")
