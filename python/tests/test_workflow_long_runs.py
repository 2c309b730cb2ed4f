"""Long runs and large results: the pages of a journal, and the cache of suspended runs."""

import sys
from datetime import timedelta
from itertools import cycle

import pytest
from msgspec.structs import replace
from test_workflow import MINUTE, Go, Note, build, out
from test_workflow_random import TARGET, Address

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Misfit, Status, Workflow
from statefun_kafka.workflow._address import cache
from statefun_kafka.workflow._format import paging
from statefun_kafka.workflow._format.rules import RULES


def listener(passes):
    async def code(wf: Workflow, go: Go) -> None:
        for _ in range(go.n):
            passes.append(await wf.receive(Note))

    return build(code, signals=Note, web=Status)


def stored(kit):
    return {name.decode(): state.value[1] for (target, name), state in kit._states.items() if kit._stored(target, name)}


@pytest.mark.parametrize("processes", [1, 3])
def test_a_step_of_a_long_run_replays_and_writes_no_more_than_one_of_a_short_run(processes):
    passes, run, written = [], Address(), 0
    apps = cycle([listener(passes) for _ in range(processes)])
    for app, message in zip(apps, [Go(1000), *[Note("a")] * 1000], strict=False):
        answer = run.call(app, [(b"", app._encode(message))])
        written += sum(len(value[1]) for value in answer.states.values() if value)
    assert len(passes) < 1000 * processes + 500  # a call that asks for a page loses the kept run
    assert written < 1000 * 4096
    assert [name for name, value in run.states.items() if value] == [b"ended"]


def test_the_cache_stays_within_its_limit_and_a_dropped_run_goes_on(monkeypatch):
    monkeypatch.setattr(cache, "runs", cache.Cache(100 << 10))

    async def code(wf: Workflow, go: Go) -> None:
        try:
            await wf.receive(Note)
        finally:
            wf.publish("out", wf.id)

    app = build(code, signals=Note)
    kit, app.names_mistakes = TestKit(app), False
    for message in (Go(), Note("a")):
        for id in "abcdefgh":
            kit.send("t/w", id, message)
        assert (0 < cache.runs.size <= 100 << 10) if message == Go() else cache.runs.size == 0
    assert out(kit) == list("abcdefgh")


@pytest.mark.parametrize(("idle", "replayed"), [(3600, "fgh"), (-1, "abc")])
def test_in_a_burst_a_short_run_pushes_out_only_idle_ones(monkeypatch, idle, replayed):
    monkeypatch.setattr(cache, "runs", cache.Cache(100 << 10))
    monkeypatch.setattr(cache, "_IDLE_SECONDS", idle)
    begun = []

    async def code(wf: Workflow, go: Go) -> None:
        begun.append(wf.id)
        await wf.sleep(MINUTE)

    app = build(code)
    kit, app.names_mistakes = TestKit(app), False
    for id in "abcdefgh":
        kit.send("t/w", id, Go())
    kit.advance(MINUTE)
    assert "".join(begun) == "abcdefgh" + replayed


def test_the_kit_replays_a_wide_gather_a_fixed_number_of_times():
    def replays(width):
        begun = []

        async def code(wf: Workflow, go: Go) -> None:
            begun.append(1)
            await wf.gather(*[wf.call("t/double", str(n), n, int) for n in range(width)])

        TestKit(build(code)).send("t/w", "x", Go())
        return len(begun)

    assert 2 <= replays(200) <= replays(50) + 3


async def wide_calls(wf: Workflow, go: Go) -> None:
    await wf.gather(*[wf.call("t/double", str(n), n, int) for n in range(go.n)])


async def wide_timers(wf: Workflow, go: Go) -> None:
    await wf.gather(*[wf.sleep(wf.now() + timedelta(seconds=1 + n)) for n in range(go.n)])


async def signals_before_timers(wf: Workflow, go: Go) -> None:
    for _ in range(go.n):
        await wf.first(wf.receive(Note), wf.sleep(60 * MINUTE))


@pytest.mark.parametrize("code", [wide_calls, wide_timers, signals_before_timers])
def test_no_call_of_a_wide_run_walks_through_its_open_steps(code):
    app, lines = build(code, signals=Note), []
    kit, app.names_mistakes = TestKit(app), False

    def run(id, width):
        for message in [Go(width), *[Note("a")] * width * (code is signals_before_timers)]:
            kit.send("t/w", id, message)
        kit.advance(10 * MINUTE)
        assert kit.state("t/w", id).ended.state == "done"

    def count(frame, event, _):
        is_of_engine = frame.f_globals.get("__name__", "").startswith("statefun_kafka.workflow.")
        lines[-1] += is_of_engine
        return count if is_of_engine else None

    run("declares the pages", 400)
    before = sys.gettrace()
    for width in (100, 400):
        lines.append(0)
        sys.settrace(count)
        try:
            run(str(width), width)
        finally:
            sys.settrace(before)
    assert lines[1] < 4.2 * lines[0], lines


def test_a_conversation_of_several_mib_fits_is_kept_and_can_be_retried():
    app, broken = sf.App("t"), [True]

    @app.step
    def tool(turn: int) -> str:
        if turn == 14 and broken:
            raise Failed("down")
        return chr(65 + turn) * 400_000

    @app.workflow("w")
    async def code(wf: Workflow, start: Note) -> None:
        said = [start.text] + [await wf.run(tool, turn) for turn in range(15)]
        wf.publish("out", f"{''.join(each[-1] for each in said)} {sum(map(len, said))}")

    kit = TestKit(app)
    kit.send(code, "x", Note("s" * 100_000))
    assert max(map(len, stored(kit).values())) == paging.PAGE_BYTES
    assert not any(name.startswith("journal") for name in stored(kit))
    broken.clear()
    kit.retry(code, "x")
    assert out(kit) == ["sABCDEFGHIJKLMNO 6100000"]
    assert list(stored(kit)) == ["ended"]


def test_steps_that_are_busy_for_long_do_not_let_the_pages_grow(monkeypatch):
    monkeypatch.setattr(paging, "HEAD_BYTES", 400)
    monkeypatch.setattr(paging, "_SPARE_LINES", 10)
    app = sf.App("t")

    @app.step
    def work() -> None:
        raise sf.Busy()

    @app.workflow("w")
    async def code(wf: Workflow, go: Go) -> None:
        await wf.gather(*[wf.run(work) for _ in range(5)])

    kit = TestKit(app)
    kit.send(code, "x", Go())
    kit.advance(MINUTE / 3)
    assert stored(kit)["journal_1"].count(b"\n") < 32
    kit.mock(work, lambda: None)
    kit.advance(2 * MINUTE)
    assert kit.state(code, "x").ended.state == "done"


@pytest.mark.parametrize("width", [10, 100])
def test_a_fan_out_is_made_whole_or_not_at_all(monkeypatch, width):
    monkeypatch.setitem(RULES, 2, replace(RULES[2], room=replace(RULES[2].room, steps=5000)))

    async def code(wf: Workflow, go: Go) -> None:
        try:
            await wf.gather(*[wf.call("pay/out", str(n), n, int) for n in range(width)])
        except Failed as error:
            await wf.sleep(MINUTE)
            wf.publish("out", str(error)[:19])

    kit = TestKit(build(code), repeat=True)
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    assert (len(kit.sent("pay/out")), out(kit)) == ((10, []) if width == 10 else (0, ["the journal is full"]))


@pytest.mark.parametrize("damage", [lambda page: page[:-1], lambda page: page.replace(b"aa", b"ab", 1)], ids=["cut", "changed"])
def test_a_damaged_journal_is_named_and_can_be_ended_by_force(damage):
    kit = TestKit(listener([]))
    for message in (Go(9), Note("a" * 5000), Note("b")):
        kit.send("t/w", "x", message)
    state = kit._states[TARGET, b"journal_1"]
    state.value = state.value[0], damage(state.value[1])
    with pytest.raises(Misfit, match="a part of the journal is missing"):
        kit.send("t/w", "x", Note("c"))
    assert kit.post("t/w", "x", Status()).json()["state"] == "running"
    kit.send("t/w", "x", Cancel(force=True))
    assert list(stored(kit)) == ["ended"]
