"""The messages that every workflow takes or gives, and the exceptions of workflows. Stored failures name this module."""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

import msgspec

from .._app.types import typename
from .._codec.invalid import Conflict

_CAUSE = "_step_cause"  # the attribute of a Failed that has its StepCause


class StepCause(NamedTuple):
    """The exception that has ended the last attempt of a step."""

    classes: tuple[str, ...]  # MODULE:NAME of its class and of the bases
    place: str


class Failed(Exception):
    """Ends the run, and is raised in the workflows that wait for it. Any other that the code does not catch fails the call."""

    def caused_by(self, *classes: type[BaseException]) -> bool:
        """Whether the last attempt of a step has raised one of these classes, or a subclass of one."""
        if cause := step_cause(self):
            return any(_is_named(each, name) for each in classes for name in cause.classes)
        named = re.match(r"the step .+? failed in attempt \d+: (\w+)(:|$)", str(self))  # 0.5.0 has stored only this name.
        return named is not None and any(each.__name__ == named[1] for each in classes)


def step_error(reason: str, classes: tuple[str, ...], place: str) -> Failed:
    """The error of a step that has no attempt left."""
    error = Failed(reason)
    if classes:
        setattr(error, _CAUSE, StepCause(classes, place))
    return error


def step_cause(error: BaseException) -> StepCause | None:
    return vars(error).get(_CAUSE)


def _is_named(cls: type, name: str) -> bool:
    """Only the top-level package counts, because a library may move a class while runs are under way."""
    module, _, own = name.partition(":")
    packages = {module.partition(".")[0], cls.__module__.partition(".")[0]}
    return own == cls.__qualname__ and (len(packages) == 1 or "__main__" in packages)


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
    """Also if the run is done, or has got a Cancel that did not end it. Nothing retries a run past a compensation: see Restart."""
    run: str = ""
    """With epoch, it names the history that is meant, so that the same message again does nothing."""
    epoch: int = 0
    # It is unset by default, so that a Retry which a workflow sends has the bytes that stored journals expect.
    accept_key_change: Any = field(default=msgspec.UNSET, repr=False, kw_only=True)
    """True lets the run go on although an attempted step may get another request, and so another key."""


# Pickles name the module of a class, and each version has to read them.
Retry.__module__ = f"{__package__}._journal"
sys.modules[Retry.__module__] = sys.modules[__name__]


@typename("statefun.workflow/Restart")
@dataclass
class Restart:
    """Begins a new run from the start of a failed or cancelled one. All steps get new keys, and its child workflows run again."""

    force: bool = False
    """Also if a compensation has not succeeded, and in the cases of Retry.force."""
    run: str = ""
    """With epoch, it names the history that is meant, so that the same message again does nothing."""
    epoch: int = 0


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
    """With numbered versions, the number of its code. Otherwise the name of the Python function that has last run it."""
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
