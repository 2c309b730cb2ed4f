"""Random workflows give the same result and effects however their messages are cut into calls."""

import random
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka._app.messages import CALL, ID, REPLY_TO, SENT
from statefun_kafka._wire.protobuf import address, function_head, header, read_headers
from statefun_kafka.testing._answer import read_answer, write_call
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Failure, Workflow

TARGET = address(function_head("t/w"), "x")
HOUR = timedelta(hours=1)


@dataclass
class Note:
    text: str


def program(chance, depth):
    if depth == 0:
        return (chance.choices(["call", "sleep", "receive", "first", "fail"], [8, 3, 3, 3, 1])[0], chance.randrange(3))
    kind = chance.choice(["both", "both", "gather", "timeout", "except", "finally", "shield", "ignore", "later", "shared"])
    return (kind, program(chance, chance.randrange(depth)), program(chance, depth - 1))


async def play(wf, node):
    match node:
        case "call", n:
            value = await wf.call("other/f", str(n), n, int)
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


class Address:
    """The states of the run, and all that it has done."""

    def __init__(self, app):
        self.app = app
        self.states = dict.fromkeys(app.functions()[0].specs)
        self.effects = ([], [], [])

    def call(self, messages):
        answer = read_answer(self.app.call(write_call(TARGET, self.states, messages)))
        self.states |= answer.states
        for effects, new in zip(self.effects, (answer.messages, answer.delayed, answer.outputs), strict=True):
            effects.extend(new)
        return answer


@pytest.mark.parametrize("seed", range(100))
def test_calls_cut_at_random_give_what_one_straight_run_gives(seed):
    chance, app = random.Random(seed), sf.App("t")
    tree = program(chance, 5)

    @app.workflow("w", signals=Note)
    async def code(wf: Workflow, start: int) -> str:
        return str(await play(wf, tree))

    # With one message in each call, the test learns which messages can come next. A cancelled timer may still arrive.
    single, messages, possible = Address(app), [], [(b"", app._encode(1))]
    while single.states[b"ended"] is None:
        assert len(messages) < 1000, "the run does not end"
        if messages and (not possible or chance.random() < 0.15):
            caller, value = b"", app._encode(Cancel() if chance.random() < 0.1 else Note(str(len(messages))))
        else:
            caller, value = possible.pop(chance.randrange(len(possible)))
        messages.append((caller, value + header(ID, b"m%d" % len(messages)) + header(SENT, b"%d000" % len(messages))))
        answer = single.call(messages[-1:])
        for sent in answer.messages:
            reply = app._encode(Failure("no") if chance.random() < 0.1 else chance.randrange(100))
            possible.append((sent.target, reply + header(REPLY_TO, dict(read_headers(sent.value))[CALL])))
        possible += [(TARGET, each.value) for each in answer.delayed if each.target]

    straight, cut = Address(app), Address(app)
    straight.call(messages)  # which replays nothing
    while messages:
        size = chance.randint(1, 5)
        cut.call(messages[:size])
        del messages[:size]
    assert single.effects == straight.effects == cut.effects
    assert single.states == straight.states == cut.states
