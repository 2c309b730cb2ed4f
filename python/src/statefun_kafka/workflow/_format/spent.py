"""What a retry remembers of the steps that a run has taken because of a failure.

A key comes of a step's place. But what the code does at a place depends on where the run has
failed: the first compensation gives back Rome, and after a retry Venice. So a retry notes what each
such key has stood for, and _replay/compensations.py gives the key only to the same request.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from .journal import Entry, Journal, Spent, SpentKey, digest
from .keys import key_of, key_text
from .names import EXCEPT, StepName, handler_of
from .rules import SPENT_FORMAT


def handler(entry: Entry) -> str:
    """The outermost except or finally around a step, with the path that leads there. Format 1 has no blocks in most places."""
    return handler_of(entry.key) or (EXCEPT if entry.compensates else "")


class Identities:
    """Tells which steps of two epochs are the same request. It has to see all steps that have a key, in their order."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def of(self, journal: Journal, entry: Entry) -> tuple[str, str]:
        """Two digests, either of which shows the same request.

        The first covers the step's values and its place, which follows a fix that renames the step.
        The second covers its name and values, and counts the equal steps of its handler or branch.
        """
        values = entry.arguments or entry.input
        use = f"{handler(entry) or entry.path()}{StepName.parse(entry.name).text()} {values}"
        self._counts[use] += 1
        return digest(f"at {key_text(journal, entry.place())} {values}".encode()), digest(f"{self._counts[use]} {use}".encode())


def result_of(entry: Entry) -> Any:
    """The JSON of a step's result, unless it is a failure."""
    return msgspec.json.decode(entry.result.value) if entry.result and len(entry.result.value) and not entry.has_failed() else None


def was_refused(entry: Entry) -> bool:
    """Whether a step has failed, or a service has answered it with an error."""
    if entry.kind() == "request" and isinstance(answer := result_of(entry), dict):
        return bool(answer.get("error")) or (answer.get("status") or 0) >= 400
    return entry.has_failed()


def _has_succeeded(entry: Entry) -> bool:
    return entry.done > 0 and not was_refused(entry)


def is_unfinished(entry: Entry) -> bool:
    """Whether a step has not succeeded, or a time-out has expired."""
    return not _has_succeeded(entry) if entry.asks() else entry.kind() == "timeout" and entry.done > 0


def _is_failure(entry: Entry) -> bool:
    return was_refused(entry) or entry.kind() in ("timeout", "cancel")


class _Causes:
    """Results on which it depends which steps the code takes next."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self._first: dict[str, dict[str, int]] = defaultdict(dict)  # Entry.done, by BranchPath.levels
        for entry in entries:
            if entry.done:
                for branch, gather in entry.path().levels():
                    self._first[branch][gather] = min(entry.done, self._first[branch].get(gather, entry.done))

    def precede(self, entry: Entry) -> bool:
        """Whether one of them had come when a step began, and not in another branch of the same gather."""
        levels = ((gather, self._first.get(branch, {})) for branch, gather in entry.path().levels())
        return any(done <= entry.turn and (other != gather or not other) for gather, first in levels for other, done in first.items())


def spend(history: Journal, journal: Journal, answered: Container[int], renewed: Entry | None) -> list[str]:
    """Notes in the journal of a retry the keys that must go only to the same requests, and returns the names of their steps.

    Answered has the later results that stay. Renewed is the step that gets a new key.
    """

    def stays(entry: Entry) -> bool:
        return entry.index < len(journal.steps) and (journal.steps[entry.index].done > 0 or entry.index in answered)

    # Code can compensate behind its except block too. And behind a caught failure or a new key, it may now take another way.
    failures, last = list(filter(_is_failure, history.steps)), history.end.step if history.end else ""
    fatal = _Causes(each for each in failures if each.kind() == "cancel" or each.name == last)
    repeated = _Causes([each for each in failures if not stays(each)] + ([renewed] if renewed else []))
    before, identities, names = history.spent or Spent(), Identities(), []
    keys = dict(before.keys)
    for entry in filter(Entry.has_key, history.steps):
        at, within = identities.of(history, entry)
        is_kept = entry.index < len(journal.steps)
        is_independent = entry.place() in (journal.aside or ())
        undoes = bool(handler(entry)) or (not is_independent and fatal.precede(entry))
        if entry is renewed or (is_kept and (stays(entry) or not _has_succeeded(entry))):
            continue  # a fix may change the arguments of a step that has not succeeded
        if undoes or entry.own_key or (not is_independent and repeated.precede(entry)):
            old = keys.get(key := key_of(history, entry))
            keys[key] = SpentKey(at, within, history.epoch, undoes, _has_succeeded(entry) or (old is not None and old.completed))
            names.append(entry.name)
    if keys or history.spent:
        latest = [key_of(history, each) for each in history.steps if is_unfinished(each)]
        epochs = {each.epoch for each in keys.values()}
        unfinished = {epoch: each for epoch, each in (before.unfinished | {history.epoch: latest}).items() if epoch in epochs}
        spent = Spent(keys, unfinished, before.renewed)
        journal.spent = _renew(spent, history, journal, renewed) if renewed else spent
        journal.raise_format(SPENT_FORMAT)
    return names


def _renew(spent: Spent, history: Journal, journal: Journal, entry: Entry) -> Spent:
    """The step takes the key of its place, which Journal.renewed has changed. Its old key goes to nobody."""
    old, new = key_of(history, entry), key_of(journal, replace(entry, own_key=""))
    if entry.index < len(journal.steps):
        journal.steps[entry.index].own_key = ""
    keys = {key: each for key, each in spent.keys.items() if key != old}
    unfinished = {epoch: [new if key == old else key for key in each] for epoch, each in spent.unfinished.items()}
    return Spent(keys, unfinished, spent.renewed | {new: journal.epoch})
