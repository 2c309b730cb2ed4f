"""A run has the same effects whichever package gets which of its calls: that of a release, or today's.

The test kit of the release is the worker. The test uses its private members, which never change.
"""

import itertools
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
import released
import trip_released as travel
import trip_today
from released.testing import TestKit
from released.workflow import Cancel, Result, Status

THEN, NOW = travel.app, trip_today.app


class Worker(TestKit):
    """Gives each call to the next one of the applications."""

    def __init__(self, apps: Iterator[Any]) -> None:
        super().__init__(THEN)
        self.apps, self.calls = apps, 0

    def _run(self, body: bytes) -> bytes:
        self._handler = next(self.apps)
        self.calls += 1
        try:
            return super()._run(body)
        finally:
            self._handler = THEN


def play(kit: Worker, story: str) -> dict[str, Any]:
    """Runs one trip to its end, and returns what others have seen of it."""
    book = travel.Book(["a", "full" if story == "full flight" else "b"], 200_000)
    if story == "early approval":
        kit.send(travel.trip, "t", travel.Approve("ada"))
    client = kit.post(travel.trip, "t", book)
    status = kit.post(travel.trip, "t", Status()).json()
    if story == "no approval":
        kit.advance(timedelta(days=2))
    if story in ("approval", "refund"):
        kit.send(travel.trip, "t", travel.Approve("ada"))
    if story in ("cancellation", "refund"):
        kit.send(travel.trip, "t", Cancel())
    requests = []
    while waiting := kit.requests("bank"):
        requests.append((waiting[0].request.path, waiting[0].request.key))
        kit.answer(waiting[0], released.Answer(status=201, json={"id": "c"}))
    answers = [client, kit.post(travel.trip, "t", Result()), kit.post(travel.trip, "t", book)]
    return {
        "status": (status["state"], status.get("waits"), status.get("shown")),
        "answers": [(each.status, each.json()) for each in answers],
        "requests": requests,
        "tickets": [each.json() for each in kit.published("tickets")],
        "seats": kit.state(travel.flight, "a"),
    }


@pytest.mark.parametrize(("first", "second"), [(THEN, NOW), (NOW, THEN)], ids=["upgrade", "rollback"])
@pytest.mark.parametrize(
    ("story", "status", "paths"),
    [
        ("approval", 200, ["charges"]),
        ("early approval", 200, ["charges"]),
        ("no approval", 422, []),
        ("full flight", 422, []),
        ("cancellation", 422, []),
        ("refund", 422, ["charges", "refunds"]),
    ],
)
def test_the_package_can_change_at_each_call(first: Any, second: Any, story: str, status: int, paths: list[str]) -> None:
    alone = Worker(itertools.repeat(THEN))
    want = play(alone, story)
    assert [each for each, _ in want["answers"]] == [status] * 3
    assert [path for path, _ in want["requests"]] == paths
    for calls in range(alone.calls):
        assert play(Worker(itertools.chain([first] * calls, itertools.repeat(second))), story) == want, f"after {calls} calls"
    assert play(Worker(itertools.cycle([first, second])), story) == want
