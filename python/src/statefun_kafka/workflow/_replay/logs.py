"""Drops the lines that a run logs while it is replayed or closed, so that each line appears once."""

import logging
from collections.abc import Callable
from contextvars import ContextVar
from functools import cache, wraps

_is_muted: ContextVar[Callable[[], bool] | None] = ContextVar("is_muted", default=None)


def mute_while(is_muted: Callable[[], bool]) -> None:
    """Holds for the present context and its copies, and so for no other run, task or thread."""
    _wrap_loggers()
    _is_muted.set(is_muted)


@cache
def _wrap_loggers() -> None:
    """A filter would not do: it holds for one logger or one handler, and a program can add these at any time."""
    handle = logging.Logger.handle

    @wraps(handle)
    def handle_once(self: logging.Logger, record: logging.LogRecord) -> None:
        is_muted = _is_muted.get()
        if is_muted is None or not is_muted():
            handle(self, record)

    logging.Logger.handle = handle_once  # type: ignore[method-assign]
