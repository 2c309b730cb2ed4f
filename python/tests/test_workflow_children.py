"""A workflow's start of a child waits for a server with the version that the parent knows."""

from dataclasses import dataclass
from typing import Any

import pytest

import statefun_kafka as sf
from statefun_kafka._wire.protobuf import function_head, read_call
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Misfit, Workflow


@dataclass
class Refund:
    cents: int = 10_000


def release(version: int, *earlier: int) -> sf.App:
    """Each version of the child publishes its number, and then each signal."""
    app = sf.App("t")

    def child_of(number: int) -> Any:
        async def child(wf: Workflow, start: Refund) -> None:
            wf.publish("out", f"version {number}")
            wf.publish("out", await wf.receive(str))

        return child

    app.workflow("child", signals=[str], version=version, earlier={each: child_of(each) for each in earlier})(child_of(version))

    @app.workflow
    async def parent(wf: Workflow, how: str) -> None:
        if how == "call":
            await wf.call("t/child", "c", Refund(500), None)
        else:
            wf.send("t/child", "c", {"send": Refund(500), "value": sf.Value("t/Refund", b"{}"), "signal": "signal"}[how])

    return app


def mixed(of_parent: sf.App, of_child: sf.App) -> TestKit:
    kit = TestKit(of_parent)
    kit._run = lambda body: (of_child if read_call(body)[0] == function_head("t/child") else of_parent).call(body)
    return kit


def published(kit: TestKit) -> list[str]:
    return [each.value for each in kit.published("out")]


@pytest.mark.parametrize("how", ["call", "send", "value"])
def test_a_start_waits_for_the_version_that_the_parent_knows(how: str) -> None:
    kit = mixed(release(2, 1), release(1))
    with pytest.raises(Misfit, match=r"^the run waits for newer code: .*version=2, and this code has version=1"):
        kit.send("t/parent", "p", how)
    assert published(kit) == []


@pytest.mark.parametrize(("of_child", "begins_on"), [((2, 1), 2), ((3, 2, 1), 3), ((1, 2), 1)], ids=["same", "newer", "rolled back"])
def test_a_child_begins_on_its_current_version(of_child: tuple[int, ...], begins_on: int) -> None:
    kit = mixed(release(2, 1), release(*of_child))
    kit.send("t/parent", "p", "call")
    assert published(kit) == [f"version {begins_on}"]


def test_a_signal_of_a_new_parent_reaches_a_child_on_an_old_server() -> None:
    kit = mixed(release(2, 1), release(1))
    kit.send("t/child", "c", Refund())
    kit.send("t/parent", "p", "signal")
    assert published(kit) == ["version 1", "signal"]
