"""The test kit plays an outage with the results of a worker."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Annotated

import pytest

import statefun_kafka as sf
from statefun_kafka._app.declarations import wiring
from statefun_kafka._app.module import Addresses, write
from statefun_kafka.testing import TestKit

MINUTE = timedelta(minutes=1)


@dataclass
class Order:
    seen: Annotated[bool, sf.State(expire_after_write=MINUTE)] = False


def shop(reaches=None, backlog_order="arrival"):
    app = sf.App("t", backlog_order=backlog_order)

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


@pytest.mark.parametrize(("before", "during"), [each[:2] for each in BACKLOGS])
def test_in_the_order_of_time_a_backlog_has_the_results_of_live_processing(before, during):
    live, held, stopped = (TestKit(shop(backlog_order="time")) for _ in range(3))
    assert play(live, before) == play(held, before)
    with held.hold("t/order"):
        assert play(held, during) == ""
    assert play(live, during) == play(held, "") == after_outage(stopped, before, during)
    assert live.now == held.now == stopped.now


@pytest.mark.parametrize(("year", "is_stated"), [(2000, True), (3000, False)])
def test_in_the_order_of_time_output_keeps_the_time_of_its_input(year, is_stated, monkeypatch):
    written, app, answers = datetime(year, 1, 1, tzinfo=UTC), shop(backlog_order="time"), []
    monkeypatch.setattr(app, "call", lambda body: answers.append(sf.App.call(app, body)) or answers[-1])
    kit = TestKit(app, now=written)
    with kit.outage():
        play(kit, "place . . . .")
    assert [each.timestamp for each in kit.published("out")] == [written, written + MINUTE]
    assert (b"statefun.kafka/timestamp" in answers[-1]) == is_stated  # Kafka would refuse a time in the future


HELD = [
    ("place", ". relayed . . . late", "relayed deadline late"),
    ("place", ". . . relayed", "deadline relayed"),
    ("place", ". relayed . . . cancel", "relayed deadline cancel"),
    ("once", ". relayed . . . once", "relayed once"),
    ("place", ". relayed . . date . early . . late", "relayed deadline date early deadline late"),
]


@pytest.mark.parametrize("order", ["arrival", "time"])
@pytest.mark.parametrize(("before", "during", "want"), HELD)
def test_timers_and_expiry_wait_for_a_function_that_is_down_and_later_records_wait_for_them(order, before, during, want):
    for seed in (None, *range(5)):
        kit = TestKit(shop(backlog_order=order), seed=seed)
        play(kit, before)
        with kit.hold("t/relay"):
            seen = play(kit, during)
        assert f"{seen} {play(kit, '')}".strip() == want


@pytest.mark.parametrize(("order", "at_once"), [("arrival", "early"), ("time", "")])
def test_only_by_time_a_function_that_is_down_stops_all_records_behind_it(order, at_once):
    kit = TestKit(shop(backlog_order=order))
    play(kit, "place")
    with kit.hold("t/relay"):
        assert play(kit, "relayed . early . . late") == at_once
    assert play(kit, "") == ("relayed deadline late" if at_once else "relayed early deadline late")


def test_the_order_is_a_key_of_the_module():
    assert "backlogOrder: time" in write(shop(backlog_order="time"), Addresses())
    assert wiring(shop(backlog_order="time")) != wiring(shop())  # so workers notice a module from before the setting
    assert "backlogOrder: arrival" in write(shop(), Addresses())
    with pytest.raises(ValueError, match='write "arrival" or "time"'):
        shop(backlog_order="event")


def test_a_record_has_its_timestamp_and_a_delay_counts_from_its_arrival():
    kit = TestKit(shop())
    kit.produce("in", "date", key="a", timestamp=kit.now - MINUTE + timedelta(microseconds=999))
    kit.produce("in", "place", key="a", timestamp=kit.now - MINUTE)
    assert play(kit, ". .") == "date deadline place"
    assert play(kit, ".") == "deadline"


@pytest.mark.parametrize(
    ("timestamp", "reason"), [(5, "no datetime"), (datetime(2000, 1, 1), "no time zone"), (datetime(1969, 1, 1, tzinfo=UTC), "before 1970")]
)
def test_a_timestamp_that_no_record_can_have_is_refused(timestamp, reason):
    with pytest.raises((TypeError, ValueError), match=reason):
        TestKit(shop()).produce("in", "place", key="a", timestamp=timestamp)


@pytest.mark.parametrize(
    ("reaches", "order", "words", "warnings"),
    [
        (None, "time", "place relayed", 0),
        ([], "arrival", "relayed", 0),
        ([], "arrival", "relayed place relayed", 1),
        ([], "time", "relayed relayed", 1),
    ],
)
def test_the_kit_warns_of_an_undeclared_way_whose_order_counts(reaches, order, words, warnings, caplog):
    play(TestKit(shop(reaches, backlog_order=order)), words)
    assert caplog.text.count("t/relay sends to t/order on a way that the module does not declare") == len(caplog.messages) == warnings


@pytest.mark.parametrize(
    ("order", "words", "warnings"),
    [
        ("time", "ask . ship ask . ship", 1),
        ("time", "timer ask . ship", 1),
        ("time", "timer ask . . . ship", 0),
        ("time", "ask ship", 0),
        ("arrival", "ask . ship", 0),
    ],
)
def test_the_kit_warns_of_a_record_behind_a_reply_without_a_timer_between(order, words, warnings, caplog):
    app = sf.App("t", backlog_order=order)

    @app.function(topic="in")
    def cart(ctx: sf.Context, word: str) -> None:
        if word == "timer":
            ctx.send(cart, ctx.id, "deadline", after=MINUTE, token="t")
        elif word == "ask":
            ctx.send(stock, "tea", word)
        else:
            ctx.cancel("t")

    @app.function
    def stock(ctx: sf.Context, word: str) -> None:
        ctx.reply("reserved")

    after_outage(TestKit(app), "", words)
    assert caplog.text.count("t/cart can overtake the message that comes back from t/stock") == len(caplog.messages) == warnings
