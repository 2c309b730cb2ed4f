"""After wf.timeout, a step makes no further attempt until the code awaits it again."""

from contextlib import suppress
from datetime import timedelta
from itertools import cycle

import pytest
from test_workflow import MINUTE, Go, Note

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Timeout, Workflow
from statefun_kafka.workflow._address import life_cycle

WAYS = {
    "awaited": lambda wf, step: step,
    "begun before": lambda wf, step: step,
    "not awaited": lambda wf, step: wf.receive(Note),
    "first": lambda wf, step: wf.first(step, wf.receive(Note)),
    "gather": lambda wf, step: wf.gather(step, limit=1),
}


class Banks(TestKit):
    """Bank A is down until the run has turned to bank B. After a Note or a Cancel, the run awaits bank A again."""

    def __init__(self, way="awaited", caches=0, down=""):
        self.way, self.down, self.charged, self.caching = way, "A" + down, [], None
        super().__init__(self.app())
        self.caching = caches and cycle([self.app() for _ in range(caches)])
        self.send("t/w", "x", Go())
        self.advance(timedelta(seconds=5))
        self.down = ""
        self.advance(MINUTE)

    def _run(self, body):
        return next(self.caching).call(body) if self.caching else super()._run(body)

    def app(self, fixed=False):
        app = sf.App("t")

        @app.step(attempts=10)
        def charge(bank: str) -> None:
            if bank in self.down:
                raise (OSError if bank == "A" else Failed)("down")
            self.charged.append(bank)

        @app.workflow("w", signals=[Note])
        async def code(wf: Workflow, go: Go) -> None:
            before = wf.run(charge, "A") if self.way == "begun before" else None
            with suppress(Timeout), wf.timeout(timedelta(seconds=4)):
                await WAYS[self.way](wf, step := wf.run(charge, "A") if before is None else before)
            if fixed:
                await wf.run(charge.named("fee"), "fee")
            await wf.run(charge, "B")
            with suppress(Cancelled):
                await wf.receive(Note)
            await step

        return app

    def end(self, message):
        self.send("t/w", "x", message)
        return self.state("t/w", "x").ended.state, self.charged


@pytest.mark.parametrize("caches", [0, 1, 2])
@pytest.mark.parametrize("way", WAYS)
def test_no_attempt_begins_until_the_step_is_awaited_again(way, caches):
    banks = Banks(way, caches)
    assert banks.charged == ["B"]
    assert banks.end(Note("")) == ("done", ["B", "A"])


def test_a_cancel_ends_a_suspended_step():
    assert Banks().end(Cancel()) == ("failed", ["B"])


@pytest.mark.parametrize("fixed", [False, True])
def test_a_retry_does_not_wake_the_step(fixed):
    banks = Banks(down="B")
    banks.deploy(banks.app(fixed))
    banks.retry("t/w", "x")
    banks.advance(MINUTE)
    assert banks.charged == ["fee"] * fixed + ["B"]
    assert banks.end(Note("")) == ("done", ["fee"] * fixed + ["B", "A"])


def test_a_run_that_began_earlier_keeps_its_rule(monkeypatch):
    monkeypatch.setattr(life_cycle, "SUSPENDS", False)
    assert Banks().charged == ["B", "A"]
