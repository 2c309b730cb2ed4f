"""A backlog by time runs faster than the clock, but what happens outside does not."""

from dataclasses import dataclass
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka._app.features import offer
from statefun_kafka._app.module import required_features
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Timeout, Workflow

SECOND, MINUTE, HOUR = timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1)


@dataclass
class Approve:
    pass


def shop(order="time"):
    app = sf.App("t", backlog_order=order)
    bank = app.service("bank", url="http://127.0.0.1:1/")

    @app.function(topic="in", sends_to=["ledger", "far/quote"], times_out=["far/quote"])
    def order(ctx: sf.Context, word: str | sf.Answer) -> None:
        if isinstance(word, sf.Answer):
            word = "answer"
            ctx.send(order, ctx.id, "reminder", after=MINUTE)
        if word in ("request", "fetch", "tell"):
            ctx.request(bank, sf.Request(answer=word != "tell"))
        if word == "ask":
            ctx.send("far/quote", ctx.id, word)
        if word in ("request", "tell", "ask", "bill"):
            ctx.send(order, ctx.id, "timeout", after=MINUTE, from_clock=word == "bill", token="t")
        if word in ("answer", "reply"):
            ctx.cancel("t")
        ctx.publish("out", word)

    @app.function(topic="entries")
    def ledger(ctx: sf.Context, word: str) -> None:
        ctx.publish("out", word)

    @app.step
    async def reserve() -> None: ...

    @app.workflow(topic="runs", signal_topics={"approvals": Approve})
    async def run(wf: Workflow, first: str) -> None:
        if first == "mail":
            wf.publish("mails", first)
        if first == "step":
            await wf.run(reserve)
        try:
            with wf.timeout(MINUTE):
                await wf.receive(Approve)
            wf.publish("out", "approved")
        except Timeout:
            wf.publish("out", "timeout")

    return app


def seen(kit, after=timedelta()):
    kit.advance(after)
    return " ".join(each.value for each in kit.published("out"))


def after_outage(*records, seed=None):
    """The records lie ten minutes apart, and the workers come back an hour after the last one."""
    kit = TestKit(shop(), seed=seed)
    with kit.outage():
        for record in records:
            topic, key, word = record.split()
            kit.produce(topic, Approve() if topic == "approvals" else word, key=key)
            kit.advance(10 * MINUTE)
        kit.advance(HOUR)
    return kit


def answer(kit):
    for request in kit.requests("bank"):
        kit.answer(request, sf.Answer(status=200))


@pytest.mark.parametrize("word", ["request", "ask", "bill"])
def test_a_timeout_gets_its_whole_time_after_an_outage(word):
    kit = after_outage(f"in a {word}")
    assert seen(kit, MINUTE - SECOND) == word
    assert seen(kit, SECOND) == "timeout"


def test_a_request_that_wants_no_answer_holds_no_timer():
    assert seen(after_outage("in a tell")) == "tell timeout"


@pytest.mark.parametrize("seed", [None, 1, 2])
def test_records_and_the_functions_behind_wait_for_an_answer_whose_delays_count_from_the_clock(seed):
    kit = after_outage("in a first", "in a request", "in a later", "in b other", "entries a entry", seed=seed)
    assert seen(kit, 30 * SECOND) == "first request other"
    answer(kit)
    assert seen(kit, MINUTE - SECOND) == "answer later entry"
    assert seen(kit, SECOND) == "reminder"
    assert seen(kit, HOUR) == ""


def test_without_an_answer_records_go_at_twice_the_speed_of_the_clock():
    kit = after_outage("in a request", "in a later")
    assert seen(kit, 5 * MINUTE - SECOND) == "request timeout"
    assert seen(kit, SECOND) == "later"


def test_the_clock_of_a_request_stops_while_earlier_ones_are_answered():
    kit = after_outage("in a request", "in b request")
    first, _ = kit.requests("bank")
    assert seen(kit, 50 * SECOND) == "request request"
    kit.answer(first, sf.Answer(status=200))
    assert seen(kit, MINUTE - SECOND) == "answer"
    assert sorted(seen(kit, SECOND).split()) == ["reminder", "timeout"]


def test_an_answer_during_a_second_outage_frees_what_has_waited():
    kit = after_outage("in a request", "in a later")
    with kit.outage():
        kit.advance(SECOND)
        answer(kit)
    assert seen(kit) == "request answer later"


def test_a_quick_reply_comes_before_its_timeout():
    kit = after_outage("in a ask", "in a later")
    assert seen(kit, SECOND) == "ask"
    kit.send("t/order", "a", "reply", sender=sf.Address("far/quote", "a"))
    assert seen(kit) == "reply later"
    assert seen(kit, 2 * HOUR) == ""


def test_a_workflow_s_timeout_counts_from_the_time_of_its_run():
    assert seen(after_outage("runs a wait", "approvals a -")) == "timeout"


@pytest.mark.parametrize("first", ["mail", "step"])
def test_a_workflow_s_timeout_counts_from_the_clock_after_it_has_acted(first):
    kit = after_outage(f"runs a {first}")
    assert seen(kit, MINUTE - SECOND) == ""
    assert seen(kit, SECOND) == "timeout"


def test_a_delay_from_the_clock_lets_later_records_pass_and_has_its_date_as_its_time():
    kit = after_outage("in a bill", "in a later")
    assert seen(kit) == "bill later"
    kit.advance(MINUTE)
    assert [(each.value, each.timestamp) for each in kit.published("out")] == [("timeout", kit.now)]


def test_only_by_time_a_delay_from_the_clock_needs_a_feature_of_the_worker():
    assert (required_features(shop()), required_features(shop("arrival"))) == (["timers-from-clock"], [])
    before = offer.set("batches,forget,map-state,tombstones")
    try:
        TestKit(shop("arrival")).produce("in", "bill", key="a")
        with pytest.raises(sf.Busy, match="does not offer the feature timers-from-clock"):
            TestKit(shop()).produce("in", "bill", key="a")
    finally:
        offer.reset(before)


@pytest.mark.parametrize("has_date", [False, True])
def test_only_a_delay_can_count_from_the_clock(has_date):
    app = sf.App("t")

    @app.function
    def bill(ctx: sf.Context, word: str) -> None:
        ctx.send(bill, ctx.id, word, at=ctx.now() if has_date else None, from_clock=True)

    with pytest.raises(ValueError, match=r"only a delay \(after=…\) can count from the clock"):
        TestKit(app).send(bill, "a", "go")


def quoting(topic, cause):
    """The order gives the quote a minute. The quote replies to a nudge, or after the seconds that the question names."""
    app = sf.App("t", backlog_order="time")

    @app.function(topic=topic, times_out=["quote"])
    def order(ctx: sf.Context, word: str | int) -> None:
        if isinstance(word, int):
            ctx.send(quote, ctx.id, word)
            ctx.send(order, ctx.id, "timeout", after=MINUTE)
        else:
            ctx.publish("out", word)
        if word == "reply":
            ctx.send(order, ctx.id, "reminder", after=20 * SECOND)

    @app.function(topic="nudges" if cause == "record" else [])
    def quote(ctx: sf.Context, word: str | int) -> None:
        if isinstance(word, str):
            ctx.send(order, ctx.id, "reply")
        elif word:
            ctx.send(quote, ctx.id, "ready", after=word * SECOND)

    return app


@pytest.mark.parametrize("seed", [None, 1, 2])
@pytest.mark.parametrize("topic", ["in", []])  # Without a topic, no module says that the quote is behind the order.
@pytest.mark.parametrize("cause", ["timer", "record"])
@pytest.mark.parametrize(
    ("seconds", "want"), [(30, "reply reminder timeout later"), (50, "reply timeout reminder later"), (90, "timeout reply reminder later")]
)
def test_a_reply_keeps_the_later_time_of_its_cause(seed, topic, cause, seconds, want):
    kit = TestKit(quoting(topic, cause), seed=seed)
    with kit.outage():
        kit.send("t/order", "a", seconds if cause == "timer" else 0)
        kit.advance(seconds * SECOND)
        if cause == "record":
            kit.produce("nudges", "nudge", key="a")
        kit.advance(10 * MINUTE)
        kit.send("t/order", "a", "later")
        kit.advance(HOUR)
    waits_for_timeout = topic and seconds > 60
    assert [seen(kit, MINUTE - SECOND), seen(kit, SECOND)] == (["", want] if waits_for_timeout else [want, ""])


def test_an_answer_ends_only_one_of_two_waits():
    kit = TestKit(shop())
    with kit.outage():
        kit.produce("in", "fetch", key="a")
        kit.produce("in", "fetch", key="a")
        kit.advance(10 * MINUTE)
        kit.produce("in", "later", key="a")
        kit.advance(HOUR)
    for request, want in zip(kit.requests("bank"), ["fetch fetch answer", "answer later"], strict=True):
        kit.answer(request, sf.Answer(status=200))
        assert seen(kit) == want


@pytest.mark.parametrize(("order", "want"), [({"backlog_order": "time"}, HOUR + MINUTE), ({}, MINUTE + SECOND / 2000)])
def test_only_by_time_the_worker_gives_a_delay_from_the_clock_a_new_time_in_whole_milliseconds(order, want):
    app = sf.App("t", **order)

    @app.function
    def bill(ctx: sf.Context, word: str) -> None:
        if word == "bill":
            ctx.send(bill, ctx.id, "deadline", after=MINUTE, from_clock=True)
        else:
            ctx.publish("out", ctx.now().isoformat())

    kit = TestKit(app)
    start = kit.now
    kit.advance(SECOND / 2000)
    with kit.outage():
        kit.send(bill, "a", "bill")
        kit.advance(HOUR)
    assert seen(kit, MINUTE) == (start + want).isoformat()
