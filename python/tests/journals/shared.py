"""The stories that the engine in Go answers too, with their code and their scripts. They use only what both languages have.

Run as a program, this records those that have no file yet, with today's package. sf/workflow/stories_test.go has the same code in Go.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import statefun_kafka as sf
from statefun_kafka.workflow import Cancelled, Failed, Timeout, Workflow

from . import story
from .messages import message, report, success
from .record import CANCEL, RETRY, WEB, Recorder, from_parent, note

RELEASE = "0.9.0"
HOUR = timedelta(hours=1)
START = message("story/Start", text="")


@dataclass
class Start:
    text: str


@dataclass
class Note:
    text: str


@dataclass
class Reply:
    text: str


def app_of(name: str) -> sf.App:
    app = sf.App("story")

    @app.step
    def work(what: str) -> str:
        raise AssertionError("the story has the result of each attempt")

    @app.step(cancellable=True)
    async def export(what: str) -> str:
        raise AssertionError("the story has the result of each attempt")

    async def attempts(wf: Workflow, start: Start) -> str:
        await wf.run(work, "flaky")
        left, right = wf.run(work, "left"), wf.run(work, "right")
        await left
        await right
        return await wf.run(work, "refused")

    async def signals(wf: Workflow, start: Start) -> str:
        first = await wf.receive(Note)
        with wf.timeout(HOUR):
            second = await wf.receive(Note)
        with suppress(Timeout), wf.timeout(HOUR):
            await wf.receive(Note)
        return first.text + second.text + (await wf.receive(Note)).text

    async def messages(wf: Workflow, start: Start) -> str:
        wf.show({"at": "seat"})
        wf.send("story/shop", "mail", Note("begun"))
        wf.publish("opened", Note("opened"), key="k")
        await wf.call("story/shop", "seat", Start("seat"), Reply)
        await wf.sleep(HOUR)
        return (await wf.call("story/shop", "room", Start("room"), Reply)).text

    async def saga(wf: Workflow, start: Start) -> str:
        await wf.run(work, "charge")
        ship = wf.run(work, "ship")
        try:
            return await ship
        except (Failed, Cancelled):
            with suppress(Failed):  # Go always awaits the steps under way.
                await ship
            await wf.run(work, "refund")
            raise

    async def stop(wf: Workflow, start: Start) -> str:
        step = wf.run(export, "export")
        try:
            return await step
        except Cancelled:
            step.cancel()
            with suppress(Failed):
                await step
            raise

    async def child(wf: Workflow, start: Start) -> str:
        return (await wf.call(flow, "child", Start("child"), Reply, cancel=True)).text

    async def restart(wf: Workflow, start: Start) -> str:
        await wf.run(work, start.text or "first")
        return start.text  # flow restarts if this is empty

    async def pages(wf: Workflow, start: Start) -> str:
        for what in ("large", "small", "last"):
            result = await wf.run(work, what)
        return result

    code: dict[str, Any] = {each.__name__: each for each in (attempts, signals, messages, saga, stop, child, restart, pages)}

    @app.workflow("flow", signals=[Note], version=2 if name == "restart" else 1, earlier={})
    async def flow(wf: Workflow, start: Start) -> Reply:
        result = await code["saga" if name == "cancels" else name](wf, start)
        return Reply(result) if result else wf.restart(Start("again"))

    return app


def attempts(r: Recorder) -> None:
    r.call("The start.", START)
    first = r.sent("flaky")
    r.call("The first attempt fails.", report(first, error="down"))
    r.succeed("timer")
    busy = report(r.sent("flaky"), error="busy", busy="PT30S")
    r.call("An answer to the first attempt is ignored, and Busy is no failure.", success(first), busy)
    r.succeed("timer")
    r.call("The second failure doubles the pause.", report(r.sent("flaky"), error="down"))
    r.succeed("timer")
    r.succeed("flaky")
    r.succeed("right", "left")
    r.call("An attempt fails for good.", report(r.sent("refused"), error="no", final=True))
    r.call("A retry keeps the key.", RETRY)
    r.fail("refused")
    r.call("A retry with a new key.", message("Retry", new_key=True))
    r.succeed("refused")


def signals(r: Recorder) -> None:
    def client(type: str, purpose: str, **fields: Any) -> story.Line:
        return message(type, WEB, f"statefun.workflow/client={purpose}", **fields)

    r.call("A client's signal is refused without a run.", client("story/Note", "signal", text="lost"))
    r.call("A record's signal waits for the start.", note("ant"))
    r.call("A client starts the run.", client("story/Start", "start", text=""))
    r.call("Another start is refused, and a client waits.", client("story/Start", "start", text="other"), client("Result", "workflow"))
    r.call("A signal comes in time.", client("story/Note", "signal", text="bee"))
    timeout, r.now = success(r.sent("timer")), 10**12
    r.call("A signal that was written after the timeout waits for a probe.", note("late"), client("Status", "workflow"))
    fired = f"statefun.workflow/fired={r.now - 60_000} {r.now + 1000}"
    r.call("The timeout comes first.", timeout._replace(words=(*timeout.words, fired)))
    r.call("Questions after the end.", client("Result", "workflow"), client("Status", "workflow"), client("Cancel", "workflow"))


def messages(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("seat")
    r.succeed("timer")
    r.fail("room")
    r.call("A retry calls again.", RETRY)
    r.succeed("room")


def saga(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("charge")
    r.fail("ship")
    r.succeed("refund")
    r.call("The same start does not run it again.", message("story/Start", WEB, text=""))
    r.call("After a compensation, a retry is refused.", message("Retry", force=True))
    r.call("A restart gives each step a new key.", message("Restart"))
    r.succeed("charge")
    r.succeed("ship")


def cancels(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("charge")
    r.call("An attempt fails.", report(r.sent("ship"), error="down"))
    r.call("Two operators send the first Cancel.", message("Cancel", number=1), message("Cancel", number=1))
    r.fail("refund")
    r.call("A retry of the compensation keeps the Cancel.", message("Retry", force=True))
    r.call("A Cancel with force ends the run while a step is open.", message("Cancel", force=True))


def stop(r: Recorder) -> None:
    r.call("The start.", START)
    attempt = r.sent("export")
    r.call("A Cancel stops the attempt.", CANCEL)
    r.call("The attempt has cleaned up.", report(attempt, error="it was cancelled", final=True, stopped=True))


def child(r: Recorder) -> None:
    r.call("A workflow starts the run.", from_parent("p.0", "statefun.kafka/id=wf-parent"))
    r.fail("child")
    r.call("A retry, which the retried caller joins.", RETRY, from_parent("p.0.1.0", "statefun.kafka/id=wf-parent"))
    r.succeed("child")


def restart(r: Recorder) -> None:
    r.call("A web client starts a run of version 2.", message("story/Start", WEB, text=""))
    r.succeed("first")
    r.succeed("again")


def pages(r: Recorder) -> None:
    r.call("The start.", START)
    r.call("A large result moves the journal to a page.", success(r.sent("large"), "x" * 5000))
    r.succeed("small")
    r.fail("last")
    r.call("A retry.", RETRY)
    r.succeed("last")


SCRIPTS = {each.__name__: each for each in (attempts, signals, messages, saga, cancels, stop, child, restart, pages)}

if __name__ == "__main__":
    for name, script in SCRIPTS.items():
        if not (story.FOLDER / f"shared/{name}.txt").exists():
            script(recorder := Recorder({RELEASE: app_of(name).call}, RELEASE, RELEASE))
            story.write(f"shared/{name}", recorder.calls)
