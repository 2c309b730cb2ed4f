"""Messages for a date."""

import random
import time
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest

import statefun_kafka as sf
from statefun_kafka._app.messages import MessageInfo
from statefun_kafka._wire.protobuf import address, fields, function_head, read_headers
from statefun_kafka.testing import TestKit
from statefun_kafka.testing._answer import write_call

START = datetime(2000, 1, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)


@dataclass
class Ring:
    pass


def alarm(**when):
    """An application that sends one message with these arguments, and publishes the time that its receiver sees."""
    app = sf.App("test")

    @app.function
    def clock(ctx: sf.Context, message: str | Ring) -> None:
        if message == "cancel":
            ctx.cancel("ring")
        elif isinstance(message, str):
            ctx.send(clock, ctx.id, Ring(), **when)
        else:
            ctx.publish("rings", ctx.now().isoformat())

    return app


def rings(kit):
    return [datetime.fromisoformat(record.value) for record in kit.published("rings")]


@pytest.mark.parametrize("seed", range(20))
def test_a_message_arrives_at_its_date_and_never_before(seed):
    dice = random.Random(seed)
    zone = timezone(timedelta(minutes=dice.randrange(-720, 840)))
    at = (START + timedelta(days=dice.randrange(1, 2_900_000), microseconds=dice.randrange(86_400_000_000))).astimezone(zone)
    kit = TestKit(alarm(at=at), repeat=True)
    kit.send("test/clock", "a", "set")
    kit.advance(at - START - timedelta(microseconds=1))
    assert rings(kit) == []
    kit.advance(timedelta(milliseconds=1))
    (seen,) = rings(kit)
    assert seen == at


def test_the_clock_of_the_kit_runs_evenly_when_summer_time_begins():
    start = datetime(2027, 3, 27, 12, tzinfo=ZoneInfo("Europe/Berlin"))
    kit = TestKit(alarm(after=timedelta(hours=24)), now=start)
    kit.send("test/clock", "a", "set")
    kit.advance(start.replace(day=28) - kit.now)  # 23 hours
    assert rings(kit) == []
    kit.advance(timedelta(hours=1))
    assert rings(kit) == [kit.now] == [start.replace(day=28, hour=13)]


def test_a_date_in_the_past_is_due_at_once():
    kit = TestKit(alarm(at=START - SECOND))
    kit.send("test/clock", "a", "set")
    assert rings(kit) == [START - SECOND]
    assert kit.now == START


def test_a_token_cancels_a_message_for_a_date():
    kit = TestKit(alarm(at=START + SECOND, token="ring"))
    kit.send_all("test/clock", "a", "set", "cancel")
    kit.advance(2 * SECOND)
    assert rings(kit) == []


def test_a_repeated_call_is_equal_although_the_clock_has_moved(monkeypatch):
    ticks = iter(range(0, 10**12, 10**9))
    monkeypatch.setattr(time, "time_ns", lambda: next(ticks))
    kit = TestKit(alarm(at=START + SECOND), repeat=True)
    kit.send("test/clock", "a", "set")
    kit.advance(SECOND)
    assert rings(kit) == [START + SECOND]


def test_a_runtime_without_dates_gets_a_delay_and_a_message_without_an_id_still_has_its_date(monkeypatch):
    monkeypatch.setattr(time, "time_ns", lambda: 946_684_800 * 10**9)
    app = alarm(at=START + 5 * SECOND)
    answer = app.call(write_call(address(function_head("test/clock"), "a"), {}, [(b"", app._encode("set"))]))
    ((_, effects),) = fields(answer)
    delayed = dict(fields(dict(fields(effects))[0x1A]))
    assert delayed[0x08] == 5000
    assert dict(read_headers(delayed[0x1A])) == {"statefun.kafka/sent": b"946684805000", "statefun.kafka/due": b"946684805000"}


@pytest.mark.parametrize(
    ("when", "text"),
    [
        ({"at": datetime(2030, 1, 1)}, "at=2030-01-01T00:00:00 has no time zone"),
        ({"at": date(2030, 1, 1)}, "is no datetime: write, for example"),
        ({"at": SECOND}, "use after= for a timedelta"),
        ({"after": START}, "use at= for a datetime"),
        ({"at": START, "after": SECOND}, "leave one of them out"),
        ({"at": datetime(1969, 12, 31, tzinfo=UTC)}, "not within the years 1970 to 9999"),
        ({"at": datetime.max.replace(tzinfo=UTC)}, "not within the years 1970 to 9999"),
    ],
)
def test_what_is_no_date_is_refused_by_name(when, text):
    with pytest.raises((TypeError, ValueError), match=text):
        TestKit(alarm(**when)).send("test/clock", "a", "set")


def test_the_header_of_a_timestamp_is_refused_with_what_to_write():
    app = sf.App("t")

    @app.function
    async def stamp(ctx: sf.Context, message: int) -> None:
        ctx.publish("out", "x", headers={"statefun.kafka/timestamp": "1"})

    with pytest.raises(ValueError, match=r"write ctx.publish\(…, timestamp=…\)"):
        TestKit(app).send(stamp, "x", 1)


@dataclass
class Trial:
    due: datetime | None = None


@pytest.mark.parametrize("start", [START, START.replace(microsecond=999_999)])
@pytest.mark.parametrize(
    "when",
    [
        datetime(2030, 1, 1, microsecond=123_456, tzinfo=UTC),
        datetime(9000, 12, 31, 23, 59, 59, 999_999, tzinfo=UTC),
        datetime(2027, 10, 31, 2, 30, 0, 1, tzinfo=ZoneInfo("Europe/Berlin"), fold=1),
        SECOND / 3,
        timedelta(microseconds=1),
    ],
)
def test_the_time_of_a_timer_comes_back_equal_and_is_passed_on(start, when):
    app = sf.App("test")

    @app.function
    def trial(ctx: sf.Context[Trial], message: str | Ring) -> None:
        if isinstance(message, Ring):
            ctx.publish("equal", str(ctx.state.due == ctx.now()))
            ctx.send(witness, ctx.id, message)
            ctx.forward(witness, ctx.id)
        elif isinstance(when, datetime):
            ctx.state.due = when
            ctx.send(trial, ctx.id, Ring(), at=when)
        else:
            ctx.state.due = ctx.now() + when
            ctx.send(trial, ctx.id, Ring(), after=when)

    @app.function
    def witness(ctx: sf.Context, message: Ring) -> None:
        assert ctx.message.headers == []
        ctx.publish("rings", ctx.now().isoformat())

    kit = TestKit(app, now=start, repeat=True)
    kit.send(trial, "a", "set")
    kit.advance(when - start if isinstance(when, datetime) else when)
    assert [record.value for record in kit.published("equal")] == ["True"]
    assert rings(kit) == [kit.now, kit.now]


@pytest.mark.parametrize("outdated", ["micros", "timestamp"])
def test_a_message_that_another_sdk_has_passed_on_for_a_date_has_that_date(outdated):
    info = MessageInfo("test/clock", b"", [(f"statefun.kafka/{outdated}", b"1234"), ("statefun.kafka/sent", b"946684800000")])
    assert info.timestamp == START


def test_the_timestamp_of_a_record_comes_back_equal_from_the_kit():
    app, moment = sf.App("t"), datetime(2260, 1, 1, microsecond=1000, tzinfo=UTC)
    moments = [moment + each * SECOND / 1000 for each in range(10)]

    @app.function
    def stamp(ctx: sf.Context, message: int) -> None:
        ctx.publish("out", "x", timestamp=moments[message])

    kit = TestKit(app)
    kit.send_all(stamp, "x", *range(10))
    assert [record.timestamp for record in kit.published("out")] == moments


def test_seeds_give_all_orders_in_which_a_timer_overtakes_no_earlier_record():
    app = sf.App("t")

    @app.function
    def log(ctx: sf.Context, message: str) -> None:
        if message == "set":
            ctx.send(log, ctx.id, "T", after=SECOND)
        else:
            ctx.publish("out", message)

    def order(seed):
        kit = TestKit(app, seed=seed)
        kit.send(log, "x", "set")
        with kit.hold(log):
            kit.send(log, "x", "a", topic="one")
            kit.send(log, "x", "b", topic="two")
            kit.advance(2 * SECOND)
            kit.send(log, "x", "c", topic="one")
        return "".join(record.value for record in kit.published("out"))

    assert order(None) == "abTc"
    assert set(map(order, range(100))) == {"abTc", "abcT", "acbT", "baTc", "bacT"}


@pytest.mark.parametrize(("written", "counts"), [(SECOND / 2, {0}), (2 * SECOND, {0, 1})])
def test_in_a_backlog_an_earlier_record_cancels_a_timer_and_a_later_one_may(written, counts):
    def count(seed):
        kit = TestKit(alarm(after=SECOND, token="ring"), seed=seed)
        kit.send("test/clock", "a", "set")
        with kit.hold("test/clock"):
            kit.advance(written)
            kit.send("test/clock", "a", "cancel")
            kit.advance(SECOND)
        return len(rings(kit))

    assert set(map(count, [None, *range(30)])) == counts
