"""The fixture statefun_worker. Pytest finds it wherever this package is installed."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from ._app.app import App
from .testing.local import LocalWorker

__all__ = ["statefun_worker"]


@pytest.fixture
def statefun_worker() -> Iterator[Callable[..., LocalWorker]]:
    """statefun_worker(app) starts a real worker on a Kafka in memory, and gives a LocalWorker. It stops when the test ends."""
    with ExitStack() as stack:

        def start(app: App, *flags: str, **options: Any) -> LocalWorker:
            return stack.enter_context(LocalWorker(app, *flags, **options))

        yield start
