"""The idempotency keys of steps.

The number in a name such as "run charge #2" depends on which branch was faster, and on whether a
refund was made. After a retry or a revert both can differ, and a service would take one step for
the repeat of another. So a key counts only the steps of the same scope: a branch and a block.
"""

from .journal import Entry, Journal, digest
from .names import BranchPath, numbered
from .rules import FIXES_FORMAT, Rules


def key_of(journal: Journal, entry: Entry) -> str:
    """The id of a step's message, the token of its timer and the key of its request. It is the same after a restore from a backup."""
    if entry.own_key:
        return entry.own_key
    name = key_text(journal, entry.key or entry.name)
    run = f"{journal.run}.{journal.renewed[name]}" if name in journal.renewed else journal.run
    return "wf-" + digest(f"{run} {name}".encode(), 16)


def own_key(journal: Journal, entry: Entry) -> str:
    """A key that no other step of this or another epoch has."""
    return "wf-" + digest(f"{journal.run}@{journal.epoch} {entry.place()}".encode(), 16)


def key_text(journal: Journal, place: str) -> str:
    return journal.moved.get(place, place) if journal.moved else place


def move_keys(journal: Journal, moves: dict[str, str]) -> None:
    """Gives new places the keys of old ones. A place that is left gets a fresh key, or two steps would have the same."""
    if moves:
        left = {old: f"{old} @{journal.epoch}" for old in moves.values()}
        journal.moved = (journal.moved or {}) | left | {new: key_text(journal, old) for new, old in moves.items()}
        journal.raise_format(FIXES_FORMAT)


def has_scoped_key(kind: str, path: BranchPath, rules: Rules) -> bool:
    """Whether the key of such a step counts within its scope. Other keys are made of the step's name."""
    return kind == "run" or (rules.scoped_keys and (kind in ("call", "request", "send") or (kind == "publish" and path != "")))


class Numbering:
    """Numbers the steps, the keys and the gathers of a run."""

    def __init__(self) -> None:
        self.steps: dict[str, int] = {}  # the last number of each name, for numbered
        self._keys: dict[str, int] = {}
        self._gathers: dict[str, int] = {}  # by scope
        self._used_keys: set[str] = set()
        self._entries_read = 0

    def key(self, path: BranchPath, block: str, name: str, entries: list[Entry]) -> str:
        """Entry.key for a new step. The journal says which keys are used, so that changed code gives none out twice."""
        for each in entries[self._entries_read :]:
            self._used_keys.add(each.key or each.name)
        self._entries_read = len(entries)
        return numbered(path + block + name, self._used_keys, self._keys)

    def branches(self, path: BranchPath, block: str, count: int) -> list[BranchPath]:
        """The paths for the branches of a new gather."""
        gather = self._gathers[path + block] = self._gathers.get(path + block, 0) + 1
        return [path.child(block, gather, number + 1) for number in range(count)]
