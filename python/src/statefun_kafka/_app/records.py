"""The records of a batch, and what once has to know of them."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec

from .log import advise
from .messages import RESERVED, MessageInfo

V = TypeVar("V")

SOURCE = RESERVED + "source"
TOPIC_ID = RESERVED + "topic-id"
LEADER_EPOCH = RESERVED + "leader-epoch"
GAP = RESERVED + "gap"
INGRESSES = RESERVED + "ingresses"


class Origin(NamedTuple):
    """Within one origin, an offset always means the same record, also after Kafka has cut a log."""

    source: str  # the topic, with its cluster
    topic_id: str
    partition: int
    epoch: int  # of the leader that wrote the record, or -1


_NOWHERE = Origin("", "", 0, -1)


class Record(msgspec.Struct, Generic[V], gc=False):
    """A record that a function of ``App.batch`` gets."""

    key: str | None
    """The text that key_format makes of the key. It is None for a record that has no key in that format."""
    value: V
    topic: str = ""
    partition: int = 0
    offset: int = 0
    _gap: int = 0  # how many offsets just before this one hold nothing for functions
    _origin: Origin = _NOWHERE
    _metadata: bytes = b""

    def __repr__(self) -> str:
        return f"<record {self.topic}/{self.partition}/{self.offset}: {self.value!r}>"

    @property
    def timestamp(self) -> datetime:
        """The time of the record."""
        return MessageInfo("record", self._metadata).timestamp

    @property
    def headers(self) -> list[tuple[str, bytes | None]]:
        """The headers of the record, in their order. None is Kafka's null."""
        return MessageInfo("record", self._metadata).headers


class RecordWithUnreadKey(Record[Any]):
    """None as its key would put a wrong row into a table. A function that needs no keys goes on."""

    @property  # type: ignore[misc]
    def key(self) -> str | None:  # type: ignore[override]
        raise LookupError(f"the schema registry did not give the schema of this key of {self.topic} to the worker, whose log says why")


class Batch(list[Record[Any]]):
    """The records of a call. It carries the facts of the call, because the function may hand it to a thread of its own."""

    def __init__(self, function: str, records: Iterable[Record[Any]], is_rehearsal: bool) -> None:
        super().__init__(records)
        self.function = function
        self.is_rehearsal = is_rehearsal
        self.size = len(self)
        self.is_writing = False
        self.is_written = False
        self.failure: BaseException | None = None  # of the last use of once

    def check_written(self) -> None:
        """Fails a call whose function has returned although once has not committed. The worker would never give the records again."""
        if isinstance(self.failure, Exception):
            advise(self.failure, "the function has caught this error of once, but its records would be lost")
            raise self.failure
        if self.failure is not None or self.is_writing:
            raise RuntimeError(f"{self.function} has returned before the block of once came to its end")


current_batch: ContextVar[Batch | None] = ContextVar("current_batch", default=None)
"""Lets once fail the call even if it is given another list."""
