"""One run in one version of the code: it replays the journal, and then adds to it."""

from __future__ import annotations

import sys
from bisect import bisect_left, bisect_right
from collections.abc import Callable
from contextvars import copy_context
from datetime import datetime, timedelta
from itertools import count
from operator import attrgetter
from typing import TYPE_CHECKING, Any

import msgspec

from .._app.context import Context, Effects
from .._app.messages import EPOCH, LAST_DATE, MILLISECOND
from .._codec.invalid import short
from .._codec.write import Unfit, exact_json, to_json
from . import _journal
from ._failures import error_of
from ._journal import NO_JSON, Entry, Journal, Packed, Wake, digest
from ._messages import Done, Failed, Failure, Misfit, Status
from ._tasks import Step, Task, Tasks, running_place
from ._values import Kinds, digest_of

if TYPE_CHECKING:
    from ._definition import Definition
    from ._versions import Version

NOTHING = object()  # what a step sends that only waits

Effect = Callable[[Context[Any], str], None]
"""What a new step does. It gets the text by which a reply names the step."""

# Code that catches the Failed of a full journal, and tries again, would never end.
_MOST_REFUSALS = 10_000

_MOST_WAITS = 5  # in a status

_NAME, _TURN, _DONE = attrgetter("name"), attrgetter("turn"), attrgetter("done")


def key_of(journal: Journal, name: str) -> str:
    """The id of a step's message, the token of its timer and the key of its request. It is the same after a restore from a backup."""
    return "wf-" + digest(f"{journal.run} {name}".encode(), 16)


class Run:
    """The steps of a run."""

    root: Task
    """The branch in which the code begins."""

    def __init__(self, definition: Definition, id: str, journal: Journal, version: Version) -> None:
        self.definition, self.id, self.journal, self.version = definition, id, journal, version
        self.rules = journal.format
        self.tasks = Tasks(self.rules)
        self.effects: Effects | None = None  # None while the journal is replayed
        self.steps: dict[str, Step[Any]] = {}
        self.receives: list[Step[Any]] = []
        self.dates: set[int] = set()  # the timers whose due time in the journal is that of the worker too
        self.failed_calls: set[tuple[str, str]] = set()
        self.now = journal.began
        self.shown: Any = None
        self.restart: Packed | None = None
        self._recorded = dict(zip(map(_NAME, journal.steps), count()))  # those that the code has not come to yet
        self._results = sorted(filter(_DONE, journal.steps), key=_DONE, reverse=True)  # those that it has not got yet, the next one last
        self._context = copy_context()  # in which results are read, whatever a branch has set
        self._counts: dict[str, int] = {}
        self._undoing: set[int] = set()
        self._timeouts: set[int] = set()  # whose blocks the code is in
        self._turn = self._refusals = 0
        self._size = journal.start.size()

    @property
    def replaying(self) -> bool:
        """Whether the code takes steps that the journal has already, which have no effect."""
        return self.effects is None

    skips_effects = replaying

    def replay(self, workflow: Any) -> None:
        """Brings the code to where the run stands."""
        entries = self.journal.steps
        self.root = self.tasks.spawn(self.version.code(workflow, self.version.start.unpack(self.journal.start)))
        self.tasks.recall, self.tasks.replaying = self._recall, self.replaying
        self.tasks.run()
        while self._results:
            entry = self._results.pop()
            if entry.name == "cancel":
                del self._recorded["cancel"]
            elif entry.name not in self.steps:
                break
            self._deliver(entry)
        self.tasks.recall, self.tasks.replaying = None, False
        if not self.replaying:
            return
        if self._recorded:
            raise self._misfit(f'the code leaves out "{next(iter(self._recorded))}"')
        if self.root.has_ended():
            raise self._misfit("the code ends where the run still waits")
        if gone := [entries[index].name for index in sorted(self._timeouts) if entries[index].left]:
            raise self._misfit(f'the code is within "{gone[0]}", which the run has left')

    def _recall(self, step: Step[Any]) -> bool:
        results = self._results
        if not results or step._index < 0 or results[-1] is not self.journal.steps[step._index]:
            return False
        try:
            self._take(step, results[-1])
        except Exception:  # the code must not catch it, so it is raised again while the code waits
            return False
        step._done = results.pop().done
        return True

    def _misfit(self, cause: str) -> Misfit:
        return Misfit(f"{self.tasks.place() or self.version.place}: {cause}")

    def begin(
        self, name: str, content: Any, effect: Effect | None, kinds: Kinds | None = None, to: tuple[str, str] | None = None
    ) -> Step[Any]:
        """A step of the journal, or else a new one, which has its effect. Kinds reads its result, and a call goes to an address."""
        tasks = self.tasks
        if (undoing := tasks.before_step()) is None:
            return Step(tasks, -1, kinds, to)
        if self._size > (_journal.UNDO_BYTES if undoing else _journal.STEPS_BYTES):
            self._refusals += 1
            error = Failed("the journal is full: use wf.restart, or split the work among several workflows")
            raise error if self._refusals < _MOST_REFUSALS else tasks.abort(RuntimeError(f"the code goes on although {error}"))
        sent = "" if content is NOTHING else digest_of(content, self.rules)
        first = name
        while name in self.steps:
            number = self._counts[first] = self._counts.get(first, 1) + 1
            name = f"{first} #{number}"
        self._size += len(to_json(name)) + _journal.STEP_BYTES
        if self.effects is not None:
            index = self._add(name, sent, effect, self.effects)
        else:
            index = self._recorded.pop(name, -1)
            if (
                index < 0
                or (entry := self.journal.steps[index]).turn != self._turn
                or (entry.input != sent and self.version.compares_values)
            ):
                raise self._other_step(name, index)
        if undoing:
            self._undoing.add(index)
        step: Step[Any] = Step(tasks, index, kinds, to)
        self.steps[name] = step
        return step

    def _other_step(self, name: str, index: int) -> BaseException:
        entries = self.journal.steps
        if index >= 0 and entries[index].turn == self._turn:
            cause = f'"{name}" was sent with another value'
        else:
            began = next((f'"{each}"' for each, at in self._recorded.items() if entries[at].turn == self._turn), "nothing")
            cause = f'the code begins "{name}" where the run began {began}'
        return self.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))

    def _add(self, name: str, sent: str, effect: Effect | None, effects: Effects) -> int:
        index = len(self.journal.steps)
        self.journal.steps.append(Entry(name, self._turn, sent))
        if effect is not None:
            try:
                effect(self.definition.context(self.id, effects, key_of(self.journal, name), self.now), f"{self.journal.run}.{index}")
            except Exception as error:  # a replay would not raise it, so the code must not catch it
                raise self.tasks.abort(error) from None
        return index

    def timer(self, name: str, time: timedelta | datetime) -> Step[None]:
        """Begins a sleep or a time-out."""
        due = self._due(name, time)

        def effect(ctx: Context[Any], step: str) -> None:
            self.journal.steps[-1].due, to, token = due, self.definition.name, ctx.message.id
            if isinstance(time, datetime):
                ctx.send(to, self.id, Wake(step), at=max(time, EPOCH + MILLISECOND), token=token)
            else:
                ctx.send(to, self.id, Wake(step), after=(due - self.now) * MILLISECOND, token=token)

        step = self.begin(name, NOTHING, effect)
        if self.replaying and step._index >= 0 and self.journal.steps[step._index].due != due:
            self._refuse_swap(name, self.journal.steps[step._index], due)
        elif isinstance(time, datetime):
            self.dates.add(step._index)
        if name == "timeout":
            self._timeouts.add(step._index)
        return step

    def _due(self, name: str, time: timedelta | datetime) -> int:
        """When a timer ends. It is rounded up, so that the timer is never early. A date before 1970 is as past as any other."""
        if isinstance(time, timedelta):
            due = self.now + max(0, -(time // -MILLISECOND))
        elif not isinstance(time, datetime):
            raise TypeError(f"{time!r} is no time for wf.{name}: write, for example, timedelta(seconds=5), or a datetime with a time zone")
        elif time.utcoffset() is None:
            raise ValueError(f'the date {time.isoformat()} of wf.{name} has no time zone: give it one, such as ZoneInfo("Europe/Berlin")')
        else:
            due = -((EPOCH - time) // MILLISECOND)
        if due > LAST_DATE:
            raise ValueError(f"wf.{name} would end after the year 9999: to wait without a limit, leave it out")
        return max(1, due)

    def _refuse_swap(self, name: str, entry: Entry, due: int) -> None:
        """A timer may have another time than it had. But with that of one that began beside it, each would end at the time of the other."""
        entries = self.journal.steps
        for other in entries[bisect_left(entries, entry.turn, key=_TURN) : bisect_right(entries, entry.turn, key=_TURN)]:
            if other.due == due and other.name.partition(" ")[0] == name:
                cause = f'"{entry.name}" has the time with which the run began "{other.name}"'
                raise self.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))

    def leave(self, timeout: Step[None]) -> None:
        """Ends a time-out, whose block the code has left."""
        self._timeouts.discard(timeout._index)
        if self.effects is not None and self.tasks.stop is None and not timeout._done:
            entry = self.journal.steps[timeout._index]
            entry.left = True
            self.definition.context(self.id, self.effects, "", 0).cancel(key_of(self.journal, entry.name))

    def finish(self, step: Step[Any], at: int, result: Packed | None = None) -> None:
        """Notes the result of a step, and lets the code go on."""
        entry = self.journal.steps[step._index]
        room = _journal.UNDO_BYTES if step._index in self._undoing else _journal.RESULTS_BYTES
        entry.full = result is not None and self._size + result.size() > room
        entry.done, entry.at, entry.result = self._turn + 1, at, None if entry.full else result
        self._deliver(entry)

    def cancel(self, at: int) -> None:
        """Raises Cancelled in the code, unless that has happened before."""
        if not self.tasks.cancelled:
            self.journal.steps.append(entry := Entry("cancel", self._turn, done=self._turn + 1, at=at))
            self._deliver(entry)

    def _deliver(self, entry: Entry) -> None:
        step = self.steps.get(entry.name)
        self._take(step, entry)
        if step is None:
            self.tasks.cancel()
        else:
            self.tasks.finish(step, entry.done)
        self.tasks.run()

    def _take(self, step: Step[Any] | None, entry: Entry) -> None:
        """Goes on to the turn of a result, and gives the step its value. If that cannot be read, nothing has changed."""
        result = entry.result
        if step is not None and result is not None and step._kinds is not None:
            value = self._context.run(step._kinds.unpack, result)
            self._size += result.size()
            if type(value) is Failure:
                step._error = error_of(value, self.rules)
            elif type(value) is not Done:
                step._value = value
        elif step is not None and entry.full:
            step._error = Failed(f'the journal has no room for the result of "{entry.name}"')
        self._turn = entry.done
        if entry.at > self.now:
            self.now = entry.at

    def receivers(self) -> dict[str, Step[Any]]:
        """For each type of signal that the code waits for, the step that gets the next one."""
        self.receives = [each for each in self.receives if not each._done]
        return {name: each for each in reversed(self.receives) if each._waiters and each._kinds for name in each._kinds.names}

    def reply_kinds(self, step: Step[Any]) -> Kinds | None:
        """The classes that a call takes as its reply. Other steps take no reply."""
        return step._kinds if step._to else None

    def open_call(self, to: tuple[str, str], typename: str) -> Step[Any] | None:
        """The oldest call of an address that has no reply yet, and takes one of the type."""
        calls = (each for each in self.steps.values() if each._to == to and not each._done)
        return next((each for each in calls if each._kinds and each._kinds.takes(typename)), None)

    def races_with_signal(self, step: Step[Any]) -> bool:
        """Whether a branch waits for the first of this step and a signal."""
        return any(step._waiters.keys() & each._waiters.keys() for each in self.receives)

    def awaited(self) -> list[str]:
        """The names of the steps that the code waits for."""
        return [name for name, step in self.steps.items() if step._waiters]

    def status(self, signals: int) -> Status:
        """Where the run stands."""
        waits = self.awaited()
        if len(waits) > _MOST_WAITS:
            waits[_MOST_WAITS:] = [f"and {len(waits) - _MOST_WAITS} more"]
        since, reason = EPOCH + self.now * MILLISECOND, "it was cancelled, and has not ended yet" if self.tasks.cancelled else ""
        return Status("running", waits, since, len(self.journal.steps), signals, self.shown_json() or None, self.version.name, reason)

    def shown_json(self) -> msgspec.Raw:
        """What the code has last given to wf.show. A value that cannot be shown must not hold up the run, so a text says why."""
        if self.shown is None:
            return NO_JSON
        try:
            shown = exact_json(self.shown)
        except Unfit as fault:
            shown = to_json(f"the value of wf.show is no JSON: {short(fault.within('value'))}")
        if len(shown) > _journal.MESSAGE_BYTES:
            shown = to_json(f"the value of wf.show has {len(shown)} bytes, and may have {_journal.MESSAGE_BYTES}")
        return msgspec.Raw(shown)
