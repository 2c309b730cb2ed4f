"""Changed code gives a run the ids, random numbers and classes of failures that it saw first, or does not fit."""

import gc
import sys
from types import ModuleType

import pytest
from test_workflow import MINUTE, Go, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Failure, Misfit, Workflow, same_steps


def app_of(*bodies):
    app = sf.App("t")

    @app.step
    def echo(text: str) -> str:
        return text

    @app.function
    async def bank(ctx: sf.Context, go: Go) -> None:
        ctx.reply(Failure("no", raised={"classes": ["bank_errors:CardBlocked"]}))

    def code_for(body):
        async def code(wf: Workflow, go: Go) -> None:
            seen = await body(wf, echo)
            await wf.sleep(MINUTE)
            wf.publish("out", str(seen))

        return code

    first, *earlier = (same_steps() if each is same_steps else code_for(each) for each in bodies)
    app.workflow("w", earlier=earlier)(first)
    return app


def deployed(before, *after, change=lambda: None):
    kit = TestKit(app_of(before))
    kit.send("t/w", "x", Go())
    change()
    kit.deploy(app_of(*after))
    kit.advance(MINUTE)
    return out(kit)


def drawing(draw, *counts):
    """Draws so many values before each step, and says whether each step has got the last of them, if it has got one."""

    async def body(wf, echo):
        same = []
        for count in counts:
            value = ["", *(str(draw(wf)) for _ in range(count))][-1]
            got = await wf.run(echo.named(f"use {len(same)}"), value)
            same.append(not value or got in ("", value))
        return all(same)

    return body


each_draw = pytest.mark.parametrize("draw", [Workflow.uuid, lambda wf: wf.random().random()])


@each_draw
@pytest.mark.parametrize(("before", "after"), [((1,), (2,)), ((2,), (1,)), ((0, 1), (1, 1)), ((1, 1), (0, 1))])
def test_a_version_that_shifts_ids_or_numbers_does_not_fit(draw, before, after):
    old, new = drawing(draw, *before), drawing(draw, *after)
    with pytest.raises(Misfit, match="gives another value"):
        deployed(old, new)
    assert deployed(old, new, old) == ["True"]
    assert deployed(old, new, same_steps) == ["False"]


@each_draw
@pytest.mark.parametrize(("before", "after"), [((1, 2), (1, 2)), ((0,), (1,)), ((1, 0), (1, 1)), ((1, 1), (1, 0))])
def test_a_version_that_shifts_nothing_fits(draw, before, after):
    assert deployed(drawing(draw, *before), drawing(draw, *after)) == ["True"]


def test_an_id_that_has_moved_into_a_branch_does_not_fit():
    old = drawing(Workflow.uuid, 1)
    with pytest.raises(Misfit, match="gives another value"):
        deployed(old, lambda wf, echo: wf.gather(old(wf, echo)))


async def caught(wf, echo):
    try:
        await wf.call("t/bank", "b", Go(), None)
    except Failed as error:
        return type(error).__name__


@pytest.fixture
def define():
    """Replaces the module bank_errors by one with a class that has these names. The old class is gone, as in a new process."""

    def define(*names):
        sys.modules.pop("bank_errors", None)
        gc.collect()
        gc.collect()  # the first one has only ended the coroutines that held the class
        if names:
            module = sys.modules["bank_errors"] = ModuleType("bank_errors")
            vars(module).update(dict.fromkeys(names, type(names[0], (Failed,), {"__module__": "bank_errors"})))

    yield define
    define()


def test_a_run_does_not_take_another_except_because_a_class_was_renamed(define):
    define("CardBlocked")
    with pytest.raises(Misfit, match="CardBlocked = NewName"):
        deployed(caught, caught, change=lambda: define("Blocked"))


@pytest.mark.parametrize(
    ("before", "after", "earlier", "seen"),
    [
        ("CardBlocked", "CardBlocked", (), "CardBlocked"),
        ("CardBlocked", "Blocked CardBlocked", (), "Blocked"),
        ("CardBlocked", "Blocked", (same_steps,), "Failed"),
        ("CardBlocked", "", (), "Failed"),  # the new process has not imported the module yet
        ("Other", "CardBlocked", (), "Failed"),
    ],
)
def test_the_class_of_a_failure_in_a_replay(define, before, after, earlier, seen):
    define(before)
    assert deployed(caught, caught, *earlier, change=lambda: define(*after.split())) == [seen]
