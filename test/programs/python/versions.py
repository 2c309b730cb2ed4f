"""Servers of a release that knows no version= share the runs of a workflow with today's, whose test kit is the worker."""

from contextlib import suppress
from dataclasses import make_dataclass
from datetime import timedelta
from typing import Any

import pytest
import released
import released.workflow
import statefun_kafka as today
from released.testing import TestKit as ReleasedKit
from statefun_kafka.testing import TestKit

MINUTE = timedelta(minutes=1)


class Worker(TestKit):
    """Gives the calls of the workflow to the server, and runs the steps with today's package."""

    server: Any

    def _run(self, body: bytes) -> Any:
        return self.server.call(body)


def fees(sf: Any, paid: list[int], *amounts: int, **options: Any) -> Any:
    app = sf.App("t")

    @app.step
    def pay(cents: int) -> None:
        paid.append(cents)

    def code_for(fee: int) -> Any:
        async def code(wf: Any, start: str) -> None:
            await wf.run(pay, fee)
            await wf.receive(bool)
            await wf.run(pay, -fee)

        return code

    app.workflow("w", signals=[bool], earlier=[code_for(each) for each in amounts[1:]], **options)(code_for(amounts[0]))
    return app


def test_each_run_refunds_its_own_fee() -> None:
    paid: list[int] = []
    old, new = fees(released, paid, 1000), fees(today, paid, 2000, 1000, version=2)
    kit = Worker(new)
    kit.server = new
    kit.send("t/w", "new", "go")
    kit.server = old
    kit.send("t/w", "old", "go")
    with pytest.raises(released.workflow.Misfit, match="the journal has the format 3"):
        kit.send("t/w", "new", True)
    kit.server = new
    kit.send("t/w", "new", True)
    kit.send("t/w", "old", True)
    assert paid == [2000, 1000, -2000, -1000]


def refunds(sf: Any, paid: list[Any], **fields: int) -> Any:
    app, cls = sf.App("t"), make_dataclass("Refund", [(name, int, 0) for name in fields])

    @app.step
    def refund(what: cls) -> None:
        paid.append(vars(what))

    @app.workflow("w")
    async def code(wf: Any, start: str) -> None:
        await wf.run(refund, cls(**fields))

    return app


def test_the_release_does_not_run_a_step_without_its_new_field() -> None:
    paid: list[Any] = []
    kit = ReleasedKit(refunds(released, paid, order=1))
    kit._run = refunds(today, paid, order=1, cents=500).call
    kit.send("t/w", "x", "go")
    assert paid == []
    assert "has no parameter @strict" in kit.state("t/w", "x").journal.steps[0].error


def banks(sf: Any, attempts: list[str]) -> Any:
    app = sf.App("t")

    @app.step
    def charge() -> None:
        attempts.append(sf.step_key())
        if len(attempts) == 1:
            raise OSError("down")

    @app.workflow("w", signals=[bool])
    async def code(wf: Any, start: str) -> None:
        with suppress(TimeoutError), wf.timeout(timedelta(milliseconds=500)):
            await (step := wf.run(charge))
        await wf.receive(bool)
        await step

    return app


@pytest.mark.parametrize(("starter", "unawaited"), [(today, 1), (released, 2)])
def test_a_step_that_has_timed_out_keeps_the_rule_of_its_run_and_ends_after_a_rollback(starter: Any, unawaited: int) -> None:
    attempts: list[str] = []
    kit = Worker(new := banks(today, attempts))
    kit.server = banks(starter, attempts)
    kit.send("t/w", "x", "go")
    kit.server = new
    kit.advance(MINUTE)
    assert len(attempts) == unawaited
    kit.server = banks(released, attempts)
    kit.send("t/w", "x", True)
    assert (kit.state("t/w", "x").ended.state, attempts) == ("done", attempts[:1] * 2)
