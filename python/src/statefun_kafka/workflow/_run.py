"""One run in one version of the code: it replays the journal, and then adds to it."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextvars import copy_context
from datetime import datetime, timedelta
from heapq import heappush
from itertools import count
from operator import attrgetter
from typing import TYPE_CHECKING, Any

import msgspec

from .._app.context import Context, Effects
from .._app.messages import EPOCH, LAST_DATE, MILLISECOND
from .._codec.invalid import short
from .._codec.kept import Keeper
from .._codec.write import Unfit, exact_json, to_json
from . import _journal
from ._failures import error_of
from ._journal import JSON, NO_JSON, Entry, Journal, Packed, Wake
from ._keys import COUNTED, Names, key_of
from ._messages import Done, Failed, Failure, Misfit, Status
from ._sent import digest_of, has_only_grown
from ._tasks import Step, Task, Tasks, running_place
from ._values import Kinds, for_journal, recall

if TYPE_CHECKING:
    from ._attempts import Attempts
    from ._definition import Definition
    from ._gather import Raised
    from ._order import Changes
    from ._versions import Version

NOTHING = object()  # what a step sends that only waits

Effect = Callable[[Context[Any], str], None]
"""What a new step does. It gets the text by which a reply names the step."""

# Code that catches the Failed of a full journal, and tries again, would never end.
_MOST_REFUSALS = 10_000

_MOST_CANCELS = 1000  # code that has ignored so many ignores the next one too, and each takes an entry

_MOST_WAITS = 5  # in a status

_NAME, _DONE = attrgetter("name"), attrgetter("done")
_BEGUN = attrgetter("name", "turn", "input", "arguments")


class Run:
    """The steps of a run."""

    # With so many attributes and no slots, Python would give each run a large dict.
    __slots__ = (
        "_changed", "_context", "_counts", "_keys", "_moved", "_recorded", "_refusals", "_results", "_room", "_sent", "_timeouts",
        "argument_bytes", "attempts", "calls", "dates", "definition", "doubt", "drawn", "effects", "failed_calls", "held", "id", "journal",
        "marks", "now", "open", "raised", "readers", "receives", "released", "requests", "restart", "reused", "root", "rules", "shown",
        "size", "spared", "steps", "tasks", "this_turn", "timers", "turn", "version",
    )  # fmt: skip

    root: Task
    """The branch in which the code begins."""

    def __init__(self, definition: Definition, id: str, journal: Journal, version: Version) -> None:
        self.definition, self.id, self.journal, self.version = definition, id, journal, version
        self.rules = journal.rules or journal.format
        self.tasks = Tasks(self.rules)
        self.effects: Effects | None = None  # None while the journal is replayed
        self.steps: dict[str, Step[Any]] = {}
        # These are by index. No call must walk all steps, or a step would cost more in a long run.
        self.open: dict[int, Step[Any]] = {}
        self.timers: dict[int, None] = {}  # the open sleeps and time-outs
        self.attempts: dict[int, Attempts] = {}
        self.readers: dict[int, Keeper] = {}  # of what step functions return
        self.spared: set[int] = set()  # the steps that undo, or are shielded
        self.requests: list[tuple[int, int]] = []  # made in this call: the index of the output, and that of the step
        self.size = journal.start.size()
        self.marks: dict[str, Changes] = {}  # by step function
        self.doubt = ""  # why this version may give a step the result of another
        self.drawn = 0  # Entry.drawn of the next step
        self.raised: dict[int, Raised] = {}  # the failures of branches, by the id of the exception
        self.reused: list[tuple[int, int, Entry]] = []  # a heap of the results from before a retry: their order, the index, the old entry
        self.held: set[int] = set()  # the steps that wait for their turn in a gather
        self.released: dict[int, None] = {}  # those that do so no longer, and whose request is to be made
        self.argument_bytes = 0  # in attempts
        self.calls = 0  # since its replay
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
        self._keys = Names()
        self._room = _journal.ROOM[self.rules]
        self._changed: set[int] = set()  # in this call
        self._sent: dict[int, tuple[int, int]] = {}  # where the message or the request of a step is among the effects of this call
        self.this_turn: list[Step[Any]] = []  # the steps with a result to come that have begun since the last result
        self._moved: dict[tuple[int, str, int], int] = {}  # the timers to which the code now gives another time
        self._timeouts: set[int] = set()  # whose blocks the code is in
        self.turn = self._refusals = 0

    @property
    def replaying(self) -> bool:
        """Whether the code takes steps that the journal has already, which have no effect."""
        return self.effects is None

    @property
    def skips_effects(self) -> bool:
        """Whether a step needs no effect."""
        return self.effects is None

    def replay(self, workflow: Any) -> None:
        """Brings the code to where the run stands."""
        self.root = self.tasks.spawn(self.version.code(workflow, self.version.start.unpack(self.journal.start)))
        self._follow()

    def catch_up(self, journal: Journal, written: dict[int, Entry]) -> bool:
        """Goes on with a journal that shares its list of entries with this run's, and the entries that others have written since."""
        entries, results = journal.steps, []
        for index in sorted(written):
            new = written[index]
            if index == len(entries):
                entries.append(new)
                self._recorded[new.name] = index
            elif (old := entries[index]).done or _BEGUN(old) != _BEGUN(new):
                if old != new:
                    return False
                continue
            entries[index] = new
            if new.done:
                results.append(new)
        self.journal, self._results = journal, sorted(results, key=_DONE, reverse=True)
        self._follow()
        return True

    def suspend(self) -> set[int]:
        """Ends the run's part in a call, and gives the entries that have changed."""
        changed, self._changed, self.effects = self._changed, set(), None
        self._sent.clear()
        self.calls += 1
        return changed

    def _follow(self) -> None:
        entries = self.journal.steps
        self.tasks.recall, self.tasks.replaying = self._recall, self.replaying
        self.tasks.run()
        while self._results:
            entry = self._results.pop()
            if entry.name.startswith("cancel"):
                del self._recorded[entry.name]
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
        if self.size > (self._room.undo if undoing else self._room.steps):
            raise self._full()
        sent = "" if content is NOTHING else digest_of(content, self.rules)
        first = name
        while name in self.steps:
            number = self._counts[first] = self._counts.get(first, 1) + 1
            name = f"{first} #{number}"
        self.size += len(to_json(name)) + _journal.STEP_BYTES
        if self.effects is not None:
            index = self._add(Entry(name, self.turn, sent, key=self._key(first, name)))
            if effect is not None and not (self.journal.aside and self.reuses(index, kinds)):
                self.perform(index, effect)
        else:
            index = self._recorded.pop(name, -1)
            entry = self.journal.steps[index] if index >= 0 else None
            if entry is None or entry.turn != self.turn or (entry.input != sent and not self._accepts(content, sent, entry)):
                raise self._other_step(name, index)
            if effect is not None and not entry.done:
                self.found_open(index, effect)
        entry = self.journal.steps[index]
        if self.drawn or entry.drawn:
            self._note_drawn(entry)
        if key := entry.key:
            self.size += len(to_json(key))
        self._keys.taken.add(key or name)
        if undoing:
            self.spared.add(index)
            if self.effects is not None or self.journal.format == 1:  # an older SDK has not noted it
                entry.undo = tasks.undoes()
        step: Step[Any] = Step(tasks, index, kinds, to)
        self.steps[name] = step
        if kinds is not None:
            self.open[index] = step
            self.this_turn.append(step)
        return step

    def _note_drawn(self, entry: Entry) -> None:
        """An inserted wf.uuid() changes the later ids. The arguments of wf.run would not show that, because they may change."""
        drawn, self.drawn = self.drawn, 0
        if not self.replaying:
            entry.drawn = drawn
        if not entry.drawn:
            return
        self.size += _journal.DRAWN_BYTES
        if drawn and drawn != entry.drawn and self.version.compares_values:
            cause = f'the code makes other ids before "{entry.name}", because a wf.uuid() was added, removed or moved'
            raise self.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))

    def _key(self, first: str, name: str) -> str:
        """Entry.key for a new step. A run that began in format 1 keeps the keys that an older SDK would give."""
        if not first.startswith("run " if self.rules == 1 else (*COUNTED, "publish ") if self.tasks.current.path else COUNTED):
            return ""
        key = self._keys.free(self.tasks.scope(self.tasks.clean_ups()) + first)
        return "" if key == name else key

    def reuses(self, index: int, kinds: Kinds | None) -> bool:
        """Whether a new step has had its effect before a retry. If so, it gets its old result when the code waits."""
        entry = self.journal.steps[index]
        old = (self.journal.aside or {}).get(entry.key)
        if old is None or (old.input, old.arguments) != (entry.input, entry.arguments):
            return False
        if old.result and kinds:
            result = msgspec.structs.replace(old.result)  # reading can change it
            try:
                self._read(index, kinds, result)
            except Misfit:
                return False
            entry.failures, entry.took = old.failures, old.took
            heappush(self.reused, (old.done, index, msgspec.structs.replace(old, result=result)))
        return True

    def take_back(self, step: Step[Any]) -> bool:
        """Removes the message or the request of a step from the effects of this call, and says whether it was there."""
        if self.effects is None or (sent := self._sent.pop(step._index, None)) is None:
            return False
        effects, at = (self.effects.messages, sent[0]) if step._to else (self.effects.outputs, sent[1])
        effects[at] = b""
        return True

    def give_up(self, step: Step[Any], error: Failed) -> None:
        """Ends a step that has had no effect."""
        if self.effects is not None:
            self.change(step._index).left = True
        self._close(step._index)
        step._error = error
        self.tasks.finish(step, -1)

    def found_open(self, index: int, effect: Effect) -> None:
        """A replay has come to a step without a result. Its effect has happened."""

    def has_room(self, steps: int) -> bool:
        """Whether so many further steps can fit at all."""
        return self.size + steps * _journal.STEP_BYTES <= self._room.steps

    def _full(self) -> BaseException:
        """The steps that were to begin together with the refused one are taken back, so that a fan-out is made whole or not at all."""
        self._refusals += 1
        error = Failed("the journal is full: use wf.restart, or split the work among several workflows")
        for step in self.this_turn if self.rules > 1 else ():
            if step._index not in self.spared and self.journal.steps[step._index].asks():
                self.take_back(step)
                self.give_up(step, error)
        self.this_turn.clear()
        return error if self._refusals < _MOST_REFUSALS else self.tasks.abort(RuntimeError(f"the code goes on although {error}"))

    def _accepts(self, content: Any, sent: str, entry: Entry) -> bool:
        """Whether a step fits although its digest is not that of the journal."""
        return not self.version.compares_values or (self.rules > 1 and has_only_grown(content, sent, entry.input))

    def _other_step(self, name: str, index: int) -> BaseException:
        entries = self.journal.steps
        if index >= 0 and entries[index].turn == self.turn:
            cause = f'"{name}" was sent with another value'
        else:
            began = next((f'"{each}"' for each, at in self._recorded.items() if entries[at].turn == self.turn), "nothing")
            cause = f'the code begins "{name}" where the run began {began}'
        return self.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))

    def _add(self, entry: Entry) -> int:
        index = len(self.journal.steps)
        if self.journal.format > 1:
            entry.n = index
        self.journal.steps.append(entry)
        self._changed.add(index)
        return index

    def change(self, index: int) -> Entry:
        """An entry that is about to change."""
        self._changed.add(index)
        return self.journal.steps[index]

    def context(self, index: int, at: int | None = None) -> Context[Any]:
        """The context for the effects of a step, whose key is the id of its message."""
        assert self.effects is not None
        return self.definition.context(self.id, self.effects, key_of(self.journal, self.journal.steps[index]), at or self.now)

    def perform(self, index: int, effect: Effect) -> None:
        """Lets a step that the code begins have its effect."""
        assert self.effects is not None
        self._sent[index] = len(self.effects.messages), len(self.effects.outputs)
        try:
            effect(self.context(index), self.journal.tag(index))
        except Exception as error:  # a replay would not raise it, so the code must not catch it
            raise self.tasks.abort(error) from None

    def set_timer(self, index: int, time: timedelta | datetime, now: int) -> None:
        """Sends the delayed message that ends a timer or a pause."""
        ctx, wake = self.context(index, now), Wake(self.journal.tag(index))
        if self.journal.reverted:  # the worker refuses a token that is in use
            ctx.cancel(ctx.message.id)
        if isinstance(time, datetime):
            ctx.send(self.definition.name, self.id, wake, at=max(time, EPOCH + MILLISECOND), token=ctx.message.id)
        else:
            ctx.send(self.definition.name, self.id, wake, after=time, token=ctx.message.id)

    def cancel_timer(self, index: int) -> None:
        """Cancels that message."""
        assert self.effects is not None
        self.definition.context(self.id, self.effects, "", 0).cancel(key_of(self.journal, self.journal.steps[index]))

    def timer(self, name: str, time: timedelta | datetime) -> Step[None]:
        """Begins a sleep or a time-out."""
        due = self._due(name, time)
        step = self.begin(name, NOTHING, None)
        if (index := step._index) < 0:
            return step
        entry, self.open[index], self.timers[index] = self.journal.steps[index], step, None
        if not self.replaying:
            entry.due = due
            self.set_timer(index, time if isinstance(time, datetime) else (due - self.now) * MILLISECOND, self.now)
        if entry.due != due:
            self._refuse_swap(name, entry, due)
        elif isinstance(time, datetime):
            self.dates.add(index)
        if name == "timeout":
            self._timeouts.add(index)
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
        """A timer may have another time than it had. But timers that have traded their times have traded their places in the code."""
        self._moved[entry.turn, name, entry.due] = due
        seen: set[int] = set()
        while due not in seen and (entry.turn, name, due) in self._moved:
            seen.add(due)
            due = self._moved[entry.turn, name, due]
        if entry.due in seen:
            other = next(each for each in self.journal.steps if (each.turn, each.kind(), each.due) == (entry.turn, name, due))
            cause = f'"{other.name}" and "{entry.name}" have traded the times with which the run began them'
            raise self.tasks.abort(Misfit(f"{running_place(sys._getframe())}: {cause}"))

    def leave(self, timeout: Step[None]) -> None:
        """Ends a time-out, whose block the code has left."""
        self._timeouts.discard(timeout._index)
        self._close(timeout._index)
        if self.effects is not None and self.tasks.stop is None and not timeout._done:
            self.change(timeout._index).left = True
            self.cancel_timer(timeout._index)

    def _close(self, index: int) -> None:
        self.open.pop(index, None)
        self.timers.pop(index, None)
        if self.readers.pop(index, None) and (attempts := self.attempts.pop(index, None)):
            self.argument_bytes -= len(attempts.arguments)

    def finish(self, step: Step[Any], at: int, result: Packed | None = None) -> None:
        """Notes the result of a step, and lets the code go on."""
        entry = self.change(step._index)
        result = result and for_journal(result, step._kinds, self.rules)
        room = self._room.undo if step._index in self.spared else self._room.results
        entry.full = result is not None and self.size + result.size() > room
        entry.done, entry.at, entry.result = self.turn + 1, at, None if entry.full else result
        self._deliver(entry)

    def cancel(self, at: int) -> None:
        """Raises Cancelled in the code."""
        if (before := self.tasks.cancels) >= _MOST_CANCELS:
            return
        if before:
            self.journal.raise_format()
        self._add(entry := Entry(f"cancel #{before + 1}" if before else "cancel", self.turn, done=self.turn + 1, at=at))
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
            value = self._read(step._index, step._kinds, result)
            self.size += result.size()
            if type(value) is Failure:
                step._error = error_of(value, self.rules)
                if step._to and self.rules > 1:
                    self.failed_calls.add(step._to)
            elif type(value) is not Done:
                step._value = value
        elif step is not None and entry.full:
            step._error = Failed(f'the journal has no room for the result of "{entry.name}"')
        if step is not None:
            self._close(step._index)
        self.turn = entry.done
        self.this_turn.clear()
        if entry.at > self.now:
            self.now = entry.at

    def _read(self, index: int, kinds: Kinds, result: Packed) -> Any:
        return self._context.run(recall, self.readers[index], result) if result.type == JSON else self._context.run(kinds.unpack, result)

    def receivers(self) -> dict[str, Step[Any]]:
        """For each type of signal that the code waits for, the step that gets the next one."""
        self.receives = [each for each in self.receives if not each._done]
        return {name: each for each in reversed(self.receives) if each._waiters and each._kinds for name in each._kinds.names}

    def reply_kinds(self, step: Step[Any]) -> Kinds | None:
        """The classes that a call takes as its reply. Other steps take no reply."""
        return step._kinds if step._to else None

    def open_call(self, to: tuple[str, str], typename: str) -> Step[Any] | None:
        """The oldest call of an address that has no reply yet, and takes one of the type."""
        calls = (each for each in self.open.values() if each._to == to)
        return next((each for each in calls if each._kinds and each._kinds.takes(typename)), None)

    def races_with_signal(self, step: Step[Any]) -> bool:
        """Whether a branch waits for the first of this step and a signal."""
        return any(step._waiters.keys() & each._waiters.keys() for each in self.receives)

    def awaited(self) -> list[str]:
        """The names of the steps that the code waits for."""
        return [self.journal.steps[index].name for index, step in self.open.items() if step._waiters]

    def status(self, signals: int) -> Status:
        """Where the run stands."""
        waits = self.awaited()
        if len(waits) > _MOST_WAITS:
            waits[_MOST_WAITS:] = [f"and {len(waits) - _MOST_WAITS} more"]
        since, reason = EPOCH + self.now * MILLISECOND, self.tasks.reason(self.journal.cancelled)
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
