"""The client and the fixture with the real worker. client_test.go runs this file."""

import asyncio
import math
import queue
import time
from contextlib import suppress
from dataclasses import dataclass, field
from decimal import Decimal

import pytest
import statefun_kafka as sf
from statefun_kafka.client import AsyncClient, ClientError, Refused, RunCancelled
from statefun_kafka.testing.local import LocalWorker
from statefun_kafka.workflow import Cancelled, Failed, Restart, Result, Retry, Workflow

app = sf.App("shop")


@dataclass
class Place:
    cents: int


@dataclass
class Twin:
    cents: int


@dataclass
class Approve:
    pass


@dataclass
class Till:
    count: int = 0
    last: str = "none"
    limit: float = 0
    raw: bytes = b""
    sums: list[Decimal] = field(default_factory=list)


class Declined(Failed):
    pass


@app.function(web=[Place, Twin, str, int, float, bool], read=["count", "last", "limit", "raw", "sums"])
def echo(ctx: sf.Context[Till], message: Place | Twin | str | int | float | bool) -> None:
    if message == "invalid":
        raise sf.InvalidMessage("not this one")
    ctx.state = Till(ctx.state.count + 1, ctx.id, math.inf, b"\xff", [Decimal("1.10")])
    ctx.reply(sf.Answer(status=503, text="closed") if message == "close" else message)


@app.step
async def charge(cents: int) -> int:
    if cents < 0:
        raise Declined("no credit")
    return cents


@app.workflow(signals=[Approve], web=True)
async def order(wf: Workflow, place: Place) -> Place | Twin | None:
    await wf.receive(Approve)
    return Twin(await wf.run(charge, place.cents)) if place.cents else None


@app.workflow(web=True, read=["status"], queue=True)
async def shout(wf: Workflow, text: str) -> str:
    return text.upper()


keys = []


@app.step
def reserve() -> int:
    keys.append(sf.step_key())
    if len(keys) < 3:
        raise Declined("sold out")
    return len(set(keys))


@app.workflow(web=[Place, Restart, Result])
async def seat(wf: Workflow, place: Place) -> int:
    return await wf.run(reserve)


events = queue.Queue()


@app.step(cancellable=True, concurrent=1)
async def export() -> None:
    events.put("begun")
    try:
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0.5)  # time for a compensation to overtake the clean-up
        events.put("stopped")


@app.step
def undo() -> None:
    events.put("undone")


@app.workflow(web=True)
async def saga(wf: Workflow, start: str) -> None:
    step = wf.run(export)
    try:
        await step
    except Cancelled:
        step.cancel()
        with suppress(Failed):
            await step
        await wf.run(undo)
        raise


@app.workflow(signals=[int], web=True, read=["status"])
async def split(wf: Workflow, place: Place) -> list[Decimal]:
    people = await wf.receive(int)
    return [Decimal(place.cents) / people] * people


@pytest.fixture(scope="module")
def worker():
    with LocalWorker(app) as started:
        yield started


@pytest.fixture
def client(worker):
    return worker.client


def refusal(action, *arguments, **options):
    with pytest.raises(Refused) as caught:
        action(*arguments, **options)
    return caught.value.status


@pytest.mark.parametrize("value", [Place(1), Twin(1), "", " Größe\n", 0, -(2**62), 1.5, -math.inf, True, False])
def test_a_value_comes_back_as_it_was(client, value):
    back = client.call(echo, "values", value, float | Place | Twin | str | int | bool)
    assert (back, type(back)) == (value, type(value))


@pytest.mark.parametrize("id", ["a/b?c#d %2F", "..", "größe"])
def test_a_state_is_read_with_its_types_and_defaults(client, id):
    assert client.state(echo, id, Till) == Till()
    client.send(echo, id, 1, key='the "same"')
    assert client.call(echo, id, 1, int, key='the "same"') == 1
    assert client.state(echo, id, Till) == Till(1, id, math.inf, b"\xff", [Decimal("1.10")])
    assert refusal(client.send, echo, id, 2, key='the "same"') == 422


def test_the_errors_of_a_function(client):
    assert refusal(client.call, echo, "errors", "invalid", str) == 400
    assert client.call(echo, "errors", "close", sf.Answer).text == "closed"
    for message, words in (("close", "status 503 closed"), (Twin(1), "it is a shop/Twin, and not Place")):
        with pytest.raises(ClientError, match=words) as caught:
            client.call(echo, "errors", message, Place)
        assert caught.type is ClientError


def test_a_start_is_accepted_or_refused(client):
    run = client.workflow(order, "a-1")
    assert [refusal(run.signal, Approve()), refusal(run.result), refusal(run.cancel), run.status().state] == [404, 404, 404, "unknown"]
    assert run.start(Place(5)).start(Place(5)).status().waits == ["receive Approve"]
    assert refusal(run.start, Place(6)) == 409
    assert [(each.id, each.state) for each in client.runs(order, prefix="a-")] == [("a-1", "running")]
    run.signal(Approve())
    assert run.result() == Twin(5)
    assert refusal(run.signal, Approve()) == 409
    assert refusal(client.send, order, "a-1", Retry()) == 415


def test_the_ends_of_runs(client):
    early, declined, cancelled = (client.workflow(order, f"e-{n}") for n in range(3))
    early.signal(Approve(), before_start=True)
    assert early.call(Place(0)) is None
    declined.start(Place(-1)).signal(Approve())
    with pytest.raises(Declined, match="no credit"):
        declined.result()
    cancelled.start(Place(1)).cancel()
    with pytest.raises(RunCancelled, match="cancelled"):
        cancelled.result()
    cancelled.cancel(again=False)
    assert [(each.id, each.reason) for each in client.runs(order, prefix="e-", state="failed")] == [("e-1", "no credit")]


def test_a_failed_run_is_restarted_with_new_keys(client, worker):
    async def restart():
        async with AsyncClient(app, worker.url) as other:
            await other.workflow(seat, "r").restart()

    run = client.workflow(seat, "r")
    assert refusal(run.restart) == 409
    run.start(Place(1))
    for again in (run.restart, lambda: asyncio.run(restart())):
        with pytest.raises(Declined):
            run.result()
        again()
    assert run.result() == 3
    assert refusal(run.restart) == 409


def test_a_saga_stops_a_step_and_then_undoes_it(client):
    running = client.workflow(saga, 1).start("")
    assert events.get(timeout=60) == "begun"
    client.workflow(saga, 2).start("").cancel()
    assert events.get(timeout=60) == "undone"  # Its step has waited for the only place.
    running.cancel()
    assert [events.get(timeout=60), events.get(timeout=60)] == ["stopped", "undone"]


def test_a_result_need_not_be_a_message(client):
    run = client.workflow(split, "good").start(Place(5))
    run.signal(2)
    assert run.result() == [Decimal("2.5")] * 2


def test_the_list_names_the_bug_of_a_run(client):
    run = client.workflow(split, "bug").start(Place(5))
    client.send(split, "bug", 0)
    end = time.monotonic() + 60
    while not (reason := client.runs(split, prefix="bug")[0].reason) and time.monotonic() < end:
        time.sleep(0.05)
    assert "DivisionByZero" in reason
    assert run.status().state == "running"


def test_each_start_of_a_queue_has_its_own_result(client):
    run = client.workflow(shout, "q")
    assert [run.status().state, run.start("a").call("b"), run.status().state] == ["unknown", "B", "done"]
    with pytest.raises(TypeError, match="could cancel the next run"):
        run.cancel(again=False)


def test_a_fake_runs_on_the_loop_of_an_async_test_and_can_fail_it():
    loops = set()

    async def fake(cents):
        loops.add(asyncio.get_running_loop())
        assert cents == 2, "the wrong amount"

    async def test():
        loops.add(asyncio.get_running_loop())
        async with LocalWorker(app) as worker:
            worker.mock(charge, fake)
            run = await worker.async_client.workflow(order, "o").start(Place(1))
            await run.signal(Approve())
            with pytest.raises(Failed):
                await run.result()

    with pytest.raises(AssertionError, match="the wrong amount"):
        asyncio.run(test())
    assert len(loops) == 1


def test_a_worker_that_does_not_start_says_why(statefun_worker):
    with pytest.raises(RuntimeError, match="no-such-flag"):
        statefun_worker(app, "--no-such-flag")
