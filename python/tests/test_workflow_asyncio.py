"""Cancellation, time-outs and branches of workflows behave as users know them from asyncio, or say why not."""

import asyncio
import decimal
from contextlib import suppress
from dataclasses import dataclass

import pytest
from test_workflow import MINUTE, Go, Note, build, kit_of, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Timeout, Workflow
from statefun_kafka.workflow._replay.cancellation import Expired


@pytest.mark.parametrize("branch", [False, True])
def test_a_loop_that_catches_cancelled_makes_one_attempt_after_another(branch):
    async def code(wf: Workflow, go: Go) -> None:
        for _ in range(5):
            with suppress(Cancelled):
                step = wf.request("bank", sf.Request())
                await (wf.gather(step) if branch else step)

    kit = kit_of(code)
    kit.send_all("t/w", "x", Go(), Cancel(), Cancel())
    assert len(kit.requests("bank")) == 2


def test_a_time_out_is_raised_once():
    async def code(wf: Workflow, go: Go) -> None:
        with wf.timeout(MINUTE):
            for _ in range(5):
                with suppress(Expired):  # as a bare except does
                    await wf.request("bank", sf.Request())

    kit = kit_of(code)
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    assert len(kit.requests("bank")) == 2


def test_a_cancellation_that_comes_while_the_run_undoes_is_not_lost_at_a_restart():
    async def code(wf: Workflow, go: Go) -> None:
        try:
            raise Failed("no")
        except Failed:
            await wf.sleep(MINUTE)
        return wf.restart(go)

    kit = kit_of(code)
    kit.send_all("t/w", "x", Go(), Cancel())
    kit.advance(MINUTE)
    assert kit.state("t/w", "x").ended.state == "cancelled"


@pytest.mark.parametrize("how", ["cancelled", "failed"])
def test_a_shield_puts_off_cancellation_and_outer_time_outs(how):
    async def code(wf: Workflow, go: Go) -> None:
        with wf.timeout(MINUTE if how == "failed" else 60 * MINUTE):
            with wf.shield():
                await wf.gather(wf.sleep(2 * MINUTE))
                with suppress(Timeout), wf.timeout(MINUTE):
                    await wf.receive(Note)
                wf.publish("out", "whole")
            await wf.sleep(MINUTE)
            wf.publish("out", "behind")

    kit = kit_of(code, signals=Note)
    kit.send_all("t/w", "x", Go(), *[Cancel()] * (how == "cancelled"))
    kit.advance(10 * MINUTE)
    assert (out(kit), kit.state("t/w", "x").ended.state) == (["whole"], how)


def test_a_run_that_was_cancelled_within_except_begins_nothing_behind_it():
    async def code(wf: Workflow, go: Go) -> None:
        try:
            with wf.timeout(MINUTE):
                await wf.receive(Note)
        except TimeoutError:
            await wf.receive(Note)
        wf.publish("out", "paid")

    kit = kit_of(code, signals=Note)
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    kit.send_all("t/w", "x", Cancel(), Note("approved"))
    assert (out(kit), kit.state("t/w", "x").ended.state) == ([], "cancelled")


def test_each_branch_has_its_own_context_variables():
    async def code(wf: Workflow, go: Go) -> None:
        async def rough():
            with decimal.localcontext(prec=2):
                await wf.sleep(MINUTE)

        async def exact():
            wf.publish("out", str(decimal.Decimal("1234.56") * 1))

        await wf.gather(rough(), exact())

    kit = kit_of(code)
    kit.send("t/w", "x", Go())
    assert out(kit) == ["1234.56"]


def test_a_signal_of_a_child_is_not_taken_for_its_result():
    async def parent(wf: Workflow, go: Go) -> None:
        wf.publish("out", (await wf.call("t/child", "c", go, Note)).text + ", " + (await wf.receive(Note)).text)

    app = build(parent, signals=Note)

    @app.workflow
    async def child(wf: Workflow, go: Go) -> Note:
        wf.send("t/w", "x", Note("half way"))
        return Note("finished")

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    assert out(kit) == ["finished, half way"]


def test_a_generator_can_be_left_while_the_servers_loop_runs():
    async def code(wf: Workflow, go: Go) -> None:
        async def numbers():
            while True:
                yield await wf.call("t/double", "d", 2, int)

        async for number in numbers():
            wf.publish("out", str(number))
            break

    async def serve():
        kit.send("t/w", "x", Go())

    kit = kit_of(code)
    asyncio.run(serve())
    assert out(kit) == ["4"]


async def raises(wf):
    raise KeyError("sold out")


async def twice(wf):
    await wf.gather(branch := raises(wf), branch)


async def star(wf):
    try:
        raise Failed("no")
    except* Failed:
        wf.publish("out", "undone")


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize(
    ("slip", "advice"),
    [
        (lambda wf: wf.gather(raises(wf)), "derive it from Failed"),
        (lambda wf: wf.gather([wf.sleep(MINUTE)]), r"wf.gather\(\*branches\)"),
        (twice, "each coroutine once"),
        (star, "in place of except"),
    ],
)
def test_what_differs_from_asyncio_is_named(slip, advice):
    async def code(wf: Workflow, go: Go) -> None:
        await slip(wf)

    with pytest.raises(Exception, match=advice):
        kit_of(code).send("t/w", "x", Go())


def test_a_reply_is_read_the_same_in_a_replay_whatever_its_branch_has_set():
    @dataclass
    class Price:
        net: decimal.Decimal

        def __post_init__(self):
            self.gross = self.net * decimal.Decimal("1.19")

    async def code(wf: Workflow, go: Go) -> None:
        with decimal.localcontext(prec=2):
            price = await wf.call("t/price", "x", go, Price)
        await wf.sleep(MINUTE)
        wf.publish("out", str(price.gross))

    app = build(code)

    @app.function
    async def price(ctx: sf.Context, go: Go) -> None:
        ctx.reply(sf.Value("t/Price", b'{"net": "1234"}'))

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    assert out(kit) == ["1468.46"]


@pytest.mark.parametrize("raised", [Cancelled, Timeout])
def test_what_a_shield_kept_away_is_raised_in_each_replay_although_the_result_comes_next(raised):
    async def code(wf: Workflow, go: Go) -> None:
        charging = wf.request("bank", sf.Request())
        try:
            with wf.timeout(MINUTE if raised is Timeout else 60 * MINUTE):
                with wf.shield():
                    await wf.sleep(2 * MINUTE)
                await charging
        except raised:
            wf.publish("out", "raised")
        await charging
        with wf.shield():
            await wf.sleep(MINUTE)
        wf.publish("out", "ended")

    kit = kit_of(code)
    kit.send_all("t/w", "x", Go(), *([Cancel()] if raised is Cancelled else []))
    kit.advance(2 * MINUTE)
    (charge,) = kit.requests("bank")
    kit.answer(charge, sf.Answer(status=200))
    kit.advance(MINUTE)
    assert out(kit) == ["raised", "ended"]


def test_no_step_begins_in_a_block_whose_time_is_over():
    async def code(wf: Workflow, go: Go) -> None:
        with wf.timeout(MINUTE):
            try:
                raise Failed("declined")
            except Failed:
                await wf.sleep(5 * MINUTE)
            await wf.request("bank", sf.Request())

    kit = kit_of(code)
    kit.send("t/w", "x", Go())
    kit.advance(5 * MINUTE)
    assert (kit.requests("bank"), kit.state("t/w", "x").ended.state) == ([], "failed")


def test_a_coroutine_undoes_its_work_when_the_time_of_its_caller_is_over():
    async def book(wf):
        try:
            await wf.receive(Note)
        except (Failed, Cancelled) as error:
            await wf.sleep(MINUTE)
            wf.publish("out", f"released, because {error}")
            raise

    async def code(wf: Workflow, go: Go) -> None:
        with suppress(Timeout), wf.timeout(MINUTE):
            await book(wf)
        wf.publish("out", "went on")

    kit = kit_of(code, signals=Note)
    kit.send("t/w", "x", Go())
    kit.advance(2 * MINUTE)
    assert out(kit) == ["released, because it was not done in time", "went on"]


def test_a_restart_raises_the_cancellation_that_was_put_off_and_the_status_tells_of_it():
    async def code(wf: Workflow, go: Go) -> None:
        try:
            with wf.shield():
                await wf.sleep(MINUTE)
            return wf.restart(go)
        except Cancelled:
            wf.publish("out", "released")
            raise

    kit = kit_of(code)
    kit.send_all("t/w", "x", Go(), Cancel())
    assert kit.state("t/w", "x").status.reason == "it was cancelled, and has not ended yet"
    kit.advance(MINUTE)
    assert (out(kit), kit.state("t/w", "x").ended.state) == (["released"], "cancelled")
