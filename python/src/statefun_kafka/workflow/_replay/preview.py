"""Finds out, before a retry, where the code will take the steps that the failed run has attempted.

A key comes of a step's name and place, which a fix can change. So the code runs ahead without any
effect. It gets the results of the history, and a placeholder for each result that nobody knows yet.
Where the code asks about a placeholder, the preview follows each answer.
"""

from collections import defaultdict, deque
from collections.abc import Hashable, Iterator
from functools import partial
from heapq import heappop, heappush
from typing import NamedTuple

from msgspec.structs import replace

from ..._app.context import Effects
from .._definition import Definition, Version
from .._format.journal import Entry, Journal, digest
from .._format.names import BranchPath, StepName
from .placeholders import Choices, Guesses
from .resume import start_code
from .run import Run

_SPARE_RESULTS = 1000  # beyond twice those of the history. A loop may wait for a result that no placeholder is.
_UNKNOWN, _SIGNAL, _TIMEOUT = 1 << 40, 1 << 41, 1 << 42  # the order of the results that the history lacks
_MOST_WAYS, _MOST_STEPS = 64, 20_000  # of one preview
_LATER = 400 * 86_400_000 + 3_661_001  # milliseconds that change each part of a date and a time


class _Use(NamedTuple):
    """What a step does."""

    name: StepName
    values: str  # a digest

    @classmethod
    def of(cls, entry: Entry) -> "_Use":
        return cls(StepName.parse(entry.name), entry.arguments or entry.input)


class Preview:
    """The ways of one version from the cut of a retry. The way that comes to most of the attempted steps decides."""

    def __init__(
        self, definition: Definition, id: str, history: Journal, journal: Journal, version: Version, *, is_late: bool = False
    ) -> None:
        """With is_late, the results that the history lacks come at another time, which shows the values that depend on wf.now()."""
        self._follow = partial(_Way, definition, id, history, journal, version)
        self._ways: list[_Way] = []
        waiting: list[Choices] = [{}]
        while waiting and len(self._ways) < _MOST_WAYS and sum(each.steps for each in self._ways) < _MOST_STEPS:
            self._ways.append(way := self._follow(waiting.pop(), _LATER if is_late else 0))
            # A way that has ended early has most likely ended at its last question.
            waiting = [*waiting, *way.forks()] if way.unreached else [*way.forks(), *waiting]
        self._best = min(self._ways, key=lambda way: (len(way.unreached), -len(way.found)))
        self.moves, self.unreached = self._best.moves, self._best.unreached
        self.edited = list(self._best.edited.values())  # they get new keys

    def may_miss(self) -> list[Entry]:
        """The attempted steps that the code does not reach on one of its ways."""
        return [each for way in self._ways for each in way.unreached]

    def unplaced(self) -> list[str]:
        """The attempted steps that the code does not reach, gives other values, or may have replaced by another use of their function."""
        entries = [*self.unreached, *self.edited, *(each for way in self._ways for each in way.contested()), *(self.lookalike() or ())[:1]]
        return list(dict.fromkeys(each.name for each in entries))

    def unproven(self) -> list[str]:
        """The unplaced steps, and the steps that may yet come behind an exception at which a way has ended."""
        return list(dict.fromkeys([*self.unplaced(), *(each.name for way in self._ways for each in way.hidden)]))

    def keeps(self, places: set[str]) -> bool:
        """Whether the code takes these steps with their old values, whatever the new steps return, and however late."""
        if not places:
            return True
        return places <= self._follow(self._best.choices, _LATER).unchanged and all(places.isdisjoint(way.new) for way in self._ways)

    def lookalike(self) -> tuple[Entry, str] | None:
        """An attempted step, and a step of the code that may be the same one under another key."""
        for way in self._ways:
            for old, (entry, place) in way.found.items():
                if place != (planned := self._best.found.get(old, (entry, old))[1]):
                    return entry, planned if place == old else place
        return next(filter(None, (way.lookalike(self.unreached) for way in self._ways)), None)


class _Way:
    """The way that the code takes with certain guesses. Its tables are by Entry.place."""

    def __init__(
        self, definition: Definition, id: str, history: Journal, journal: Journal, version: Version, choices: Choices, delay: int = 0
    ) -> None:
        self._definition, self.choices, self._delay = definition, choices, delay
        self._old = {each.place(): each for each in history.steps}
        self._missing = _attempted(history, journal)  # that the code has not taken in their places, with their values
        self.new: dict[str, _Use] = {}  # the steps that the history does not have in their places, with their values
        self._functions: dict[str, StepName] = {}  # the names that those would have without .named(…)
        self._results: list[tuple[int, int]] = []  # a heap of the open steps
        self.unchanged: set[str] = set()
        self._questions: dict[Hashable, int] = {}
        self._asked: dict[str, int] = {}  # how many questions have come before a step
        attempted = {place: each for place, each in self._missing.items() if each.kind() != "publish"}
        is_blocked = False
        if self._missing:
            steps = [replace(each, result=each.result and replace(each.result)) for each in journal.steps]
            run = Run(definition, id, replace(journal, start=replace(journal.start), steps=steps, aside=None), version)
            run.determinism.unbind({each.index for each in steps if not each.done})
            run.determinism.compare_all_arguments()
            guesses = Guesses(choices, run.scheduler)
            try:
                self._run_ahead(run, guesses)
            except Exception:  # the code cannot use a placeholder, or has a fault that the retry will meet too
                is_blocked = not guesses.has_guessed_shape
            run.scheduler.close()
        self.moves = self._find_moves()  # the old place for each new one
        self.unreached = [each for place, each in attempted.items() if place in self._missing and place not in self.new]
        self.edited = {place: each for place, each in attempted.items() if place in self._missing and place in self.new}
        self.hidden = [*self.unreached, *self.edited.values()] if is_blocked else []
        places = {place: place for place in self.unchanged} | {old: new for new, old in self.moves.items()}
        self.found = {old: (each, places[old]) for old, each in attempted.items() if old in places}  # with the places that they have now
        self.steps = len(self._asked)

    def contested(self) -> list[Entry]:
        """The attempted steps with other values whose function has a new use. Either use may be the attempted one."""
        added = {name for place, use in self.new.items() if place not in self._old for name in (use.name, self._functions.get(place))}
        return [each for place, each in self.edited.items() if self.new[place].name in added]

    def forks(self) -> Iterator[Choices]:
        """The ways that leave this one after its last choice, and before it has come to all attempted steps."""
        end = None if self._missing else max((self._asked[place] for place in (*self.unchanged, *self.moves)), default=0)
        questions = list(self._questions)
        start = max((index + 1 for index, each in enumerate(questions) if each in self.choices), default=0)
        return (self.choices | {each: answer} for each in questions[start:end] for answer in range(1, self._questions[each]))

    def _run_ahead(self, run: Run, guesses: Guesses) -> None:
        entries, seen, effects = run.recorder.journal.steps, 0, Effects(self._definition, {})
        self._questions = guesses.questions
        run.scheduler.mute()
        if not entries:
            run.recorder.attach(effects)
        start_code(run)
        later = run.recorder.now + self._delay
        for _ in range(2 * len(self._old) + _SPARE_RESULTS):
            for index in range(seen, seen := len(entries)):
                self._note(run, index)
            if not self._missing or not self._results or run.has_ended():
                return
            order, index = heappop(self._results)
            run.recorder.attach(effects)
            if (step := run.open.get(index)) and order < _UNKNOWN:
                old = self._old[entries[index].place()]
                run.finish(step, old.at, old.result and replace(old.result))
            elif step:
                step.value = guesses.result(StepName.parse(entries[index].name)) if step.kinds else None
                run.finish(step, later)

    def _note(self, run: Run, index: int) -> None:
        entry = run.recorder.journal.steps[index]
        place = entry.place()
        self._asked[place] = len(self._questions)
        if work := run.attempts.open.get(index):
            if not run.determinism.has_only_new_fields(index):  # else it is the same request
                entry.arguments = digest(work.arguments)
            self._functions[place] = StepName("run", work.function.declaration.name)
        use, old = _Use.of(entry), self._old.get(place)
        if old and _Use.of(old) == use:
            self._missing.pop(place, None)
            self.unchanged.add(place)
        elif entry.has_effect():
            self.new[place] = use
        if index in run.open:
            # An unchanged step gets even its failure again, so that unchanged code goes its old way and needs no placeholder.
            known = old.done if old and (place in self.unchanged or not old.has_failed()) else 0
            heappush(self._results, (known or {"receive": _SIGNAL, "timeout": _TIMEOUT}.get(entry.kind(), _UNKNOWN), index))

    def _find_moves(self) -> dict[str, str]:
        """A step has moved if the code does the same with the same values in another place."""
        moves, places = {}, defaultdict[_Use, deque[str]](deque)
        for place, entry in self._missing.items():
            places[_Use.of(entry)].append(place)
        for place, use in list(self.new.items()):
            if found := places[use] or places[_Use(self._functions.get(place, use.name), use.values)]:
                moves[place] = found.popleft()
                del self._missing[moves[place]], self.new[place]
        return moves

    def lookalike(self, unreached: list[Entry]) -> tuple[Entry, str] | None:
        """An attempted step that the code does not reach, and a new step that may be the same one under another key."""
        new = {place: use for place, use in self.new.items() if place not in self._old}
        names = [(name, place) for place, use in new.items() for name in (use.name, self._functions.get(place))]
        # Branches often take the same steps, so a step of a branch is compared only within that branch.
        by_name = {(name, path): place for name, place in names for path in (BranchPath.parse(place), BranchPath())}
        by_values = {use.values: place for place, use in new.items()}
        for entry in unreached:
            name, values = _Use.of(entry)
            is_label = name.kind == "run" and name.target not in self._definition.app.steps  # so its function is unknown
            if place := by_name.get((name, entry.path())) or (is_label and by_values.get(values)):
                return entry, place
        return None


def _attempted(history: Journal, journal: Journal) -> dict[str, Entry]:
    """The effects that a retry may repeat. What the run has done because of its failure is not among them."""
    failures = [each.done for each in history.steps if history.end and each.name == history.end.step and each.done]
    failure, cancel = min(failures, default=_UNKNOWN), min({*history.cancels()} - {*journal.cancels()}, default=_UNKNOWN)
    repeated = (each for each in history.steps if each.index >= len(journal.steps) or not journal.steps[each.index].done)
    begun = (each for each in repeated if each.has_effect() and not each.left and (each.round or not each.held))
    return {each.place(): each for each in begun if each.turn < cancel and (each.turn < failure or each.retry)}
