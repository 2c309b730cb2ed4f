"""What clients and code can make a run hold, and what happens beyond each limit."""

from dataclasses import make_dataclass
from datetime import UTC, datetime, timedelta

import pytest
from test_workflow import MINUTE, Go, Note, build, kit_of, out

from statefun_kafka._app.messages import SENT
from statefun_kafka._wire.protobuf import address, function_head, header
from statefun_kafka.testing import TestKit
from statefun_kafka.testing._answer import write_call
from statefun_kafka.workflow import Failed, Result, Status, Workflow
from statefun_kafka.workflow._check import check
from statefun_kafka.workflow._format import limits


def test_queued_starts_do_not_expire_between_two_runs(monkeypatch):
    monkeypatch.setattr(limits, "INBOX_BYTES", 100)

    async def code(wf: Workflow, go: Go) -> None:
        await wf.sleep(timedelta(milliseconds=100))
        wf.publish("out", str(go.n))

    kit = kit_of(code, queue=True, keep=timedelta(seconds=1))
    kit.send_all("t/w", "x", *map(Go, range(6)))
    kit.advance(MINUTE)
    assert out(kit) == list("012345")


@pytest.mark.parametrize("what", ["the result of t/w", "the message of wf.restart"])
def test_too_large_a_result_or_restart_is_named(what):
    async def code(wf: Workflow, note: Note) -> Note:
        large = Note("x" * 200_000)
        return large if "result" in what else wf.restart(large)

    with pytest.raises(ValueError, match=f"{what} has 2000.. bytes"):
        kit_of(code).send("t/w", "x", Note(""))


def test_the_reason_of_a_failure_always_fits():
    async def code(wf: Workflow, go: Go) -> None:
        raise Failed("\ud800" + "x" * 2_000_000)

    response = kit_of(code, web=Go).post("t/w", "x", Go())
    assert (response.status, response.json()["reason"]) == (422, "\\ud800" + "x" * 9999)


def test_those_who_wait_for_a_result_are_counted(monkeypatch):
    monkeypatch.setattr(limits, "CALLERS", 3)

    async def code(wf: Workflow, go: Go) -> str:
        return (await wf.receive(Note)).text

    kit = kit_of(code, signals=Note, web=[Go, Result])
    responses = [kit.post("t/w", "x", each) for each in (Go(), *[Result()] * 4)]
    kit.send("t/w", "x", Note("a"))
    assert [each.status for each in responses] == [200, 429, 429, 200, 200]


@pytest.mark.parametrize(("value", "text"), [("x" * 200_000, "has 200002 bytes"), (float("nan"), "is no JSON")], ids=["large", "nan"])
def test_what_cannot_be_shown_holds_up_no_run(value, text):
    async def code(wf: Workflow, go: Go) -> None:
        wf.show(value)
        await wf.sleep(MINUTE)

    kit = kit_of(code, web=Status)
    kit.send("t/w", "x", Go())
    assert f"wf.show {text}" in kit.post("t/w", "x", Status()).json()["shown"]


def test_many_classes_of_signals_do_not_overfill_the_inbox(monkeypatch):
    monkeypatch.setattr(limits, "INBOX_BYTES", 100)
    classes = [make_dataclass(f"Noise{n}", [("text", str)]) for n in range(12)]

    async def code(wf: Workflow, go: Go) -> None:
        wf.publish("out", (await wf.receive(Note)).text[0])

    kit = kit_of(code, signals=[Note, *classes])
    kit.send_all("t/w", "x", Go(), *(each("x" * 50) for each in classes))
    assert kit.state("t/w", "x").inbox.size <= 400
    kit.send("t/w", "x", Note("a" * 90))
    assert out(kit) == ["a"]


def test_signals_that_go_round_are_limited_until_they_are_received(monkeypatch):
    monkeypatch.setattr(limits, "INBOX_BYTES", 10)
    monkeypatch.setattr(limits, "OVERFLOW_BYTES", 60)

    async def code(wf: Workflow, go: Go) -> None:
        await wf.sleep(MINUTE)
        while True:
            wf.publish("out", (await wf.receive(Note)).text)

    kit = kit_of(code, signals=Note, web=Note)
    kit.send("t/w", "x", Go())
    assert [kit.post("t/w", "x", Note(text)).status for text in "abcd"] == [204, 204, 204, 429]
    kit.advance(2 * MINUTE)
    assert kit.post("t/w", "x", Note("d")).status == 204
    assert out(kit) == list("abcd")


def test_a_timestamp_in_microseconds_is_an_invalid_record():
    async def code(wf: Workflow, go: Go) -> None:
        await wf.sleep(MINUTE)

    app = build(code)
    message = b"", app._encode(Go()) + header(SENT, b"1798000000000000")
    with pytest.raises(ValueError, match="timestamp is in milliseconds"):
        app.call(write_call(address(function_head("t/w"), "x"), dict.fromkeys(app.functions()[-1].specs), [message]))


def test_a_sleep_is_never_shorter_than_its_time():
    deadline = datetime(2000, 1, 1, 0, 0, 1, 500, tzinfo=UTC)

    async def code(wf: Workflow, go: Go) -> None:
        await wf.sleep(deadline - wf.now())
        wf.publish("out", str(wf.now() >= deadline))

    kit = TestKit(build(code))
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    assert out(kit) == ["True"]


def test_check_names_parquet():
    async def code(wf: Workflow, go: Go) -> None: ...

    with pytest.raises(ValueError, match="the export is Parquet"):
        check(build(code), [b"PAR1\x15\x00"])
