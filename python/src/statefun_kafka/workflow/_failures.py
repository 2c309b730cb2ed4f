"""Turns an exception into the message that tells of it, and that message into an exception again."""

from __future__ import annotations

from ._messages import Failed, Failure

_LONGEST_REASON = 10_000


def failure_of(error: BaseException) -> Failure:
    """What those who wait are told of an exception."""
    return Failure(str(error)[:_LONGEST_REASON].encode(errors="backslashreplace").decode())


def error_of(failure: Failure, rules: int) -> Failed:
    """What is raised in a run that has waited."""
    return Failed(failure.reason)
