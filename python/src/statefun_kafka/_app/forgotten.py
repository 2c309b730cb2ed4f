"""Notices changes of the state object that a function has kept over ctx.forget(), which are not saved."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any

from .log import log
from .unread import Unread, peek

if TYPE_CHECKING:
    from .state import Cell, Layout


class ForgottenState:
    """A state object, and what its fields were when its address was forgotten."""

    def __init__(self, layout: Layout, state: Any) -> None:
        self.state = state
        self._fields = {cell: _snapshot(cell, state) for cell in layout.cells}
        self._maps = {cell.attribute: getattr(state, cell.attribute, None) for cell in layout.maps}

    def warn_of_changes(self, function: str, saved: Any) -> None:
        """Logs the fields that have changed since, unless the saved state has the change too. The entries of maps are left to MapCall."""
        for cell, before in self._fields.items():
            now = _snapshot(cell, self.state)
            if now == before or (isinstance(before, Unread) and _was_only_read(cell, before, now)):
                continue
            if saved is None or now != _snapshot(cell, saved):
                warn_of_lost_change(function, cell.attribute)
        for attribute, map in self._maps.items():
            if getattr(self.state, attribute, None) is not map:
                warn_of_lost_change(function, attribute)


def _snapshot(cell: Cell, state: Any) -> Unread | bytes | None:
    """A forgotten value need not be one that can be saved, so no error fails the call."""
    try:
        value = peek(state, cell.attribute)
        return value if value is None or isinstance(value, Unread) else cell.encode(value)
    except Exception:
        return None


def _was_only_read(cell: Cell, before: Unread, now: object) -> bool:
    try:
        return now == cell.encode(before.read(before.data))
    except Exception:
        return False


@cache
def warn_of_lost_change(function: str, attribute: str) -> None:
    """Warns once for each field of a function."""
    log.warning(
        "%s changes %s in a state object from before ctx.forget(), which is not saved: read ctx.state again after ctx.forget()",
        function,
        attribute,
    )
