"""The scripted function of the SDK suite on this project's Python SDK.

The little language is told in the suite's package comment.
"""

import asyncio
import json
import os
import struct
import sys
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated

import statefun_kafka as sf

PORT, NAMESPACE, TOPIC, DEPLOYMENT, MARKS, _ = sys.argv[1:7]

app = sf.App(NAMESPACE, egress="sdks.io/out")
in_flight = 0
peak = 0


@dataclass
class State:
    text: str | None = None
    number: Annotated[int | None, sf.State(type="io.statefun.types/int")] = None
    ratio: Annotated[float | None, sf.State(type="io.statefun.types/float")] = None
    large: int | None = None
    called: Annotated[str | None, sf.State(expire_after_call=timedelta(seconds=4))] = None


@dataclass
class First(State):
    custom: Annotated[object, sf.State(type="sdks.types/custom")] = None
    written: Annotated[str | None, sf.State(expire_after_write=timedelta(seconds=4))] = None
    flag: bool | None = None


@dataclass
class Second(State):
    """The states of the deployment that adds, drops and changes some."""

    custom: Annotated[object, sf.State(type="sdks.types/changed")] = None
    written: Annotated[str | None, sf.State(expire_after_write=timedelta(minutes=1))] = None
    fresh: str | None = None
    __removed_keys__ = ("flag",)


States = First if DEPLOYMENT == "1" else Second
PARSE = {"number": int, "flag": lambda text: text == "true", "ratio": float, "large": int}


def get(state, name):
    value = getattr(state, name)
    if value is None:
        return "-"
    return str(value).lower() if name == "flag" else str(value)


def fail(token, times):
    """Throws the first times that any process sees the token."""
    for i in range(times):
        try:
            os.close(os.open(f"{MARKS}/{token}.{i}", os.O_CREAT | os.O_EXCL))
        except FileExistsError:
            continue
        raise RuntimeError(f"the script fails, {i + 1} of {times}")


def target(ctx, name, id):
    return name if "/" in name else f"{NAMESPACE}/{name}", ctx.id if id == "self" else id


def script(text):
    return text.replace("+", " ").replace(",", ";")


def address(value):
    return f"{value.function.rpartition('/')[2]}/{value.id}"


def shown(value):
    return "null" if value is None else json.dumps(value.decode())


def headers(ctx, command, words):
    """Runs the commands of headers, which only this project's SDKs have."""
    info = ctx.message
    if command == "headers":
        ctx.publish(TOPIC, "headers " + ",".join(f"{name}={shown(value)}" for name, value in info.headers))
        found = words[0] in dict(info.headers)
        ctx.publish(TOPIC, f"last {words[0]}={shown(info.header(words[0]))} {str(found).lower()}")
    elif command == "origin":
        moment = "none" if info.topic is None else int(info.timestamp.timestamp() * 1000)
        place = (info.topic or "", -1 if info.partition is None else info.partition, -1 if info.offset is None else info.offset)
        ctx.publish(TOPIC, "origin {}/{}/{} at ".format(*place) + str(moment))
    elif command == "copy":
        ctx.publish(TOPIC, words[0], headers=info.headers, timestamp=info.timestamp)
    elif command == "relay":
        if ctx.caller is None:
            ctx.forward(*target(ctx, *words))
    elif command == "pass":
        after = timedelta(milliseconds=int(words[0])) or None
        ctx.send(*target(ctx, *words[1:3]), script(words[3]), after=after, headers=info.headers)
    else:
        contract(ctx, command, words)


def contract(ctx, command, words):
    """Runs the commands of docs/internals/sdk.md, which only this project's SDKs have."""
    if command == "id":
        ctx.publish(TOPIC, f"id={ctx.message.id}")
    elif command == "time":
        ctx.publish(TOPIC, f"time={round(ctx.now().timestamp() * 1000)}")
    elif command == "at":
        ctx.send(*target(ctx, *words[1:3]), script(words[3]), at=ctx.now() + timedelta(milliseconds=int(words[0])))
    elif command == "invalid":
        raise sf.InvalidMessage("the script refuses")
    elif command == "busy":
        raise sf.Busy(after=timedelta(seconds=2))
    elif command == "request":
        ctx.request("sdks.io/service", sf.Request(path=words[0], json={"n": 1}, key=ctx.message.id, tag="t", answer=False))
    elif command == "forget":
        ctx.forget()
    elif command == "tombstone":
        ctx.publish(TOPIC, sf.TOMBSTONE)
    elif command == "reply":
        if ctx.caller:
            ctx.reply(script(words[0]))
    else:
        raise RuntimeError(f"unknown command {command!r}")


def run(ctx, command, words):
    """Runs one command; what it gives back is to be slept, in seconds."""
    if command == "set":
        setattr(ctx.state, words[0], PARSE.get(words[0], str)(words[1] if len(words) > 1 else ""))
    elif command == "del":
        setattr(ctx.state, words[0], None)
    elif command == "get":
        ctx.publish(TOPIC, f"{words[0]}={get(ctx.state, words[0])}")
    elif command == "count":
        ctx.state.number = (ctx.state.number or 0) + 1
        ctx.publish(TOPIC, f"count={ctx.state.number}")
    elif command == "send":
        ctx.send(*target(ctx, *words[:2]), script(words[2]))
    elif command == "after":
        token = None if words[1] == "-" else words[1]
        ctx.send(*target(ctx, *words[2:4]), script(words[4]), after=timedelta(milliseconds=int(words[0])), token=token)
    elif command == "cancel":
        ctx.cancel(words[0])
    elif command == "ping":
        ctx.publish(TOPIC, f"ping {words[0]}")
        if int(words[0]) > 0:
            ctx.reply(f"ping {int(words[0]) - 1}")
    elif command == "ring":
        ctx.publish(TOPIC, "ring")
        name, _, rest = words[0].partition(":")
        if name:
            ctx.send(f"{name}/script", ctx.id, "ring " + rest)
    elif command == "egress":
        ctx.publish(TOPIC, words[0])
    elif command == "typed":
        ctx.publish(TOPIC, b"\x0d" + struct.pack("<i", int(words[0])))
    elif command == "lost":
        ctx.publish(TOPIC, "lost", egress="sdks.io/nowhere")
    elif command == "self":
        ctx.publish(TOPIC, f"self={address(sf.Address(ctx.function, ctx.id))}")
    elif command == "caller":
        ctx.publish(TOPIC, "caller=" + (address(ctx.caller) if ctx.caller else "none"))
    elif command == "sleep":
        return int(words[0]) / 1000
    elif command == "fail":
        fail(words[0], int(words[1]))
    elif command == "throw":
        raise RuntimeError("the script throws")
    else:
        headers(ctx, command, words)
    return 0


async def meet(calls: int) -> None:
    while peak < calls:  # noqa: ASYNC110
        await asyncio.sleep(0.01)


async def awaiting(ctx: sf.Context[States], message: str) -> None:
    global in_flight, peak
    in_flight += 1
    peak = max(peak, in_flight)
    try:
        for command in message.split(";"):
            name, *words = command.split(" ")
            if name == "meet":
                await meet(int(words[0]))
            elif pause := run(ctx, name, words):
                await asyncio.sleep(pause)
    finally:
        in_flight -= 1


for kind in ("script", "other"):
    app.function(kind)(awaiting)


@sf.typename("sdks.types/Row")
@dataclass
class Row:
    order_id: int
    note: str = ""


@app.function("json")
def show_row(ctx: sf.Context, row: Row) -> None:
    ctx.publish(TOPIC, f"{row.order_id} {row.note}")


@sf.typename("sdks.types/Note")
@dataclass
class Note:
    written_at: datetime | None
    text: str


@dataclass
class Notes:
    text: str = ""

    def add(self, note: Note) -> None:
        self.text += note.text


@app.window(size=timedelta(minutes=1), every=timedelta(seconds=25), early=timedelta(seconds=10), time=lambda note: note.written_at)
def windows(ctx: sf.Context, window: sf.Window[Notes]) -> None:
    if window.value.text == "forget":
        ctx.forget()
    ctx.publish(TOPIC, window)


def play_kit():
    """Plays the steps that come in on a test kit, and answers each with all that its addresses have shown."""
    from statefun_kafka.testing import TestKit

    kit, shown = TestKit(app), {}
    for line in sys.stdin:
        step = json.loads(line)
        if step["Begin"]:
            kit, shown = TestKit(app), {}
        kit.send_all(f"{NAMESPACE}/script", step["ID"], *step["Send"])
        end = kit.now + timedelta(minutes=1)
        while True:
            for record in kit.published(TOPIC):
                shown.setdefault(record.key, []).append(record.value)
            if all(len(shown.get(id, [])) >= wanted for id, wanted in step["Want"].items()) or kit.now > end:
                break
            kit.advance(timedelta(milliseconds=10))
        print(json.dumps(shown), flush=True)


if PORT == "kit":
    play_kit()
else:
    sf.serve(app, port=int(PORT))
