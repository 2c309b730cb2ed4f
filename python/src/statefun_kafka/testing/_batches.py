"""What a worker adds to the records for a function of App.batch."""

import secrets
from collections import Counter

from .._app.messages import OFFSET
from .._app.records import LEADER_EPOCH, SOURCE, TOPIC_ID

FOR_REPLIES = "orders-0.26b5696m1z8"
"""A batch function knows a reply by an id that a worker has made, such as this one."""


class Partitions:
    """Each topic of a kit has one partition."""

    def __init__(self) -> None:
        self._topic_id = secrets.token_urlsafe(16)  # Offsets begin at 0, and a database may remember those of an earlier test.
        self._ends: Counter[tuple[bytes, str]] = Counter()

    def id(self, topic: str) -> str:
        """The id of the address that gets the records."""
        return f"{topic}-0"

    def next_place(self, function: bytes, topic: str) -> dict[str, str]:
        """The headers of the next record."""
        offset = self._ends[function, topic]
        self._ends[function, topic] += 1
        return {OFFSET: str(offset), SOURCE: topic, TOPIC_ID: self._topic_id, LEADER_EPOCH: "0"}
