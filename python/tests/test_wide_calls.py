"""With backlog_order="time", a call takes further records until one would overtake what the call has sent."""

import itertools
import random
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated

import pytest

import statefun_kafka as sf
from statefun_kafka._app import wide
from statefun_kafka._wire import protobuf
from statefun_kafka._wire.protobuf import address, fields, function_head, header, typed_value
from statefun_kafka.testing import TestKit
from statefun_kafka.testing._answer import read_answer, read_lengths, write_call
from statefun_kafka.testing._maps import Rounds

app = sf.App("t", backlog_order="time")
DAY = sf.State(expire_after_write=timedelta(days=1))


@dataclass
class Do:
    what: str = ""


@dataclass
class History:
    length: int = 0


@dataclass
class Expiring:
    word: Annotated[str, DAY] = ""
    seen: Annotated[sf.Map[str, bool], DAY] = field(default_factory=sf.Map)


@dataclass
class Count:
    n: int = 0

    def add(self, do: Do) -> None:
        self.n += 1


@app.function
def act(ctx: sf.Context[History], do: Do) -> None:
    ctx.state.length += 1
    ctx.publish("out", f"{do.what} {ctx.state.length} {ctx.now()}")
    if do.what in ("cancel", "again"):
        ctx.cancel("token")
    if do.what in ("timer", "again"):
        ctx.send(act, ctx.id, Do(), after=timedelta(seconds=15), token="token" if do.what == "again" else None)
    if do.what == "clock":
        ctx.send(act, ctx.id, Do(), after=timedelta(seconds=15), from_clock=True)
    if do.what == "date":
        ctx.send(act, ctx.id, Do(), at=ctx.now() + timedelta(seconds=27))
    if do.what in ("own", "other"):
        ctx.send(act, ctx.id if do.what == "own" else "b", Do())
    if do.what == "forget":
        ctx.forget()


@app.function
def expiring(ctx: sf.Context[Expiring], do: Do) -> None:
    if do.what.startswith("+"):
        ctx.state.seen[do.what] = True
    elif do.what:
        ctx.state.word = do.what


@app.window(size=timedelta(seconds=20), grace=timedelta(seconds=5))
def counted(ctx: sf.Context, window: sf.Window[Count]) -> None:
    pass


@pytest.fixture(autouse=True)
def _stopped_clock(monkeypatch):
    monkeypatch.setattr(wide, "monotonic", lambda: 0)


def request(function, whats):
    """A worker's wide call of records that lie ten seconds apart, for an address that has had the record "first"."""
    kit, target = TestKit(app), address(function_head(function), "a")
    kit.send(function, "a", Do("first"))
    rounds, times = Rounds(), [10_000 * n for n in range(len(whats))]
    records = [
        (b"", typed_value(b"t/Do", b'{"what":"%b"}' % what.encode()) + header("statefun.kafka/timestamp", b"%d" % time))
        for what, time in zip(whats, times, strict=True)
    ]
    while True:
        body = write_call(target, kit._sent_states(target, rounds, len(whats)), records, times, in_test=False)
        if not (wanted := read_answer(app.call(body)).wanted):
            return body
        rounds.add(wanted)


def taken(function, whats):
    return len(read_lengths(app.call(request(function, whats))))


@pytest.mark.parametrize(
    ("whats", "expected"),
    [
        (["", "", "other", ""], 4),
        (["timer", "cancel", "", ""], 2),
        (["date", "", "", ""], 3),
        (["clock", "", "", ""], 4),
        (["again", "cancel", "", ""], 4),
        (["again", "again", "", ""], 3),
        (["", "own", "", ""], 2),
    ],
)
def test_a_call_stops_before_what_it_has_sent(whats, expected):
    assert taken("t/act", whats) == expected


def test_a_window_stops_before_its_result():
    assert taken("t/counted", [""] * 5) == 3


@pytest.mark.parametrize(("seconds", "expected"), [(0.2, 1), (0.002, 4)])
def test_a_slow_function_takes_few_further_records(monkeypatch, seconds, expected):
    monkeypatch.setattr(wide, "monotonic", itertools.count(0, seconds).__next__)
    assert taken("t/act", [""] * 9) == expected


def test_the_answer_names_the_record_that_has_last_written_what_expires():
    answer = app.call(request("t/expiring", ["+a", "second", "first", "+b", "first", ""]))
    account = fields(dict(fields(fields(answer)[0][1]))[0x32A])
    written = {tuple(value for _, value in fields(each)) for key, each in account if key == 0x12}
    assert written == {(b"seen", b"+a", 0), (b"word", b"", 2), (b"seen", b"+b", 3)}
    assert b"word" in read_answer(answer).states, "a change that was undone has to renew the state"


def test_code_that_cannot_stop_sees_no_further_record():
    body = request("t/act", ["", "", ""])
    for read in (protobuf._read_usual_call, protobuf._read_any_call):
        batch = read(body)[3]
        assert (len(batch), len(batch.offered), batch.times) == (1, 3, (0, 10_000, 20_000))


@pytest.mark.parametrize("seed", range(10))
def test_the_wide_calls_of_a_seed_give_the_results_of_narrow_ones(seed):
    def play(kit):
        chance = random.Random(seed)
        with kit.outage():
            for _ in range(60):
                kit.send(act, "a", Do(chance.choice(["timer", "again", "cancel", "date", "own", "other", "forget", *"abcdefg"])))
                kit.advance(timedelta(seconds=10))
        return kit.published("out"), kit.calls(act)

    (narrow, many), (widened, few) = play(TestKit(app)), play(TestKit(app, seed=seed))
    assert widened == narrow
    assert few < 0.8 * many
