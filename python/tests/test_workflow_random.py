"""Random workflows give the same result and effects however their messages are cut into calls, and whatever the caches hold."""

import random
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._app.messages import CALL, ID, REPLY_TO, SENT, UNTAKEN
from statefun_kafka._wire.protobuf import address, function_head, header, read_headers
from statefun_kafka.testing._answer import read_answer, read_value, write_call
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Failure, Restart, Retry, Workflow
from statefun_kafka.workflow._address import cache
from statefun_kafka.workflow._format import paging
from statefun_kafka.workflow._format.journal import Wake
from statefun_kafka.workflow._format.paging import read_journal

TARGET = address(function_head("t/w"), "x")
HOUR = timedelta(hours=1)
STEPS = {}  # by application


@dataclass
class Note:
    text: str


def program(chance, depth):
    if depth == 0:
        return (chance.choices(["call", "sleep", "receive", "first", "fail", "run"], [6, 3, 3, 3, 1, 6])[0], chance.randrange(3))
    kind = chance.choice(["both", "both", "gather", "timeout", "except", "finally", "shield", "ignore", "later", "shared", "limit", "held"])
    return (kind, program(chance, chance.randrange(depth)), program(chance, depth - 1))


async def play(wf, node):
    match node:
        case "call", n:
            value = await wf.call("other/f", str(n), n, int)
        case "run", n:
            value = await wf.run(STEPS[wf._app], n)
        case "sleep", _:
            value = await wf.sleep(HOUR)
        case "receive", _:
            value = (await wf.receive(Note)).text
        case "first", n:
            value = await (await wf.first(wf.call("other/f", "race", n, int), wf.sleep(HOUR), wf.receive(Note)))
        case "fail", n:
            raise Failed(f"failure {n}")
        case "both", one, other:
            value = [await play(wf, one), await play(wf, other)]
        case "gather", one, other:
            value = await wf.gather(play(wf, one), play(wf, other))
        case "limit", one, other:
            value = await wf.gather(play(wf, one), play(wf, other), play(wf, ("run", 0)), limit=2)
        case "held", _, one:
            value = [await wf.gather(*(wf.run(STEPS[wf._app], n) for n in range(3)), limit=2), await play(wf, one)]
        case "later", _, one:
            step = wf.call("other/f", "later", 0, int)
            value = [await play(wf, one), await step]
        case "shared", one, other:
            step = wf.call("other/f", "shared", 0, int)
            value = await wf.gather(behind(wf, step, one), behind(wf, step, other))
        case "timeout", _, one:
            with wf.timeout(HOUR):
                value = await play(wf, one)
        case "shield", _, one:
            with wf.shield():
                value = await play(wf, one)
        case "ignore", _, one:
            value = "ignored"
            with suppress(Cancelled):
                value = await play(wf, one)
        case "except", undo, one:
            try:
                value = await play(wf, one)
            except Failed as error:
                value = [str(error), await play(wf, undo)]
        case "finally", undo, one:
            try:
                value = await play(wf, one)
            finally:
                await play(wf, undo)
    wf.publish("out", f"{value} {wf.now():%S} {wf.random().random()}")
    return value


async def behind(wf, step, node):
    return [await step, await play(wf, node)]


def replica(tree):
    """The application in one more process: the cache has the runs of each by themselves."""
    app = sf.App("t")

    @app.step(attempts=3)
    def work(n: int) -> int: ...

    @app.workflow("w", signals=Note, keep_steps=True)
    async def code(wf: Workflow, start: int) -> str:
        return str(await play(wf, tree))

    STEPS[app] = work
    return app


class Address:
    """The states of the run, and all that it has done."""

    def __init__(self):
        self.states = {}
        self.effects = ([], [], [])

    def ask(self, app, messages):
        while (answer := read_answer(app.call(write_call(TARGET, self.states, messages)))).missing:
            self.states |= dict.fromkeys(answer.missing)
        return answer

    def call(self, app, messages):
        answer = self.ask(app, messages)
        self.states |= answer.states
        for effects, new in zip(self.effects, (answer.messages, answer.delayed, answer.outputs), strict=True):
            effects.extend(new)
        return answer

    def end(self):
        """All that is left of the run. The list of ends is that of the last call alone."""
        states = {name: value[1] for name, value in self.states.items() if value}
        return states | {b"ended": msgspec.json.decode(states[b"ended"]) | {"ends": 0}, b"history": read_journal(states[b"history"])}


def what_can_follow(chance, app, answer):
    """For each thing that the run has begun, a function that makes a random outcome. A cancelled timer may still arrive."""

    def reply(sent):
        value = app._encode(Failure("no") if chance.random() < 0.1 else chance.randrange(100))
        return sent.target, value + header(REPLY_TO, dict(read_headers(sent.value))[CALL])

    def report(output):
        outcome = chance.choice([{"value": chance.randrange(100)}, {"error": "down"}, {"error": "down"}, {"busy": "PT1S"}])
        tag = msgspec.json.decode(read_value(output)[1])["tag"]
        return b"", app._encode(sf.Answer(status=200, base64=msgspec.json.encode({"took": 1, **outcome}), tag=tag))

    timers = [partial(tuple, (TARGET, each.value)) for each in answer.delayed if each.target]
    steps = [partial(report, output) for egress, output in answer.outputs if egress != "t/kafka"]
    calls = [each for each in answer.messages if UNTAKEN not in dict(read_headers(each.value))]
    return [partial(reply, each) for each in calls] + timers + steps


@pytest.mark.parametrize("seed", range(150))
def test_calls_cut_at_random_give_what_one_straight_run_gives(seed, monkeypatch):
    for name, size in (("HEAD_BYTES", 700), ("TAIL_BYTES", 1200), ("PAGE_BYTES", 3000)):
        monkeypatch.setattr(paging, name, size)
    chance = random.Random(seed)
    tree = program(chance, 5)
    app, *_ = replicas = [replica(tree) for _ in range(3)]

    def stamped(caller, value):
        return caller, value + header(ID, b"m%d" % len(messages)) + header(SENT, b"%d000" % len(messages))

    # With one message in each call, and a replay for each, the test learns which messages can come next.
    single, messages, others, retries = Address(), [], [], 2
    possible = [lambda: (b"", app._encode(1))]
    while not (ended := single.states.get(b"ended")) or (retries and b'"state":"done"' not in ended[1]):
        assert len(messages) < 1000, "the run does not end"
        others.append(stamped(*chance.choice(possible or [lambda: (b"", app._encode(Cancel()))])()))
        if ended:
            asked = [each.name for each in single.end()[b"history"].steps if each.asks() and each.done]
            retry = Retry(chance.choice(["", *asked[:1], *asked[-1:]]), new_key=chance.random() < 0.5, force=True, accept_key_change=True)
            retry = retry if retries == 2 else Restart(force=True)
            message, retries = (b"", app._encode(retry)), retries - 1
        elif messages and (not possible or chance.random() < 0.15):
            message = b"", app._encode(chance.choices([Cancel(), Wake(lost="*"), Note(str(len(messages)))], [1, 1, 8])[0])
        else:
            message = possible.pop(chance.randrange(len(possible)))()
        messages.append(stamped(*message))
        cache.runs.clear()
        possible += what_can_follow(chance, app, single.call(app, messages[-1:]))
    assert retries or single.end()[b"history"].anew

    straight, cut = Address(), Address()
    straight.call(app, messages)  # which replays only for a Retry
    while messages:
        size = chance.randint(1, 3)
        if chance.random() < 0.3:  # an answer whose transaction is aborted
            cut.ask(chance.choice(replicas), others[:1])
        if chance.random() < 0.1:
            cache.runs.clear()
        cut.call(chance.choice(replicas), messages[:size])
        del messages[:size], others[:size]
    assert single.effects == straight.effects == cut.effects
    assert single.end() == straight.end() == cut.end()
