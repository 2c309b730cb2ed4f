"""Changed code gives a run the ids that it saw first, or does not fit."""

import pytest
from test_workflow import MINUTE, Go, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Misfit, Workflow, same_steps


def app_of(*bodies):
    app = sf.App("t")

    @app.step
    def echo(text: str) -> str:
        return text

    def code_for(body):
        async def code(wf: Workflow, go: Go) -> None:
            seen = await body(wf, echo)
            await wf.sleep(MINUTE)
            wf.publish("out", str(seen))

        return code

    first, *earlier = (same_steps() if each is same_steps else code_for(each) for each in bodies)
    app.workflow("w", earlier=earlier)(first)
    return app


def deployed(before, *after):
    kit = TestKit(app_of(before))
    kit.send("t/w", "x", Go())
    kit.deploy(app_of(*after))
    kit.advance(MINUTE)
    return out(kit)


def drawing(*counts):
    """Draws so many values before each step, and says whether each step has got the last of them, if it has got one."""

    async def body(wf, echo):
        same = []
        for count in counts:
            value = ["", *(str(wf.uuid()) for _ in range(count))][-1]
            got = await wf.run(echo.named(f"use {len(same)}"), value * 10)  # too long for the checksum of the arguments
            same.append(not value or got in ("", value * 10))
        return all(same)

    return body


@pytest.mark.parametrize(("before", "after"), [((1,), (2,)), ((2,), (1,)), ((0, 1), (1, 1)), ((1, 1), (0, 1))])
def test_a_version_that_shifts_ids_does_not_fit(before, after):
    old, new = drawing(*before), drawing(*after)
    with pytest.raises(Misfit, match="makes other ids"):
        deployed(old, new)
    assert deployed(old, new, old) == ["True"]
    assert deployed(old, new, same_steps) == ["False"]


@pytest.mark.parametrize(("before", "after"), [((1, 2), (1, 2)), ((0,), (1,)), ((1, 0), (1, 1)), ((1, 1), (1, 0))])
def test_a_version_that_shifts_nothing_fits(before, after):
    assert deployed(drawing(*before), drawing(*after)) == ["True"]


def test_an_id_that_has_moved_into_a_branch_does_not_fit():
    old = drawing(1)
    with pytest.raises(Misfit, match="makes other ids"):
        deployed(old, lambda wf, echo: wf.gather(old(wf, echo)))


def test_the_ids_of_a_branch_do_not_hide_a_change_before_its_gather():
    def version(count):
        async def body(wf, echo):
            ids = [wf.uuid() for _ in range(count)]
            await wf.gather(drawing(1)(wf, echo))
            return ids[-1]

        return body

    with pytest.raises(Misfit, match="makes other ids"):
        deployed(version(1), version(2))
