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
from told_names import without_names

THEN, NOW = travel.app, trip_today.app


class Worker(TestKit):
    """Gives each call to the next one of the applications. The starter begins the run, and so chooses the format of its journal."""

    def __init__(self, starter: Any, apps: Iterator[Any]) -> None:
        super().__init__(THEN)
        self.starter, self.apps, self.calls = starter, apps, 0

    def _run(self, body: bytes) -> bytes:
        begins = b"/Book" in body and b"workflow/Journal" not in body and b"workflow/Ended" not in body
        self._handler = self.starter if begins else next(self.apps)
        self.calls += 1
        try:
            return without_names(super()._run(body))
        finally:
            self._handler = THEN


def play(kit: Worker, story: str) -> dict[str, Any]:
    """Runs one trip to its end, and returns what others have seen of it."""
    book = travel.Book(["a", "full" if story == "full flight" else "b"], 200_000)
    if story == "early approval":
        kit.send(travel.trip, "t", travel.Approve("ada"))
        kit._count = 100  # The start's id comes of this count, which includes the timer that only today's package sets.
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


stories = pytest.mark.parametrize(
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
changes = pytest.mark.parametrize(("first", "second"), [(THEN, NOW), (NOW, THEN)], ids=["upgrade", "rollback"])


def workers(starter: Any, first: Any, second: Any, calls: int) -> Iterator[Worker]:
    """One for each call at which the package can change, and one with which it changes at every call."""
    for before in range(calls):
        yield Worker(starter, itertools.chain([first] * before, itertools.repeat(second)))
    yield Worker(starter, itertools.cycle([first, second]))


@changes
@stories
def test_the_package_can_change_at_each_call(first: Any, second: Any, story: str, status: int, paths: list[str]) -> None:
    want = play(alone := Worker(THEN, itertools.repeat(THEN)), story)
    assert [each for each, _ in want["answers"]] == [status] * 3
    assert [path for path, _ in want["requests"]] == paths
    for worker in workers(THEN, first, second, alone.calls):
        assert play(worker, story) == want


@changes
@stories
def test_the_release_goes_on_with_a_new_run(first: Any, second: Any, story: str, status: int, paths: list[str]) -> None:
    want = play(alone := Worker(NOW, itertools.repeat(NOW)), story)
    assert want | {"requests": []} == play(Worker(THEN, itertools.repeat(THEN)), story) | {"requests": []}  # a new run has other keys
    assert ([path for path, _ in want["requests"]], want["answers"][0][0]) == (paths, status)
    for worker in workers(NOW, first, second, alone.calls):
        assert play(worker, story) == want
