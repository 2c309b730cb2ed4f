"""A window has no code for responses and replies, so they must not stop its address."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

HOUR = timedelta(hours=1)


def counting(app: sf.App, name: str, takes: Any, then: Callable[[sf.Context, int], None], drop_untaken: bool = False) -> None:
    @dataclass
    class Count:
        n: int = 0

        def add(self, message: takes) -> None:
            self.n += 1

    @app.window(name, size=HOUR, drop_untaken=drop_untaken)
    def window(ctx: sf.Context, window: sf.Window[Count]) -> None:
        ctx.publish(name, window.value.n)
        then(ctx, window.value.n)


def counts(kit: TestKit, name: str = "visits") -> list[int]:
    return [each.json() for each in kit.published(name)]


def visit(kit: TestKit) -> None:
    kit.send("t/visits", "home", "visit")
    kit.advance(2 * HOUR)


def posting(takes: Any) -> TestKit:
    app = sf.App("t")
    store = app.service("store", url="http://store")
    counting(app, "visits", takes, lambda ctx, n: ctx.request(store, sf.Request(json=n)))
    return TestKit(app)


@pytest.mark.parametrize("takes", [str, sf.Value])
def test_requests_ask_for_no_answer_so_that_failed_ones_become_dead_letters(takes: Any) -> None:
    kit = posting(takes)
    visit(kit)
    assert [each.request for each in kit.requests("store")] == [sf.Request(json=1, answer=False)]


def test_the_answer_to_a_stored_request_stops_no_window(caplog: pytest.LogCaptureFixture) -> None:
    kit = posting(str)
    for answer in sf.Answer(status=204), sf.Answer(status=503, text="secret"), sf.Answer(error="timeout"):
        visit(kit)
        kit.send("t/visits", "home", answer)
    kit.advance(2 * HOUR)
    assert counts(kit) == [1, 1, 1]
    failed = "a request of the window t/visits for 'home' has failed (repeats are hidden for up to a minute): "
    assert caplog.messages == [failed + "status 503", failed + "timeout"]


@pytest.mark.parametrize("takes", [str | sf.Answer, sf.Value | sf.Answer])
def test_a_window_that_takes_responses_adds_them(takes: Any) -> None:
    kit = posting(takes)
    visit(kit)
    for _ in range(2):
        kit.answer(kit.requests("store")[-1], sf.Answer(status=200))
        kit.advance(2 * HOUR)
    assert counts(kit) == [1, 1, 1]


def replying(reply: Any, drop_untaken: bool = False) -> TestKit:
    app = sf.App("t")
    counting(app, "visits", str, lambda ctx, n: ctx.send("t/store", ctx.id, n), drop_untaken)

    @app.function
    def store(ctx: sf.Context, n: int) -> None:
        ctx.reply(reply)

    return TestKit(app)


@pytest.mark.parametrize("reply", [True, sf.Answer(status=200)])
@pytest.mark.parametrize("drop_untaken", [False, True])
def test_replies_become_dead_letters_unless_they_may_go(reply: Any, drop_untaken: bool) -> None:
    kit = replying(reply, drop_untaken)
    visit(kit)
    visit(kit)
    kit.send("t/visits", "home", reply, sender=sf.Address("t/visits", "home"))  # as a replay of a dead letter comes
    assert counts(kit) == [1, 1]
    senders = [each.reason.split(": ")[1].split()[0] for each in kit.dead_letters()]
    assert senders == ([] if drop_untaken else ["t/store", "t/store", "t/visits"])


def test_a_reply_of_the_type_of_add_counts() -> None:
    kit = replying("carried over")
    visit(kit)
    kit.advance(HOUR)
    assert len(counts(kit)) > 1


def test_a_second_stage_counts_its_messages_and_loses_none_of_an_unknown_type() -> None:
    app = sf.App("t")
    counting(app, "visits", str, lambda ctx, n: ctx.send("t/totals", "all", n))
    counting(app, "totals", int, lambda ctx, n: None)
    kit = TestKit(app)
    visit(kit)
    kit.advance(2 * HOUR)
    assert counts(kit, "totals") == [1]
    with pytest.raises(sf.InvalidMessage, match="takes no message of the type"):
        kit.send("t/totals", "all", "of a newer sender", sender=sf.Address("t/visits", "home"))
