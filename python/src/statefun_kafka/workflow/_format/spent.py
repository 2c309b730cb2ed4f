"""Makes sure that an idempotency key names one request, also after a retry.

A key comes of a step's place. But after a retry the code can take another way, on which a place has
another request: the first payment was for Ada, and now it is for Bob. So a retry notes what the key
of each step that it forgets has stood for, and that key goes only to the same request.
"""

from collections import Counter, defaultdict
from collections.abc import Container

import msgspec

from .journal import Entry, Journal, Spent, SpentKey, digest
from .keys import key_of, key_text, own_key
from .names import EXCEPT, StepName, handler_of
from .rules import SPENT_FORMAT


class _Identities:
    """Tells which steps of two epochs are the same request. It has to see all steps that have a key, in their order."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def of(self, journal: Journal, entry: Entry) -> tuple[str, str]:
        """Two digests, either of which shows the same request.

        The first covers the step's values and its place, which follows a fix that renames the step.
        The second covers its name and values, and counts the equal steps of its handler or branch.
        """
        values = entry.arguments or entry.input
        scope = handler_of(entry.key) or (EXCEPT if entry.compensates else entry.path())  # format 1 has no blocks in most places
        use = f"{scope}{StepName.parse(entry.name).text()} {values}"
        self._counts[use] += 1
        return digest(f"at {key_text(journal, entry.place())} {values}".encode()), digest(f"{self._counts[use]} {use}".encode())


def has_succeeded(entry: Entry) -> bool:
    """Whether a step has a result that is neither a failure nor the error status of a service."""
    if entry.kind() == "request" and entry.result and not entry.has_failed():
        answer = msgspec.json.decode(entry.result.value)
        return not answer.get("error") and (answer.get("status") or 0) < 400
    return entry.done > 0 and not entry.has_failed()


def spend(history: Journal, journal: Journal, renewed: Entry | None, edited: Container[int]) -> None:
    """Notes in the journal of a retry the keys of the steps that it forgets, or sends again with other arguments.

    Renewed is the step that is to get a new key in any case.
    """
    before, identities = history.spent or Spent(), _Identities()
    keys = dict(before.keys)
    for entry in filter(Entry.has_key, history.steps):
        (at, within), key = identities.of(history, entry), key_of(history, entry)
        is_kept = entry.index < len(journal.steps)
        if entry is renewed and is_kept:
            journal.steps[entry.index].own_key = ""
        if entry is renewed and (key in keys or not is_kept):  # no request gets its old key again
            keys[key] = SpentKey("", "", history.epoch, False, False)
        elif not is_kept or (entry.index in edited and entry is not renewed):
            keys[key] = SpentKey(at, within, history.epoch, entry.may_undo(), has_succeeded(entry))
            if is_kept:
                journal.steps[entry.index].own_key = own_key(journal, entry)
    if keys:
        journal.spent = Spent(keys, before.unfinished, before.renewed)
        journal.raise_format(SPENT_FORMAT)


class KeyChooser:
    """Exists only for a journal with spent keys. A replay builds its tables again, and finds the chosen keys in the entries."""

    def __init__(self, spent: Spent) -> None:
        self._spent = spent.keys
        # 0.9.0 could retry past a compensation with a new key. Work that was done anew has to be undone anew.
        renewal = max(spent.renewed.values(), default=0)
        self._offered: dict[str, list[str]] = defaultdict(list)  # the spent keys by their identities, the latest last
        for key, each in sorted(spent.keys.items(), key=lambda item: item[1].epoch):
            if not (each.undoes and each.epoch < renewal):
                self._offered[each.at].append(key)
                self._offered[each.within].append(key)
        self._identities = _Identities()
        self._taken: set[str] = set()  # the keys of the steps that the code has begun

    def begin(self, journal: Journal, index: int, *, is_new: bool) -> None:
        """Notes a step that has an idempotency key, and chooses the key if the step is new."""
        entry = journal.steps[index]
        identities = self._identities.of(journal, entry)
        if is_new:
            usual = key_of(journal, entry)
            key = max(filter(None, map(self._free_key, identities)), key=lambda each: self._spent[each].epoch, default="")
            # The key of a compensation's place may be used even if it is not spent: the retries of 0.8.0 have noted no keys.
            key = key or (own_key(journal, entry) if entry.may_undo() or usual in self._spent or usual in self._taken else usual)
            entry.own_key = "" if key == usual else key
        self._taken.add(key_of(journal, entry))

    def _free_key(self, identity: str) -> str:
        keys = self._offered.get(identity, [])
        while keys and keys[-1] in self._taken:
            keys.pop()
        return keys[-1] if keys else ""
