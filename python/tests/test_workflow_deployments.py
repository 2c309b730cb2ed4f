"""With numbered versions, random deployments change no effect and no idempotency key of a run. With a list, each run ends.

STATEFUN_TEST_SEEDS sets the number of seeds.
"""

import os
import random
from collections import defaultdict
from contextlib import suppress
from dataclasses import make_dataclass
from datetime import timedelta
from functools import cache
from typing import NamedTuple

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Misfit, Workflow

SEEDS = range(int(os.environ.get("STATEFUN_TEST_SEEDS", "5")))
ACTIONS = ["charge", "charge", "flaky", "declined", "sleep", "show", "publish", "receive"]
EDITS = ["text", "order", "parameter", "removed", "added"]


class Code(NamedTuple):
    fee: int
    actions: list[str]


@cache
def line_class(*fields):
    return make_dataclass("Line", [(name, int, 0) for name in fields])


def release(effects, codes, edits=(), numbered=True):
    """The last code is the current one. All codes share the edits, as they share classes, texts and the functions of steps."""
    app = sf.App("t")
    fields = ["cents", "count"] + ["memo"] * ("removed" not in edits) + ["tax"] * ("added" in edits)
    line = line_class(*fields[:: -1 if "order" in edits else 1])

    def work(id, action, cents):
        # After a retry, a step with edited arguments has another key.
        effects[id].append(effect := (action, cents, action != "declined" and sf.step_key()))
        if action in ("flaky", "declined") and effects[id].count(effect) == 1:
            raise OSError("down") if action == "flaky" else Failed("declined")

    async def with_lines(id: str, action: str, lines: list[line], terms: str, unit: str) -> None:
        work(id, action, lines[0].cents)

    async def with_items(id: str, action: str, items: list[line], terms: str, unit: str) -> None:
        work(id, action, items[0].cents)

    pay = app.step("pay")(with_items if "parameter" in edits else with_lines)
    texts = "terms " * (50 + ("text" in edits)), "EUR"

    def function_of(code):
        async def run(wf: Workflow, start: str) -> None:
            for number, action in enumerate([*code.actions, "refund"]):
                if action == "sleep":
                    await wf.sleep(timedelta(milliseconds=code.fee))
                elif action == "show":
                    wf.show(code.fee)
                elif action == "publish":
                    wf.publish("out", code.fee)
                elif action == "receive":
                    await wf.receive(int)
                else:
                    await wf.run(pay, wf.id, action, [line(cents=code.fee, count=number)], *texts)

        return run

    *earlier, current = map(function_of, codes)
    for number, each in enumerate(earlier, 1):
        each.__name__ = f"run_{number}"
    earlier = dict(enumerate(earlier, 1)) if numbered else earlier[::-1]
    app.workflow("w", signals=[int], **({"version": len(codes), "earlier": earlier} if earlier else {}))(current)
    app.functions()
    return app


class Fleet(TestKit):
    """Gives each call and each attempt to a random server, and drops some answers, as an aborted transaction does."""

    def __init__(self, server, chance):
        super().__init__(server)
        self.servers, self.chance = [server], chance

    def _run(self, body):
        for server in self.chance.sample(self.servers, len(self.servers)):
            with suppress(Misfit):  # The worker calls again, until it reaches a server that has the run's version.
                answer, self.answered = server.call(body), server
                if len(self.servers) == 1 or self.chance.random() < 0.8:
                    return answer
        self.answered = self.servers[-1]
        return self.answered.call(body)

    def _run_step(self, request):
        self._app = self.chance.choice(self.servers)
        super()._run_step(request)

    def start(self, id):
        """Returns the server that has begun the run. The id of the message, of which the keys come, is the same in each fleet."""
        with self._holding(self._app.steps["pay"].head):
            self._put("t/w", id, "go", None, None, f"start/{id}")
            self._deliver()
            return self.answered

    def push(self, id):
        """Gives a run what it waits for, and returns whether it is done."""
        state = self.state("t/w", id)
        if state.ended and state.ended.state == "failed":
            with suppress(ValueError):  # An older server refuses it.
                self.retry("t/w", id, accept_key_change=True)  # A shared edit changes the arguments of all uses.
        elif not state.ended and state.status.waits[0].startswith("receive"):
            self.send("t/w", id, 0)
        elif not state.ended:
            self.advance(timedelta(seconds=5))
        return state.ended is not None and state.ended.state == "done"

    def finish(self, ids):
        for id in ids:
            assert any(self.push(id) for _ in range(30)), f"{id} does not end"


def edited(code, chance):
    actions = list(code.actions)
    if chance.random() < 0.5:
        actions.insert(chance.randrange(len(actions)), chance.choice(ACTIONS))
    return Code(chance.choice([1000, 2000, 3000]), actions)


def records(kit):
    return [(each.key, each.value) for each in kit.published("out")]


def deploy_three_releases(chance, effects, numbered):
    """Returns the fleet, and the code that has begun each run."""
    began = {}
    codes = [Code(1000, [chance.choice(ACTIONS), "receive", chance.choice(ACTIONS)])]
    for _ in range(2):
        codes.append(edited(codes[-1], chance))
    servers = [release(effects, codes[:count], chance.sample(EDITS, chance.randrange(3)), numbered) for count in (1, 2, 3)]
    fleet = Fleet(servers[0], chance)
    for count, server in enumerate(servers, 1):
        server.names_mistakes = chance.random() < 0.3  # Without it, runs are cached.
        fleet.servers = servers[chance.randrange(count) : count]
        began[f"run-{count}"] = codes[servers.index(fleet.start(f"run-{count}"))]
        for id in chance.choices(sorted(began), k=chance.randrange(2 * count)):
            fleet.push(id)
    fleet.servers = servers[-1:]
    return fleet, began


@pytest.mark.parametrize("seed", SEEDS)
def test_with_a_list_each_run_ends(seed):
    fleet, began = deploy_three_releases(random.Random(seed), defaultdict(list), numbered=False)
    fleet.finish(began)


@pytest.mark.parametrize("seed", SEEDS)
def test_effects_and_keys_equal_those_without_a_deployment(seed):
    chance, effects = random.Random(seed), defaultdict(list)
    fleet, began = deploy_three_releases(chance, effects, numbered=True)
    fleet.finish(began)

    expected, published = defaultdict(list), []
    for id, code in began.items():
        alone = Fleet(release(expected, [code]), chance)
        alone.start(id)
        alone.finish([id])
        published += records(alone)
    assert (effects, sorted(records(fleet))) == (expected, sorted(published))
