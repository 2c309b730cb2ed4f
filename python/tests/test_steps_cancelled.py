"""Step.cancel in a workflow, and the stop that it leads to in a server."""

import asyncio
import json
import threading
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka._app.steps import Attempt, Misdirected, Stop
from statefun_kafka._codec.write import to_json
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Workflow


def saga(body):
    app, ran = sf.App("t"), []

    @app.step(cancellable=True, pause=timedelta(hours=1))
    async def export(name: str) -> str:
        ran.append(name)
        if name == "bad":
            raise OSError("away")
        return name

    @app.workflow(signals=[int], web=True)
    async def job(wf: Workflow, name: str) -> str:
        return await body(wf, export, name)

    return TestKit(app), export, ran


async def stops_and_waits(wf, export, name):
    step = wf.run(export, name)
    try:
        await wf.receive(int)
    finally:
        step.cancel()
        step.cancel()
        try:
            wf.publish("out", await step)
        except Failed as error:
            wf.publish("out", str(error).partition(": ")[2])
    return "done"


@pytest.mark.parametrize("message", [1, Cancel()])
def test_a_cancelled_step_that_waits_for_its_turn_never_begins(message):
    kit, export, ran = saga(stops_and_waits)
    with kit.hold(export):
        kit.send("t/job", "k", "good")
        kit.send("t/job", "k", message)
    assert (ran, [each.value for each in kit.published("out")]) == ([], ["it was cancelled, and its outcome is unknown"])


@pytest.mark.parametrize(("name", "outcome"), [("good", "good"), ("bad", "it was cancelled")])
def test_a_cancel_keeps_a_result_and_ends_a_backoff(name, outcome):
    kit, _, ran = saga(stops_and_waits)
    kit.send("t/job", "k", name)
    kit.send("t/job", "k", 1)
    assert [each.value for each in kit.published("out")] == [outcome]
    kit.advance(timedelta(hours=5))
    assert ran == [name]


def test_a_step_stays_cancelled_behind_the_limit_of_a_gather_and_after_the_end():
    async def body(wf, export, name):
        steps = [wf.run(export, each) for each in "abc"]
        steps[1].cancel()
        with pytest.raises(Failed, match="cancelled"):
            await wf.gather(*steps, limit=1)
        await wf.run(export, "d")
        wf.run(export, "e").cancel()
        return "done"

    kit, _, ran = saga(body)
    assert (kit.post("t/job", "k", "").text, ran) == ("done", ["a", "c", "d"])


def test_other_steps_cannot_be_cancelled():
    async def body(wf, export, name):
        step = wf.sleep(timedelta(days=1))
        step.cancel()

    with pytest.raises(TypeError, match=r"only a step of wf\.run"):
        saga(body)[0].send("t/job", "k", "")


@pytest.mark.parametrize("returns", [False, True])
def test_a_stopped_attempt_reports_after_its_clean_up(returns):
    app, begun, cleaning, may_end = sf.App("t"), asyncio.Event(), asyncio.Event(), threading.Event()

    @app.step(cancellable=True)
    async def export() -> str:
        begun.set()
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            cleaning.set()
            await asyncio.to_thread(may_end.wait)
            if not returns:
                raise
        return "half"

    async def test():
        attempts = app._attempts_here()
        report = asyncio.create_task(attempts.answer(to_json(Attempt("export", "key", 1, "tag", {}))))
        await begun.wait()
        with pytest.raises(Misdirected):
            await attempts.answer(to_json(Stop(None, "key", "another attempt")))
        for _ in range(2):  # The second stop must not interrupt the clean-up.
            await attempts.answer(to_json(Stop(None, "key", "tag")))
            await cleaning.wait()
        is_early = report.done()
        may_end.set()
        return is_early, json.loads(await report)

    is_early, report = asyncio.run(test())
    assert (is_early, report.get("value"), report.get("stopped")) == ((False, "half", None) if returns else (False, None, True))
