"""Chooses the keys of new steps in a run whose retry has forgotten compensations: see _format/spent.py.

The same compensation gets its old key again, so that nothing is refunded twice. But if the work
that it undoes was done anew, the service must act again, and the compensation gets a new key.

The code does not say which step a compensation undoes. But it has to tell the service, by a value
from that step's arguments or result. So the steps that share values with the compensation count.
"""

from collections import defaultdict
from collections.abc import Iterator
from itertools import chain
from typing import Any, NamedTuple

from msgspec.structs import replace

from .._format.checksums import words_of
from .._format.journal import Entry, Journal, Spent
from .._format.keys import key_of, own_key
from .._format.names import BranchPath, StepName
from .._format.spent import Identities, handler, is_unfinished, result_of, was_refused
from .recorder import Recorder


class _Work(NamedTuple):
    """A step that a compensation may undo."""

    number: int  # the index of its entry
    function: tuple[str, ...]
    path: BranchPath
    handler: str
    words: set[str]  # of its values, and of its result once that has come


class Compensations:
    """Exists only for a journal with spent keys. A replay builds its tables again, and finds the chosen keys in the entries."""

    def __init__(self, recorder: Recorder, spent: Spent) -> None:
        self._recorder, self._spent = recorder, spent
        self._unfinished = {epoch: set(keys) for epoch, keys in spent.unfinished.items()}
        self._by_identity: dict[str, list[str]] = defaultdict(list)  # the spent keys, the latest last
        for key, each in sorted(spent.keys.items(), key=lambda item: item[1].epoch):
            self._by_identity[each.at].append(key)
            self._by_identity[each.within].append(key)
        self._identities = Identities()
        self._taken: set[str] = set()  # the keys of the steps that the code has begun
        self._by_word: dict[str, list[_Work]] = defaultdict(list)  # the steps outside of handlers
        self._open: list[_Work] = []  # those whose results are not in _by_word yet
        self._repeated: list[tuple[str, _Work]] = []  # with their keys, the steps that have got a new key, or were unfinished in some epoch

    def begin(self, index: int, values: Any) -> None:
        """Notes a step that has an idempotency key, and chooses the key if the step is new."""
        journal = self._recorder.journal
        entry, name = journal.steps[index], StepName.parse(journal.steps[index].name)
        function, id = name.function_and_id()
        work = _Work(index, function, entry.path(), handler(entry), words_of([id, values]))
        identities = self._identities.of(journal, entry)
        if not self._recorder.replaying:
            self._choose(entry, work, identities)
        self._taken.add(key := key_of(journal, entry))
        if key in self._spent.renewed or any(key in each for each in self._unfinished.values()):
            self._repeated.append((key, work))
        if not work.handler:
            self._open.append(work)
            for word in work.words:
                self._by_word[word].append(work)

    def change_arguments(self, entry: Entry) -> None:
        """A fix has changed the arguments of a step that is under way. Its key stays, unless a compensation was completed with it."""
        journal = self._recorder.journal
        if (spent := self._spent.keys.get(key_of(journal, entry))) and spent.undoes and spent.completed:
            entry.own_key = own_key(journal, entry)

    def _choose(self, entry: Entry, work: _Work, identities: tuple[str, str]) -> None:
        journal, spent = self._recorder.journal, self._spent.keys
        usual = key_of(journal, entry)
        key = max(filter(None, map(self._free_key, identities)), key=lambda each: spent[each].epoch, default="")
        if not key and self._is_same_step(entry, work, usual):
            key = usual
        if not key or (spent[key].undoes and self._undoes_new_work(work, spent[key].epoch)):
            # Within a handler even a key that is not spent may be used: the retries of 0.8.0 and earlier have noted no spent keys.
            key = own_key(journal, entry) if work.handler or usual in spent else usual
        entry.own_key = "" if key == usual else key

    def _is_same_step(self, entry: Entry, work: _Work, key: str) -> bool:
        """Whether a step with other values is the one that had the key of its place, such as a charge with a new price.

        That is so if it undoes nothing, was the only use of its function, and the run has come the same way.
        """
        journal, spent, place = self._recorder.journal, self._spent.keys.get(key), entry.place()
        if not spent or spent.undoes or key in self._taken or work.path or " #" in place:
            return False
        if key_of(journal, replace(entry, key=f"{place} #2")) in self._spent.keys:
            return False
        unfinished = self._unfinished.get(spent.epoch, set())
        earlier = journal.steps[: work.number]
        return all(is_unfinished(each) == (key_of(journal, each) in unfinished) for each in earlier)

    def _free_key(self, identity: str) -> str:
        keys = self._by_identity.get(identity, [])
        while keys and keys[-1] in self._taken:
            keys.pop()
        return keys[-1] if keys else ""

    def _undoes_new_work(self, compensation: _Work, epoch: int) -> bool:
        """Whether a step that the compensation undoes was carried out after the epoch in which the compensation was last made."""
        journal, unfinished = self._recorder.journal, self._unfinished.get(epoch, set())
        self._read_results(journal)

        def is_late(work: _Work) -> bool:
            entry = journal.steps[work.number]
            return not work.handler and key_of(journal, entry) in unfinished and not was_refused(entry)

        for key, work in self._repeated:
            is_peer = work.handler and (work.handler == compensation.handler or work.function == compensation.function)
            if is_peer or work.path.is_beside(compensation.path) or any(self._closer_steps(work, compensation)):
                continue
            shared = work.words & compensation.words
            others = self._sharing(compensation.words, compensation)
            if key not in unfinished and self._spent.renewed.get(key, 0) > epoch:
                if shared or not any(others):
                    return True
            # A step that had failed may have been compensated to be safe. Nobody has asked for a new key, so there must be no doubt.
            # The run's id leaves doubt, because it also names what was done before the run, such as the payment of an order.
            elif shared - words_of(self._recorder.id) and compensation.handler and is_late(work):
                rivals = (each for each in others if not is_late(each))
                if all(any(other.function == each.function for other in self._closer_steps(each, compensation)) for each in rivals):
                    return True
        return False

    def _closer_steps(self, work: _Work, compensation: _Work) -> Iterator[_Work]:
        """The steps that have all that the step shares with the compensation, and more."""
        shared = work.words & compensation.words
        others = self._sharing(compensation.words - shared, compensation)
        return (each for each in others if shared <= each.words)

    def _sharing(self, words: set[str], compensation: _Work) -> Iterator[_Work]:
        """The steps that have one of the words, except for those of branches beside the compensation."""
        found = chain.from_iterable(self._by_word.get(word, ()) for word in words)
        return (each for each in found if not each.path.is_beside(compensation.path))

    def _read_results(self, journal: Journal) -> None:
        waiting, self._open = self._open, []
        for work in waiting:
            if (entry := journal.steps[work.number]).asks() and entry.is_open():
                self._open.append(work)
            elif not was_refused(entry):
                for word in words_of(result_of(entry)) - work.words:
                    work.words.add(word)
                    self._by_word[word].append(work)
