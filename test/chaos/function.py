"""The functions of package load on this project's Python SDK, behind its server, with the moods of function.go and refusal.go."""

import argparse
import asyncio
import json
import logging
import random
import time
import zlib
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any

import advice
import mapops
import statefun_kafka as sf
import trips
from statefun_kafka._app.steps import PREFIX
from statefun_kafka._serve.server import Connection, Server
from statefun_kafka._wire import protobuf
from statefun_kafka.workflow import Misfit

parser = argparse.ArgumentParser()
for flag in ("--addr", "--egress", "--topic", "--service", "--dir", "--settings"):
    parser.add_argument(flag, required=True)
options = parser.parse_args()
settings = json.loads(options.settings)  # the constants of the suite; times are in seconds
folder = Path(options.dir)

app = sf.App("e2e.load", egress=options.egress)
maps_app = mapops.new_app(options.egress, settings["mapResults"])


@sf.typename("e2e.load/command")
@dataclass
class Command:
    id: str
    sender: str = ""
    senderSeq: int = 0
    senderIndex: int = 0
    delayed: bool = False
    slowMs: int = 0
    note: str = ""
    poison: bool = False
    pad: str = ""
    steps: list["Step"] = field(default_factory=list)


@dataclass
class Step:
    op: str
    target: str = ""
    delayMs: int = 0
    token: str = ""
    then: Command | None = None


@dataclass
class Chain:
    link: int = 0


@dataclass
class Memory:
    count: int = 0
    chain: Annotated[Chain, sf.State(type="e2e.load/chain")] = field(default_factory=Chain)
    note: str | None = None


def link(chain: int, input: str) -> int:
    """history.Link: FNV-1a with 64 bits."""
    value = 0xCBF29CE484222325
    for byte in chain.to_bytes(8, "little") + input.encode():
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value


def remember(state: Memory, command: Command) -> dict[str, Any]:
    """Brings the states up to date, and returns most of the entry about the command."""
    state.count += 1
    state.chain.link = link(state.chain.link, command.id)
    if command.note:
        state.note = command.id if command.note == "set" else None
    sender = {name: getattr(command, name) for name in ("sender", "senderSeq", "senderIndex", "delayed")}
    return {"seq": state.count, "input": command.id, "chain": state.chain.link, "note": state.note or "", **sender}


def do(ctx: sf.Context[Memory], address: str, index: int, step: Step) -> None:
    if step.then is None:
        ctx.cancel(step.token)
        return
    name, _, id = step.target.partition("/")
    delayed = step.op == "after"
    command = replace(step.then, sender=address, senderSeq=ctx.state.count, senderIndex=index, delayed=delayed)
    ctx.send(f"e2e.load/{name}", id, command, after=timedelta(milliseconds=step.delayMs) if delayed else None, token=step.token or None)


async def invoke(ctx: sf.Context[Memory], message: Command | sf.Answer) -> None:
    at = time.time_ns() // 1_000_000
    if random.random() < settings["failureRate"]:
        raise RuntimeError("this invocation fails, its repetition may not")
    address = f"{ctx.function.partition('/')[2]}/{ctx.id}"
    if isinstance(message, sf.Answer):
        reply = {"to": address, "tag": message.tag, "status": message.status, "text": message.text, "error": message.error}
        ctx.publish(options.topic, {"reply": reply}, key=address)
        return
    if message.poison and not (folder / f"repaired-{message.id}").exists():
        raise RuntimeError("this command cannot be processed until somebody repairs the function")
    if message.slowMs:
        await asyncio.sleep(message.slowMs / 1000)
    entry = {"address": address, "at": at, **remember(ctx.state, message)}
    for index, step in enumerate(message.steps):
        do(ctx, address, index, step)
    ctx.publish(options.topic, entry, key=address)
    if options.service and ctx.state.count % 3 == 0:  # load.Asks
        ctx.request(options.service, sf.Request(path="entries", json=entry, tag={"address": address, "seq": ctx.state.count}))
    if ctx.caller and ctx.caller.function.startswith("statefun.http/"):
        ctx.reply(sf.Value("e2e.load/entry", json.dumps(entry).encode()))


for name in "abc":
    app.function(name)(invoke)
if settings["tripVersion"]:
    trips.add(app, settings["tripVersion"], folder / settings["attemptsFile"])


async def attempt(body: bytes) -> bytes:
    """Runs a step as one of many replicas would: a repeated request seldom joins its first attempt, and so gets another result."""
    result = app.call(body.replace(b'"tag":"', b'"tag":"replica %d ' % random.randrange(4), 1))
    report = result if isinstance(result, bytes) else await result
    if random.randrange(advice.FAILS_ONE_IN) == 0:
        raise RuntimeError("the step was carried out, and its result is lost")
    return report


class Moody:
    """Answers calls as the mood in the run's file says."""

    def __init__(self) -> None:
        self.calls = 0

    async def call(self, body: bytes) -> bytes:
        if body.startswith(PREFIX):
            return await attempt(body)
        self.calls += 1
        try:
            return await self.answer(self.mood(), body)
        except Misfit:
            print(settings["misfit"], flush=True)
            raise
        finally:
            self.calls -= 1

    def mood(self) -> str:
        file = folder / settings["moodFile"]
        return file.read_text() if file.exists() else "well"

    async def answer(self, mood: str, body: bytes) -> bytes:
        function, id, _, messages = protobuf.read_call(body)
        if (mood in ("busy", "later") and self.calls > settings["atOnce"]) or (mood == "picks" and zlib.crc32(id.encode()) % 2):
            raise sf.Busy(after=timedelta(seconds=1) if mood == "later" else None)
        pauses = {
            "slow": random.uniform(0, settings["slowest"]),
            "hang": 2 * settings["callBudget"],  # the worker has given up by then
            "waits": len(messages) * settings["inputTime"],
            "busy": settings["inputTime"],
            "later": settings["inputTime"],
        }
        if mood in pauses:
            await asyncio.sleep(pauses[mood])
        result = (maps_app if mapops.NAMESPACE.encode() in function else app).call(body)
        answer = result if isinstance(result, bytes) else await result
        if mood == "twice" and random.randrange(settings["lostOf"]) == 0:
            if random.randrange(2):
                raise RuntimeError("the call was carried out, and its answer is lost")
            await asyncio.sleep(random.uniform(1, 2) * settings["callBudget"])
        if mood == "large":
            answer += protobuf.field(b"\xc2\x3e", bytes(len(messages) * settings["answerPerInput"]))  # field 1000, which no answer has
        return answer


class Telling(Connection):
    """Prints a line at the first request of the process that has many calls."""

    told = False

    def _answer(self, head: Any, body: bytes) -> None:
        if head.many and not Telling.told:
            Telling.told = True
            print(settings["tookShared"], flush=True)
        super()._answer(head, body)


async def main() -> None:
    logging.getLogger("statefun_kafka").disabled = True  # it logs every failure that is asked of it
    host, _, port = options.addr.rpartition(":")
    server = Server(Moody())
    await server.loop.create_server(lambda: Telling(server), host, int(port), backlog=1024)
    print("serving on", options.addr, flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
