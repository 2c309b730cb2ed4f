"""A receive or a sleep whose await was forgotten fails the call."""

from contextlib import suppress
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

DAY = timedelta(days=1)


def pause(wf):
    return wf.sleep(DAY)


async def approval(wf):
    return wf.receive(int)


async def as_a_statement(wf):
    with wf.timeout(DAY):
        wf.receive(int)


async def in_an_unused_variable(wf):
    approved = wf.receive(int)  # noqa: F841


async def in_a_condition(wf):
    wf.sleep(DAY) if wf.id else None
    wf.show("paused")


async def from_a_helper(wf):
    pause(wf)


async def within_a_try(wf):
    with suppress(Exception):
        wf.sleep(DAY)
    await wf.sleep(DAY)


async def from_an_async_helper(wf):
    await approval(wf)


async def right(wf):
    needless, enclosed = wf.sleep(DAY), wf.receive(int)
    later = wf.sleep(DAY)
    if wf.id == "other":
        await wf.first(needless, later)
        return lambda: enclosed
    await wf.first(pause(wf), await approval(wf), *[wf.sleep(DAY) for _ in "ab"], *(wf.sleep(DAY) for _ in "ab"))
    await (wf.sleep(DAY) if wf.id else later)


async def mapped(wf):
    timers = []
    timers.extend(map(wf.sleep, [DAY]))
    await timers[0]


def play(code):
    app = sf.App("t")

    @app.workflow(signals=int)
    async def flow(wf: Workflow, _: str) -> None:
        await code(wf)
        wf.publish("out", "done")

    kit = TestKit(app)
    kit.send(flow, "a", "go")
    kit.advance(2 * DAY)
    assert len(kit.published("out")) == 1


@pytest.mark.parametrize(
    ("code", "method"),
    [
        (as_a_statement, "receive"),
        (in_an_unused_variable, "receive"),
        (in_a_condition, "sleep"),
        (from_a_helper, "sleep"),
        (from_an_async_helper, "receive"),
        (within_a_try, "sleep"),
    ],
)
def test_a_discarded_wait_fails_the_call_with_its_line(code, method):
    with pytest.raises(TypeError, match=rf"discarded.py:\d+: .* write await wf.{method}"):
        play(code)


@pytest.mark.parametrize("code", [right, mapped])
def test_a_wait_that_the_code_may_await_is_allowed(code):
    play(code)
