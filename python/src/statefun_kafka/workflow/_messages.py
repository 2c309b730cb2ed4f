"""The messages that every workflow takes or gives, and the exceptions of workflows."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from .._app.types import typename
from .._codec.invalid import Conflict


class Failed(Exception):
    """Ends the run, and is raised in the workflows that wait for it. Any other that the code does not catch fails the call."""


class Timeout(Failed, TimeoutError):
    """The time of ``with wf.timeout(…)`` is over."""


class Cancelled(BaseException):
    """Somebody has sent Cancel, or the time of a block around the code is over.

    As in asyncio, ``except asyncio.CancelledError`` catches it too, and ``except Exception`` does not.
    """


class Misfit(Conflict):
    """No version of the code takes the steps that the journal of a run has."""


@typename("statefun.workflow/Cancel")
@dataclass
class Cancel:
    """Raises Cancelled in the run. With force, the run ends at once and none of its code runs, so nothing is undone."""

    force: bool = False


@typename("statefun.workflow/Result")
@dataclass
class Result:
    """Asks for the result of a run. The reply comes when the run has ended."""


@typename("statefun.workflow/Status")
class Status(msgspec.Struct, omit_defaults=True):
    """Where a run stands. An empty one asks for it."""

    state: str = ""
    """running, done, failed, cancelled, or unknown if there is no run."""
    waits: list[str] = []
    since: datetime | None = None
    steps: int = 0
    signals: int = 0
    """How many signals have come and were not received, and how many starts wait for their turn."""
    shown: Any = None
    version: str = ""
    """The name of the Python function that has last run it."""
    reason: str = ""
    """Why it has failed, or was cancelled. A run that goes on after a Cancel says so here."""


@typename("statefun.workflow/Failure")
@dataclass
class Failure:
    """A reply that raises Failed in the workflow that waits for it. Plain functions can send it too."""

    reason: str
    raised: Any = field(default=msgspec.UNSET, repr=False, compare=False, kw_only=True)
    """The SDK describes a subclass of Failed here, so that the workflow that waits can raise it too."""


@typename("statefun.workflow/Done")
@dataclass
class Done:
    """The reply that stands for None."""
