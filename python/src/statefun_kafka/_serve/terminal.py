"""The log of the commands. It gives way to whatever the program sets up."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager


def log_to_terminal() -> None:
    """Sets up the log of a process that loads no program."""
    with default_logging():
        pass


@contextmanager
def default_logging() -> Iterator[None]:
    """Sends the lines for which the program has no handler to standard error. The program is to be imported within the block.

    The root logger gets its handler only afterwards, because logging.basicConfig does nothing once there is one.
    """
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(name)s: %(message)s"))
    handler.addFilter(lambda record: all(each is handler or isinstance(each, logging.NullHandler) for each in _handlers(record)))
    if not logging.root.handlers:  # A launcher, such as that of OpenTelemetry, may have come first.
        logging.root.setLevel(logging.INFO)
    logging.lastResort = handler
    yield
    if not logging.root.handlers:
        logging.root.addHandler(handler)


def _handlers(record: logging.LogRecord) -> Iterator[logging.Handler]:
    """The handlers that get a record."""
    logger: logging.Logger | None = logging.getLogger(record.name)
    while logger:
        yield from (each for each in logger.handlers if record.levelno >= each.level)
        logger = logger.parent if logger.propagate else None
