"""Renders the programs of test/harness/programs as source, with varied spellings, and holds the SDK to them.

programs_test.go writes the programs to the file in PROGRAMS. A test of test/e2e runs some on a worker.
"""

import json
import os
import random
from contextlib import nullcontext
from datetime import timedelta
from pathlib import Path

import pytest
from statefun_kafka._app.reaches import notes_on_cycles, reaches
from statefun_kafka.testing import TestKit

PROGRAMS = json.loads(Path(os.environ["PROGRAMS"]).read_text())
PREFIX = os.environ.get("APPLICATION", "test")  # of the topics

HEAD = f"RESULTS = '{PREFIX}-program-results'"
HEAD += """
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated
import statefun_kafka as sf

app = sf.App("programs", backlog_order="time")
SLOT = timedelta(minutes=10)

@dataclass
class State:
    kept: Annotated[str, sf.State(expire_after_write=2.5 * SLOT)] = ""
    entries: sf.Map[str, str] = field(default_factory=sf.Map)

def publish(ctx, *parts):
    ctx.publish(RESULTS, ":".join(parts), key=f"{ctx.function[-2:]}/{ctx.id}")

def take_page(ctx, m):
    keys = [key for key, _ in ctx.state.entries.range(limit=2)]
    for key in keys:
        del ctx.state.entries[key]
    publish(ctx, m, ctx.state.kept, ",".join(keys))
    return len(keys) == 2

def tell(c, function, key, message, **options):
    c.send(function, key, message, **options)

def answer(c, message):
    c.reply(message)
"""

SENDS = ["ctx.send({}, {}, {})", "tell(ctx, {}, {}, {})", "ctx.send(to={}, id={}, message={})", "send({}, {}, {})"]
REPLIES = ["ctx.reply({})", "answer(ctx, {})", "ctx.send(*ctx.caller, {})", "tell(ctx, ctx.caller.function, ctx.caller.id, {})"]


def name_of(program, function):
    return f"p{program['seed']}_f{function}"


def topic_of(program, number):
    return f"{PREFIX}-{program['seed']}-program-{number}"


def statements(program, act, chance, reply):
    def send(to, message):
        name = name_of(program, to["function"])
        functions, ids = [name, f"'programs/{name}'"], [repr(to["id"])]
        if to == act["at"]:
            functions, ids = [*functions, "ctx.function", "me"], ["ctx.id", "own_id"]
        return chance.choice(SENDS).format(chance.choice(functions), chance.choice(ids), message)

    if act.get("page"):
        yield f"if take_page(ctx, m): {send(act['at'], 'm')}"
        return
    yield "publish(ctx, m, ctx.state.kept)"
    token = act.get("token")
    simple = {"forget": "ctx.forget()", "write": "ctx.state.kept = m", "put": "ctx.state.entries[m] = ''"}
    yield from (line for key, line in simple.items() if act.get(key))
    if token:
        yield f"ctx.cancel({token!r})"
    if act.get("timer"):
        yield send(act["at"], f"'{act['timer']}', {chance.choice(['after=', 'at=ctx.now() + '])}{act['delay']} * SLOT, token={token!r}")
    if act.get("next"):
        to, message = program["acts"][act["next"]]["at"], f"'{act['next']}'"
        yield reply.format(message) if act.get("reply") and to != act["at"] else send(to, message)


def source_of(program):
    chance, lines = random.Random(program["seed"]), []
    for function in range(3):
        topics = [topic_of(program, number) for number, topic in enumerate(program["topics"]) if function in topic["targets"]]
        lines += [
            f"@app.function(topic={topics})",
            f"{chance.choice(['', 'async '])}def {name_of(program, function)}(ctx: sf.Context[State], m: str) -> None:",
            "    me, own_id, send = ctx.function, ctx.id, ctx.send",
        ]
        reply = chance.choice(REPLIES)  # One spelling must not cover for another.
        for number, act in enumerate(program["acts"]):
            if number and act["at"]["function"] == function:
                lines += [f"    if m == '{number}':", *(f"        {each}" for each in statements(program, act, chance, reply))]
    return "\n".join(lines) + "\n"


def play(program, kit):
    """The results of a program whose workers are down from some slot to the end."""
    records = {program["acts"][number].get("slot", 0): number for number in program["records"]}
    down_from = program["seed"] % program["slots"]
    for block, slots in ((nullcontext, range(down_from)), (kit.outage, range(down_from, program["slots"]))):
        with block():
            for slot in slots:
                if slot in records:
                    at = program["acts"][records[slot]]["at"]
                    kit.produce(topic_of(program, at["function"]), str(records[slot]), key=at["id"])
                kit.advance(timedelta(minutes=10))
    results = {}
    for record in kit.published(f"{PREFIX}-program-results"):
        results.setdefault(record.key, []).append(record.value)
    return results


def ways_from(acts, number):
    """The sending and the receiving function of each message between two addresses that a record leads to at once."""
    act = acts[number]
    while act.get("next"):
        sender, act = act["at"], acts[act["next"]]
        if sender != act["at"]:
            yield sender["function"], act["at"]["function"]


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: str(program["seed"]))
def test_the_kit_has_the_live_results_and_the_module_has_each_way(program, caplog):
    scope = {"__name__": __name__}
    exec(HEAD + source_of(program), scope)
    app = scope["app"]
    assert play(program, TestKit(app, seed=program["seed"])) == program["results"]
    assert "does not declare" not in caplog.text
    derived = reaches(app)
    for number in program["records"]:
        reader = program["acts"][number]["at"]["function"]
        order = [reader, *(int(name[-1]) for name in derived[topic_of(program, reader)])]
        for sender, receiver in ways_from(program["acts"], number):
            assert receiver in order[order.index(sender) + 1 :], (sender, receiver, order)
    if program["kind"] in ("one-way", "false-cycle"):
        assert caplog.messages == []
        assert len(notes_on_cycles(app)) < len(program["topics"][1]["targets"])  # Only the way to a second reader counts as a cycle.
