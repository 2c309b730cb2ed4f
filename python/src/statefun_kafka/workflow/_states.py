"""The states of one address of a workflow during a call."""

from __future__ import annotations

from typing import Any

import msgspec

from .._app.messages import EPOCH, MILLISECOND
from .._app.state import Layout
from .._codec.write import to_json
from .._wire.protobuf import Stored
from ._journal import FORMAT, Ended, Inbox, Journal
from ._messages import Failure, Misfit, Status
from ._values import wire


class _Format(msgspec.Struct):
    format: int


_journal = msgspec.json.Decoder(Journal).decode
_inbox = msgspec.json.Decoder(Inbox).decode
_ended = msgspec.json.Decoder(Ended).decode


def read_journal(data: bytes) -> Journal:
    """A journal. One of a newer format is a misfit, so that its run waits for the newer SDK."""
    try:
        journal = _journal(data)
        format = journal.format
    except msgspec.ValidationError:
        format = msgspec.json.decode(data, type=_Format).format
        if format == FORMAT:
            raise
    if format != FORMAT:
        raise Misfit(f"the journal has the format {format}, and this SDK reads the format {FORMAT}: upgrade the package statefun-kafka")
    return journal


class States:
    """They are read and written here, and not by Layout, whose checks of the user's values would take longer than a replay."""

    def __init__(self, layout: Layout, stored: dict[bytes, Stored | None]) -> None:
        self._layout = layout
        self._stored = {name: value[1] for name, value in stored.items() if value is not None}
        for cell in layout.cells:
            if (value := stored[cell.name]) is not None and value[0] != cell.typename:
                raise TypeError(f"the state {cell.attribute} is that of a plain function: give the workflow a name of its own")
        found = self._stored.get
        self.status = found(b"status")  # as JSON
        self.journal = read_journal(data) if (data := found(b"journal")) else None
        self.inbox = _inbox(data) if (data := found(b"inbox") or found(b"early")) else None
        self.ended = _ended(data) if (data := found(b"ended")) else None

    def status_json(self) -> bytes:
        """The answer to Status."""
        ended = self.ended
        if self.status or ended is None:
            return self.status or to_json(Status("unknown", signals=self.inbox.count() if self.inbox else 0))
        reason = msgspec.json.decode(wire(ended.result), type=Failure).reason if ended.result and ended.state != "done" else ""
        return to_json(Status(ended.state, since=EPOCH + ended.at * MILLISECOND, shown=ended.shown or None, reason=reason))

    def changes(self, busy: bool) -> list[bytes]:
        """What has to be written. The inbox of a busy address does not expire."""
        inbox = self.inbox if self.inbox and self.inbox.count() else None
        values: dict[bytes, Any] = {b"journal": self.journal, b"ended": self.ended, b"inbox" if busy else b"early": inbox}
        written = {name: to_json(value) for name, value in values.items() if value is not None}
        if self.status is not None:
            written[b"status"] = self.status
        return [cell.change(written.get(cell.name)) for cell in self._layout.cells if written.get(cell.name) != self._stored.get(cell.name)]
