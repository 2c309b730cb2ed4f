"""What the messages of one call of a workflow share: the states of the address, its run, and the effects.

Four modules work on a Call, each using only those after it: _routing, _signals, _life_cycle and _replies.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .._app.context import Context, Effects
from .._app.log import log
from .._codec.invalid import InvalidMessage
from .._codec.write import to_json
from .._serve.calls import failures
from .._wire.protobuf import Stored
from . import _inbox, _late
from ._journal import Caller, Journal
from ._run import Run
from ._states import States
from ._tasks import Step
from ._versions import resume

if TYPE_CHECKING:
    from ._definition import Definition

WEB = "statefun.http/"


class Call:
    """One call. Its attributes key, at and caller are those of the message at hand."""

    def __init__(self, definition: Definition, id: str, stored: dict[bytes, Stored | None]) -> None:
        self.definition, self.id = definition, id
        self.namespace = definition.app.namespace
        self.effects = Effects(definition, stored)
        self.states = States(definition.states, stored)
        self.key, self.at = "", 0
        self.caller: Caller | None = None
        self.run: Run | None = None
        self.probe: _late.Probe | None = None  # if the message at hand is one
        self.by_arrival = False  # no signal waits for a probe

    def resumed(self, journal: Journal) -> Run:
        """The run, which is replayed only if a message needs its code. So a misfit can still be asked, and ended by force."""
        if self.run is None:
            self.run = resume(self.definition, self.id, journal)
            self.run.effects = self.effects
        return self.run

    def close(self) -> None:
        """Ends the code of the run, if it was replayed."""
        if self.run is not None:
            self.run.tasks.close()
            self.run = None

    def is_busy(self) -> bool:
        """Whether there is a run, or a start that waits for its turn."""
        return self.states.journal is not None or not self.definition.starts.isdisjoint(_inbox.going_round(self.states.inbox))

    def asker(self) -> Caller | None:
        """The caller, if it waits for a reply to a start or a signal. A plain function would fail over a reply that it does not take."""
        return self.caller if self.caller and (self.caller.waiting or self.caller.function.startswith(WEB)) else None

    def open_step(self, name: Any) -> Step[Any] | None:
        """The step that a reply, an answer or a timer names, if it is of this run and has no result yet."""
        journal = self.states.journal
        run, _, index = str(name).partition(".")
        if journal is None or run != journal.run or not index.isdecimal() or int(index) >= len(journal.steps):
            return None
        entry = journal.steps[int(index)]
        return None if entry.done or entry.left else self.resumed(journal).steps.get(entry.name)

    def context(self, key: str) -> Context[Any]:
        """A context at the time of the message at hand, whose messages have ids that come of the key."""
        return self.definition.context(self.id, self.effects, key, self.at)

    def note_status(self) -> None:
        """Writes down where the run stands."""
        if self.run is not None:
            self.states.status = to_json(self.run.status(self.states.inbox.count() if self.states.inbox else 0))

    def warn(self, what: str) -> None:
        """Logs that something is ignored."""
        if failures.is_new(f"messages of {self.definition.name}", what, time.monotonic()):
            log.warning("%s/%r ignores %s (repeats are hidden for up to a minute)", self.definition.name, self.id, what)


def past_start(work: Callable[[], None]) -> None:
    """Only the start can be invalid. Later, InvalidMessage would make a dead letter of whatever message has woken the run."""
    try:
        work()
    except InvalidMessage as error:
        raise RuntimeError(f"a workflow raises InvalidMessage only before its first await: raise Failed ({error})") from error
