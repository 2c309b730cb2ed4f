"""The code of the recorded runs, one workflow for each story. It must not change, because runs of such code exist.

Each release imports this file, so it uses public names only. Stored failures name this module.
"""

from asyncio import CancelledError
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from inspect import signature
from typing import Any

import statefun_kafka as sf
from statefun_kafka.workflow import Cancelled, Failed, Step, Timeout, Workflow

HAS_VERSIONS = "version" in signature(sf.App.workflow).parameters
HOUR = timedelta(hours=1)


@dataclass
class Start:
    text: str = ""


@dataclass
class Note:
    text: str


@dataclass
class Reply:
    text: str


@dataclass
class Order:
    item: str
    price: Decimal = Decimal("1.10")
    weight: float = 2.0
    sizes: dict[int, str] = field(default_factory=dict)


class Declined(Failed):
    def __init__(self, code: int) -> None:
        super().__init__(f"declined with {code}")
        self.code = code


def work(what: str, detail: Any = None) -> str:
    raise AssertionError("the story has the result of each attempt")


def ask(wf: Workflow, what: str) -> Step[Reply]:
    return wf.call("other/shop", what, Order(what, sizes={2: "b", 1: "a"}), Reply)


def post(wf: Workflow, what: str) -> Step[sf.Answer]:
    return wf.request("bank", sf.Request(path=what, json={"cents": 5}))


async def steps(wf: Workflow, start: Start, work: Any) -> Reply:
    wf.show({"at": wf.now(), "number": wf.random().randrange(1000)})
    wf.send("other/mail", "ada", Note(str(wf.uuid())))
    wf.publish("opened", start, key="k", headers={"source": b"story"})
    with wf.timeout(HOUR):
        await ask(wf, "seat")
    await ask(wf, "seat")
    await wf.call("other/shop", "count", 7, int)
    await post(wf, "charge")
    await wf.first(wf.sleep(datetime(2001, 1, 1, tzinfo=UTC)), wf.receive(Note))
    with suppress(Timeout), wf.timeout(HOUR):
        await wf.receive(Note)
    return Reply((await wf.receive(Note)).text)


async def attempts(wf: Workflow, start: Start, work: Any) -> None:
    await wf.run(work, "flaky", [1, 2])
    await wf.gather(wf.run(work, "number", 255), wf.run(work.named("own name"), "fields", detail={"b": 1.5, "a": True, "c": "x" * 201}))
    await wf.run(work, "refused", "x" * 200)


async def branches(wf: Workflow, start: Start, work: Any) -> None:
    async def leaf(name: str) -> None:
        await wf.run(work, name, str(wf.uuid()))
        wf.publish("booked", name, key=name)

    async def pair() -> None:
        await wf.gather(leaf("left"), leaf("right"))
        await post(wf, "pair")

    async def chain() -> None:
        await ask(wf, "first")
        wf.send("other/mail", "ada", Note("between"))
        await wf.run(work, "second")

    await ask(wf, "before")
    await wf.gather(pair(), chain(), post(wf, "beside"))
    await wf.gather(leaf("last"))


async def limits(wf: Workflow, start: Start, work: Any) -> None:
    async def one(name: str) -> None:
        await ask(wf, name)

    await wf.gather(*map(one, ["ant", "bee", "cat"]), limit=2)
    with wf.timeout(HOUR):
        await wf.gather(*(wf.run(work, name) for name in ["dog", "eel", "fox", "gnu"]), limit=2)


async def compensation(wf: Workflow, start: Start, work: Any) -> None:
    async def release(name: str) -> None:
        try:
            await ask(wf, name)
        finally:
            wf.send("other/mail", name, Note("released"))

    try:
        await post(wf, "charge")
        await ask(wf, "seat")
    except Failed as error:
        await post(wf, "charge")  # has the name of the first step, and needs another key
        await wf.gather(release("room"), release("car"))
        raise Declined(402) from error
    finally:
        await ask(wf, "seat")
        await wf.gather(release("lock"))


async def cancels(wf: Workflow, start: Start, work: Any) -> None:
    async def child() -> None:
        await wf.call("other/flow", "child", Start(), Reply, cancel=True)

    try:
        with wf.shield():
            await wf.run(work, "shielded")
        await wf.gather(child(), wf.run(work, "flaky"), wf.sleep(HOUR))
    except Cancelled:
        await wf.run(work, "refund")
        await wf.sleep(HOUR)
        raise
    finally:
        await wf.run(work, "unlock")


async def restart(wf: Workflow, start: Start, work: Any) -> Any:
    if start.text:
        return await ask(wf, start.text)
    with suppress(Cancelled):
        await wf.sleep(HOUR)
    await ask(wf, "between")
    return wf.restart(Start("again"))


async def queue(wf: Workflow, start: Start, work: Any) -> Reply:
    return await ask(wf, start.text)


async def inbox(wf: Workflow, start: Start, work: Any) -> Reply:
    await ask(wf, "gate")
    return Reply(" ".join([(await wf.receive(Note)).text.rstrip("x") for _ in range(4)]))


async def revert(wf: Workflow, start: Start, work: Any) -> None:
    await wf.gather(wf.sleep(HOUR), post(wf, "charge"), wf.run(work, "pack"), ask(wf, "seat"))


async def upgrade(wf: Workflow, start: Start, work: Any) -> None:
    async def one(name: str) -> None:
        await ask(wf, name)
        await post(wf, "charge")

    await wf.gather(one("room"), one("car"))
    try:
        await wf.gather(wf.run(work, "pack", str(wf.uuid())), one("seat"))
    finally:
        await wf.run(work, "unlock")


async def full(wf: Workflow, start: Start, work: Any) -> None:
    async def load() -> None:
        wf.uuid()
        await ask(wf, "large")

    try:
        await wf.gather(load())
        await ask(wf, "next")
    except Failed:
        await ask(wf, "refund")


async def errors(wf: Workflow, start: Start, work: Any) -> None:
    try:
        await wf.gather(ask(wf, "first"), ask(wf, "second"))
    except Failed as error:
        wf.publish("caught", f"{type(error).__name__}: {error}")
    try:
        await wf.sleep(HOUR)
    except CancelledError:
        wf.publish("caught", "CancelledError")
    except Cancelled:
        wf.publish("caught", "Cancelled")
    try:
        await ask(wf, "large")
        await wf.gather(ask(wf, "room"), ask(wf, "car"))
    except Failed:
        await ask(wf, "refund")


async def version(wf: Workflow, start: Start, work: Any) -> None:
    await ask(wf, "seat")
    await wf.run(work, "charge")
    await wf.gather(ask(wf, "room"), post(wf, "mail"))  # whose keys depend on the rules


async def version_new(wf: Workflow, start: Start, work: Any) -> None:
    with suppress(Timeout), wf.timeout(HOUR):
        await (slow := wf.run(work, "slow"))
    await ask(wf, "seat")
    await slow


async def version_fix(wf: Workflow, start: Start, work: Any) -> None:
    wf.publish("log", "begun", key="k")
    await wf.run(work.named("deposit") if HAS_VERSIONS else work, "charge")


async def numbered(wf: Workflow, start: Start, work: Any, fee: str = "high" if HAS_VERSIONS else "low") -> Any:
    await ask(wf, "seat")
    await wf.run(work, "charge", fee)
    return None if start.text == "again" else wf.restart(Start("again"))


async def spent(wf: Workflow, start: Start, work: Any) -> None:
    booked: list[str] = []
    try:
        for each in ("seat", "room", "car"):
            await wf.run(work, each)
            booked.append(each)
    except Failed:
        for each in reversed(booked):
            await wf.run(work.named("release"), "release", each)
        raise


def app_of(story: str) -> sf.App:
    """A new application, of which the cache has no run. The stories steps and steps-format-1 have the same code."""
    app, name = sf.App("story"), story.partition("-")[0]
    app.service("bank", url="https://bank.example")
    step = app.step(work) if hasattr(app, "step") else None  # 0.4.0 has no step functions
    options = {"steps": {"keep_steps": True}, "queue": {"queue": True}}.get(story, {})
    if name.startswith("version") and HAS_VERSIONS:
        options = {"version": 2}
    if name == "numbered" and HAS_VERSIONS:

        async def flow_1(wf: Workflow, start: Start) -> Any:
            return await numbered(wf, start, step, "low")

        options = {"version": 2, "earlier": {1: flow_1}}

    if "drop_untaken" in signature(sf.App.workflow).parameters:  # as the releases of these stories do
        options = {**options, "drop_untaken": True}

    @app.workflow("flow", signals=[Note], **options)
    async def flow(wf: Workflow, start: Start) -> Any:
        return await globals()[name](wf, start, step)

    return app
