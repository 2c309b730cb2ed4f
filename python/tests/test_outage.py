"""The test kit plays an outage with the results of a worker."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

MINUTE = timedelta(minutes=1)


@dataclass
class Order:
    seen: Annotated[bool, sf.State(expire_after_write=MINUTE)] = False


def shop(reaches=None, **settings):
    app = sf.App("t", **settings)

    @app.function(topic=["in", sf.Topic("row", first=True)])
    def order(ctx: sf.Context[Order], word: str) -> None:
        if word == "place":
            ctx.send(order, ctx.id, "deadline", after=MINUTE, token="t")
        elif word == "date":
            ctx.send(order, ctx.id, "deadline", at=ctx.now() + MINUTE)
        elif word == "cancel":
            ctx.cancel("t")
        elif word == "once":
            word, ctx.state.seen = "duplicate" if ctx.state.seen else word, True
        ctx.publish("out", word)

    @app.function(topic=sf.Topic("relayed", reaches=reaches))
    def relay(ctx: sf.Context, word: str) -> None:
        ctx.forward(order, ctx.id)

    return app


def play(kit, words):
    """Writes each word as a record, or lets 25 s pass for a dot. Returns what the order has seen."""
    for word in words.split():
        if word == ".":
            kit.advance(timedelta(seconds=25))
        else:
            kit.produce(word if word in ("row", "relayed") else "in", word, key="a")
    return " ".join(each.value for each in kit.published("out"))


def after_outage(kit, before, during):
    play(kit, before)
    with kit.outage():
        assert play(kit, during) == ""
    return play(kit, "")


BACKLOGS = [
    ("place", ". early . . late", "early late deadline"),
    ("place", ". cancel . .", "cancel"),
    ("place", ". relayed . .", "relayed deadline"),
    ("", "place . . .", "place"),
    ("", "date . early . . late", "date early late deadline"),
    ("once", ". once . . once . . . once", "duplicate once duplicate"),
    ("", "sale . row", "row sale"),
]


@pytest.mark.parametrize(("before", "during", "want"), BACKLOGS)
def test_rows_come_first_and_timers_last(before, during, want):
    for seed in (None, *range(5)):
        assert after_outage(TestKit(shop(), seed=seed), before, during) == want


def test_a_timer_does_not_wait_along_a_way_that_is_not_declared():
    assert after_outage(TestKit(shop(reaches=[])), "place", ". relayed . .") == "deadline relayed"


def test_no_worker_answers_a_web_client():
    kit = TestKit(shop())
    with kit.outage(), pytest.raises(ConnectionRefusedError):
        kit.get("t/order", "a")
