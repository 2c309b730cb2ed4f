"""Tells a message that is at fault from a function that fails, and says in one line what is wrong with the message."""

from __future__ import annotations

import re
import traceback
from decimal import InvalidOperation
from types import FrameType

import msgspec


class InvalidMessage(ValueError):
    """The message is at fault, not the function. It is raised for a message that cannot be decoded, and a function may raise it too.

    Nothing of the call takes effect. A record of a topic follows invalidRecordHandling, and a web client gets 400 with the text. A message
    of a function, a timer and the answer of a service wait for a fix.
    """


class WrongType(InvalidMessage, TypeError):
    """The function takes no message of this type."""


class Conflict(Exception):
    """The state of the address does not fit this version of the function. It is answered with status 409, which fails that address alone.

    With 500, a few such addresses would open the circuit for all others, and with 422 their messages would become dead letters.
    """

    _is_expected = False  # in each rolling deployment, so the log has a warning and no error


class WrongValue(ValueError):
    """A value does not fit its field."""

    def __init__(self, path: str, cause: str) -> None:
        """The path is one like .lines[0].cents."""
        super().__init__(f"{cause} - at `${path}`" if path else cause)
        self.path = path
        self.cause = cause

    @staticmethod
    def at(step: str, error: BaseException) -> BaseException:
        """The error of a value as one of what holds the value. A bug stays as it is, and so does too deep a nesting."""
        if whole := error if isinstance(error, RecursionError) else bug_behind(error):
            return whole
        path, cause = explain(error)
        return WrongValue(step + path, short(cause))


REFUSALS = (msgspec.DecodeError, ValueError, OverflowError, InvalidOperation, AssertionError, RecursionError)
"""What decoders and the checks of a class raise over a value. Other exceptions are bugs of the program."""

_LONGEST_LINE = 400
_LONGEST_PART = 160
_MOST_FRAMES = 400  # of the program, in the check of one value

# An exception with this attribute is answered as an InvalidMessage with the attribute's text.
_BLAME = "_statefun_kafka_invalid"

_PLACE = re.compile(r" - at (?:`key` in )?`\$([^`]*)`\Z")  # how msgspec ends an error


def short(text: str, most: int = _LONGEST_PART) -> str:
    """The text as one line of so many characters at most. A long one loses its middle."""
    if len(text) > most:
        text = f"{text[: most * 2 // 3]}…{text[-(most // 3 - 1) :]}"
    return "".join(each if each.isprintable() else " " for each in text)


PACKAGE = __name__.partition(".")[0]


def package_of(frame: FrameType) -> str:
    """The outermost package of the frame's code. For all folders of the SDK, that is PACKAGE."""
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def bug_behind(error: BaseException) -> BaseException | None:
    """The bug of the program that one of REFUSALS stands for, if it does. A bug must not turn sound messages into dead letters."""
    if isinstance(error, RecursionError):  # a deep message fills the stack with the frames of this package
        frames = traceback.walk_tb(error.__traceback__)
        return error if sum(package_of(frame) != PACKAGE for frame, _ in frames) > _MOST_FRAMES else None
    wrapper = error.__context__ if isinstance(error, WrongValue) else error
    # msgspec reports a TypeError of __post_init__ or of a validator as it does a ValueError.
    return wrapper.__cause__ if isinstance(wrapper, msgspec.ValidationError) and isinstance(wrapper.__cause__, TypeError) else None


def explain(error: BaseException) -> tuple[str, str]:
    """Where in a value a decoder has failed, such as .items[0].cents, and why."""
    if isinstance(error, RecursionError):
        return "", "it is nested too deeply"
    if isinstance(error, WrongValue):
        return error.path, error.cause
    text, path = str(error) or type(error).__name__, ""
    if place := _PLACE.search(text):
        text, path = text[: place.start()], place[1]
    for each in (error, error.__cause__):
        if hasattr(each, "error_count") and hasattr(each, "errors"):  # the text of pydantic has many lines, with the values
            first = each.errors()[0]  # type: ignore[union-attr]
            text = first["msg"]
            path += "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in first["loc"])
    return path, text


def unreadable(typename: str, error: BaseException) -> InvalidMessage:
    """The error for a message over which a decoder has failed."""
    path, cause = explain(error)
    place = f"{short(path.removeprefix('.'))}: " if path else ""
    return InvalidMessage(f"a message of the type {typename} cannot be read: {place}{short(cause)}")


def blame(error: BaseException, typename: str) -> None:
    """Makes an exception count as an InvalidMessage. It keeps its class, by which a program may catch it."""
    if not bug_behind(error):
        setattr(error, _BLAME, str(unreadable(typename, error)))


def complaint(error: BaseException) -> str | None:
    """The line that says what is wrong with the message, or None if the error is not the message's fault."""
    if isinstance(error, BaseExceptionGroup):  # a bug beside an invalid message must not become a dead letter
        lines = [complaint(each) for each in error.exceptions]
        return None if None in lines else lines[0]
    text = str(error) if isinstance(error, InvalidMessage) else vars(error).get(_BLAME)
    return None if text is None else short(text or "the message is invalid", _LONGEST_LINE)
