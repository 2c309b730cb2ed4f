"""Decides how many of the further messages of a wide call a function takes.

With backlog_order="time", a worker adds later records of a backlog to a call. The call stops before one that
is not earlier than a timer of this call, or than a message of the address to itself. The answer says what
each message has caused, so the result is that of one call for each.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import inf
from struct import pack
from time import monotonic
from typing import TYPE_CHECKING, TypeVar

from .._wire.protobuf import WIDE, WideBatch, address, field, length

if TYPE_CHECKING:
    from .context import Effects
    from .state import Cell, Layout

T = TypeVar("T")

OFFER = field(WIDE, b"")
"""Tells the worker, in the answer to an ordinary call, that the function takes wide ones."""

# A call takes no further message once it has run for so many seconds, or its further messages have. It
# would save little then, and calls that wait for the server could time out.
_LONGEST = 0.1
_LONGEST_FURTHER = 0.005


class WideCall:
    """What the messages of a wide call have caused so far. Times are in milliseconds."""

    __slots__ = ("_at", "_batch", "_due", "_earliest", "_lengths", "_values", "_written")

    def __init__(self, batch: WideBatch) -> None:
        self._batch = batch
        self._at = 0  # the message at hand
        self._due: dict[str | None, float] = {}  # by the token
        self._earliest = inf  # nothing is due before
        self._lengths: list[int] = []  # of the messages, delayed messages and outputs after each message
        self._written: dict[tuple[bytes, bytes], int] = {}  # by the state and the key, the last message that has written
        self._values: dict[Cell, bytes | None] = {}  # of the expiring fields that have changed

    def take(self, items: list[T], effects: Effects, head: bytes, id: str) -> Iterator[T]:
        """Yields the items that the call handles, of which there is one for each message."""
        batch, lengths, looked_at = self._batch, self._lengths, 0
        sent, delayed, outputs = effects.messages, effects.delayed, effects.outputs
        layout = effects.layout if effects.layout and effects.layout.expiring else None
        required, times, deadline = len(batch), batch.times, monotonic() + _LONGEST
        for at, item in enumerate(items):
            if at >= required:
                now = monotonic()
                if (sent if batch.in_test else now >= deadline) or (self._earliest <= times[at] and self._is_due(times[at])):
                    return
                if at == required:
                    deadline = min(deadline, now + _LONGEST_FURTHER)
            self._at = at
            yield item
            lengths += len(sent), len(delayed), len(outputs)
            if looked_at < len(sent):
                if address(head, id) in b"".join(sent[looked_at:]):  # A value with these bytes only ends the call too soon.
                    self.note_timer(0)
                looked_at = len(sent)
            if layout and effects.state is not None:
                self._note_changes(layout, effects)

    def _is_due(self, time: int) -> bool:
        self._earliest = min(self._due.values(), default=inf)
        return self._earliest <= time

    def note_timer(self, delay: int, date: int | None = None, token: str | None = None) -> None:
        due = self._batch.times[self._at] + delay if date is None else date
        self._due[token] = min(due, self._due.get(token, inf))
        self._earliest = min(due, self._earliest)

    def note_cancelled(self, token: str) -> None:
        self._due.pop(token, None)

    def note_write(self, name: bytes, key: bytes) -> None:
        """Lets an entry expire by the time of the message at hand."""
        self._written[name, key] = self._at

    def note_forgotten(self) -> None:
        self._values.clear()

    def _note_changes(self, layout: Layout, effects: Effects) -> None:
        values, state = self._values, effects.state
        for cell in layout.expiring:
            before = values.get(cell)
            if before is None and cell not in values and (stored := effects.states[cell.name]):
                before = stored[1]
            if (data := layout.stored_form(state, cell, before)) != before:
                values[cell], self._written[cell.name, b""] = data, self._at

    def account(self, effects: Effects) -> bytes:
        """The fields that the answer gains."""
        lengths, renewed = self._lengths, b""
        parts = [field(b"\x0a", pack(f"<{len(lengths)}I", *lengths))]
        for (name, key), at in self._written.items():
            if at < self._at:
                parts.append(field(b"\x12", field(b"\x0a", name) + field(b"\x12", key) + b"\x18" + length(at)))
        for cell, data in self._values.items():  # A change that a later message has undone still puts off the expiry.
            if effects.states[cell.name] == (cell.typename, data):
                renewed += cell.change(data)
        return renewed + field(WIDE, b"".join(parts))
