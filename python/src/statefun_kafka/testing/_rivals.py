"""Marks the stored states that may have been renamed, as a worker does."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from .._app.renamed import MARK


class Rivals:
    """The names that each version of one function has told."""

    def __init__(self) -> None:
        self._versions: list[set[bytes]] = []

    def note(self, names: Iterable[bytes], registered: Iterable[bytes]) -> None:
        """Takes the names of an answer. Registered are the states that the function has had before."""
        before = self._versions or [set(registered)]
        told = set(names)
        self._versions = [*(each for each in before if not each <= told), told]

    def marks(self, is_stored: Callable[[bytes], bool]) -> list[bytes]:
        """The names of the marks of one address."""
        if len(self._versions) < 2:
            return []
        names = sorted(set[bytes]().union(*self._versions))
        apart = ((one, other) for one in names for other in names if not any({one, other} <= each for each in self._versions))
        return [MARK + one + b"," + other for one, other in apart if is_stored(one)]
