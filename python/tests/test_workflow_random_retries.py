"""Random sagas fail in changing places, and are retried or restarted, against a service that remembers its idempotency keys.

STATEFUN_TEST_SEEDS sets the number of seeds.
"""

import itertools
import os
import random
from contextlib import suppress
from contextvars import ContextVar
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Failure, Workflow
from statefun_kafka.workflow._format.keys import key_of

HOUR = timedelta(hours=1)
HELD = ContextVar("the towns that the code believes to be booked")
WAYS = ["run", "run", "request", "call", "child"]


class Service:
    """Answers a key that it has carried out from its cache, and notes what a right workflow never makes it do."""

    def __init__(self):
        self.requests, self.cache, self.refused, self.faults = {}, set(), set(), []
        self.booked, self.given_back = set(), set()

    def ask(self, key, request):
        """Whether a request such as "book t1" or "give_back t1 saga2" succeeds. The saga is only for the check."""
        action, town, *saga = request.split()
        if self.requests.setdefault(key, request) != request:
            self.faults.append(f"{request} has the key of {self.requests[key]}")
        if key in self.cache:
            if action == "give_back" and town in self.booked:
                self.faults.append(f"{request} is answered from the cache, and the town stays booked")
            return True
        if action == "book":
            self.given_back = {each for each in self.given_back if each[0] != town}
        if (action, town) in self.refused:
            return False
        self.cache.add(key)
        if action == "book":
            self.booked.add(town)
        elif (town, *saga) in self.given_back:
            self.faults.append(f"{request} is carried out twice")
        else:
            self.booked.discard(town)
            self.given_back.add((town, *saga))
        return True

    def allow_again(self, key):
        """The operator asks for a new key. The id of a message is the step's key with a suffix."""
        self.given_back -= {tuple(request.split()[1:]) for each, request in self.requests.items() if key in each}


def program(chance, depth, numbers):
    if depth == 0:
        return ("sleep",) if chance.random() < 0.15 else ("book", f"t{next(numbers)}", chance.choice(WAYS))
    parts = [program(chance, chance.randrange(depth) if at else depth - 1, numbers) for at in range(chance.randint(2, 3))]
    chance.shuffle(parts)
    kind = chance.choice(["in turn", "gather", "saga", "saga", "caught"])
    return saga(chance, parts, numbers) if kind == "saga" else (kind, parts)


def saga(chance, parts, numbers):
    block, order = chance.choice(["except", "except", "finally"]), chance.choice(["reversed", "reversed", "in order", "gather"])
    return "saga", parts, f"saga{next(numbers)}", block, order, chance.random() < 0.3


def application(tree, service, queue=True):
    app = sf.App("t")
    app.service("agency", url="http://agency.invalid")

    def declare(action):
        @app.step(action, attempts=1)
        def work(what: str) -> None:
            if not service.ask(sf.step_key(), f"{action} {what}"):
                raise Failed("refused")

        @app.function(f"desk_{action}")
        def desk(ctx: sf.Context, what: str) -> None:
            ctx.reply("ok" if service.ask(ctx.message.id, f"{action} {what}") else Failure("refused"))

        @app.workflow(f"child_{action}", queue=queue)
        async def child(wf: Workflow, what: str) -> None:
            await wf.run(work, what)

        return work

    steps = {action: declare(action) for action in ("book", "give_back")}

    async def ask(wf, way, action, what):
        held = HELD.get()
        held.discard(what.split()[0])
        await request(wf, way, action, what)
        if action == "book":
            held.add(what)

    async def request(wf, way, action, what):
        if way == "run":
            await wf.run(steps[action], what)
        elif way == "call":
            await wf.call(f"t/desk_{action}", "d", what, str)
        elif way == "child":  # each request has its own address, where no later run can push out a result
            await wf.call(f"t/child_{action}", what, what, None)
        elif (await wf.request("agency", sf.Request(path=action, json=what))).status != 200:
            raise Failed("refused")

    async def give_back(wf, done, name, order):
        requests = [(way, "give_back", f"{town} {name}") for town, way in (done if order == "in order" else reversed(done))]
        if order == "gather":
            await wf.gather(*(ask(wf, *each) for each in requests))
        else:
            for each in requests:
                await ask(wf, *each)

    async def play(wf, node, done, early):
        """With early, a saga notes a town before it books the town, and so gives back a failed booking too."""
        match node:
            case ("sleep",):
                await wf.sleep(HOUR)
            case "book", town, way:
                done += [(town, way)] * early
                await ask(wf, way, "book", town)
                done += [(town, way)] * (not early)
            case "in turn", parts:
                for each in parts:
                    await play(wf, each, done, early)
            case "gather", parts:
                await wf.gather(*(play(wf, each, done, early) for each in parts))
            case "caught", parts:
                with suppress(Failed):
                    await play(wf, ("in turn", parts), done, early)
            case "saga", parts, name, "except", order, early:
                try:
                    await play(wf, ("in turn", parts), own := [], early)
                except (Failed, Cancelled):
                    await give_back(wf, own, name, order)
                    raise
                done += own
            case "saga", parts, name, "finally", order, early:
                try:
                    await play(wf, ("in turn", parts), own := [], early)
                finally:
                    await give_back(wf, own, name, order)

    @app.workflow("w", keep_steps=True)
    async def code(wf: Workflow, start: int) -> None:
        HELD.set(held := set())
        await play(wf, tree, [], False)
        wf.publish("held", " ".join(sorted(held)))

    return app


def run_to_the_end(kit, service, chance):
    while kit.state("t/w", "x").journal:
        if requests := kit.requests("agency"):
            for each in requests:
                succeeds = service.ask(each.request.key, f"{each.request.path} {each.request.json}")
                kit.answer(each, sf.Answer(status=200 if succeeds else 409))
        elif chance.random() < 0.3:
            kit.send("t/w", "x", Cancel())
        else:
            kit.advance(HOUR)


def retry(kit, service, chance):
    """A child that is done does not run again for a new key, so no retry begins at its call."""
    history = kit.state("t/w", "x").history
    steps = [each for each in history.steps if each.asks() and "t/child" not in each.name]
    step = chance.choice([None, *steps[:1], *chance.sample(steps, min(len(steps), 2))])
    if new_key := step is not None and chance.random() < 0.5:
        service.allow_again(key_of(history, step))
    try:
        kit.retry("t/w", "x", force=True, step=step and step.name, new_key=new_key, accept_key_change=True)
    except ValueError:
        service.given_back.clear()
        kit.restart("t/w", "x", force=True)


def faults_of(seed, kit_of=None):
    chance, numbers, service = random.Random(seed), itertools.count(), Service()
    tree = saga(chance, [program(chance, chance.randrange(3), numbers) for _ in range(3)], numbers)
    towns = [f"t{n}" for n in range(next(numbers))]
    kit = kit_of(tree, service) if kit_of else TestKit(application(tree, service, queue=seed % 2 == 1), seed=seed)
    for epoch in range(5):
        service.refused = {("book", each) for each in chance.sample(towns, min(len(towns), chance.randint(1, 2)))}
        service.refused |= {("give_back", each) for each in towns if chance.random() < 0.1}
        if epoch:
            retry(kit, service, chance)
        else:
            kit.send("t/w", "x", 1)
        run_to_the_end(kit, service, chance)
        for record in kit.published("held"):
            service.faults += [f"the run is done, and {each} is not booked" for each in {*record.value.split()} - service.booked]
    return service.faults


@pytest.mark.parametrize("seed", [1275, *range(int(os.environ.get("STATEFUN_TEST_SEEDS", "40")))])
def test_each_key_names_one_request_which_is_carried_out_when_it_has_to_be(seed):
    assert faults_of(seed) == []
