"""The messages that every workflow takes or gives, and the exceptions of workflows. Stored failures name this module."""

from __future__ import annotations

import sys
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


@typename("statefun.workflow/Retry")
@dataclass
class Retry:
    """Lets a failed or cancelled run go on from a step, by default from the one that has failed. The steps keep their keys."""

    step: str = ""
    new_key: bool = False
    """Gives that step another key, for a service that remembers its refusal."""
    force: bool = False
    """Also if the run has undone steps, is done, or has got a Cancel that did not end it."""
    run: str = ""
    """With epoch, it names the history that is meant, so that the same message again does nothing."""
    epoch: int = 0


# Pickles name the module of a class, and each version has to read them.
Retry.__module__ = f"{__package__}._journal"
sys.modules[Retry.__module__] = sys.modules[__name__]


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
