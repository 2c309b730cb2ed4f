"""What leaves the functions of a test, in the form in which the test looks at it."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from .._app.features import TOMBSTONE, TOMBSTONE_TYPE
from .._app.messages import EPOCH, MILLISECOND, RESERVED, TIMESTAMP, Address, Request
from .._wire.protobuf import read_address, read_headers
from ._answer import read_value
from ._refusals import KAFKA_OUTPUT, Deployment, record_parts, request_in


@dataclass
class Record:
    """A record that a function has written. A value that is no text is bytes, and that of a tombstone is sf.TOMBSTONE."""

    key: str
    value: str | bytes
    headers: list[tuple[str, bytes | None]] = field(default_factory=list)
    timestamp: datetime | None = None

    def json(self) -> Any:
        """The value, read as JSON. That of a tombstone stays sf.TOMBSTONE."""
        return self.value if self.value is TOMBSTONE else msgspec.json.decode(self.value)


@dataclass
class SentMessage:
    """A message to a function that the test does not run, or holds."""

    id: str
    message: Any
    sender: Address


@dataclass
class SentRequest:
    """A request to a service."""

    request: Request
    sender: Address


@dataclass
class DeadLetter:
    """An invalid record, or a message that no run has taken. If a record could not become a message, its address has no id."""

    to: Address
    reason: str


class Outputs:
    """What functions have given to egresses: records by topic, and requests by service."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self.records: dict[str, list[Record]] = {}
        self.requests: dict[str, list[SentRequest]] = {}

    def write(self, sender: bytes, egress: str, output: bytes, time: datetime | None) -> Request | None:
        """Reads an output as its egress would, and returns it if it is a request. A record without a timestamp gets the time."""
        typename, value = read_value(output)
        if (content := request_in(self._deployment, egress, output)) is not None:
            members = msgspec.json.decode(content, type=dict[str, msgspec.Raw])
            given = {key: member for key, member in members.items() if bytes(member) != b"null"}  # which a worker takes for absent
            request = msgspec.json.decode(msgspec.json.encode(given), type=Request)
            self.requests.setdefault(egress, []).append(SentRequest(request, Address(*read_address(sender))))
            return request
        if not typename.endswith(KAFKA_OUTPUT):
            self.records.setdefault(egress, []).append(Record("", _text_or_bytes(value)))
            return None
        topic, key, content = record_parts(value)
        headers = read_headers(value)
        moment = next((data for name, data in headers if name == TIMESTAMP and data), None)
        record = Record(
            key.decode(),
            TOMBSTONE if typename.decode() == TOMBSTONE_TYPE else _text_or_bytes(content),
            [each for each in headers if not each[0].startswith(RESERVED)],
            EPOCH + int(moment) * MILLISECOND if moment else time,
        )
        self.records.setdefault(topic, []).append(record)
        return None


def _text_or_bytes(data: bytes) -> str | bytes:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data
