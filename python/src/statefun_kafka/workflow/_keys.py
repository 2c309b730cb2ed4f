"""The idempotency keys of steps.

The number in a name such as "run charge #2" depends on which branch was faster, and on whether a refund was made. After a retry or a
revert both can differ, and a service would take one step for the repeat of another. So a key counts only the steps of the same scope.
"""

from __future__ import annotations

from ._journal import Entry, Journal, digest

COUNTED = ("run ", "call ", "request ", "send ")
"""The steps by whose keys others know a repeat."""


def key_of(journal: Journal, entry: Entry) -> str:
    """The id of a step's message, the token of its timer and the key of its request. It is the same after a restore from a backup."""
    name = entry.key or entry.name
    run = f"{journal.run}.{journal.renewed[name]}" if name in journal.renewed else journal.run
    return "wf-" + digest(f"{run} {name}".encode(), 16)


class Names:
    """The names of which the keys of a run come. A replay takes them from the journal, so that changed code gives none out twice."""

    __slots__ = ("_counts", "taken")

    def __init__(self) -> None:
        self.taken: set[str] = set()
        self._counts: dict[str, int] = {}

    def free(self, first: str) -> str:
        """The name with the lowest number that is not taken."""
        name = first
        while name in self.taken:
            number = self._counts[first] = self._counts.get(first, 1) + 1
            name = f"{first} #{number}"
        return name
