"""Ends a call whose answer its worker would refuse. Otherwise one loop could use up the memory of the process."""

from contextvars import ContextVar

UNCHECKED_BYTES = 1 << 20
"""A smaller answer is left to the worker."""

answer_bytes: ContextVar[str] = ContextVar("answer_bytes", default="")
"""The header Statefun-Answer-Bytes of the request at hand."""


class AnswerTooLarge(Exception):
    """The effects of a call have outgrown the limit. The call fails, even if its function catches this."""


def check_answer_size(size: float) -> None:
    """Takes the size of an answer so far. A worker that names no limit may have any."""
    if (most := answer_bytes.get()).isdecimal() and size > int(most):
        raise AnswerTooLarge(f"the answer has more than the limit of {most} bytes: send less in one call")
