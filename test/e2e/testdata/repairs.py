"""A workflow that fails until its bank is repaired. Each attempt of a step leaves a line with its key in the file of its run."""

import os
import time
from dataclasses import dataclass
from pathlib import Path

import statefun_kafka as sf
from statefun_kafka.workflow import Failed, Workflow

PREFIX, FOLDER = os.environ["TOPIC_PREFIX"], Path(os.environ["STEPS_FOLDER"])

app = sf.App("repairs", backlog_order="arrival")


@dataclass
class Ticket:
    text: str
    undo: bool = False


@app.step(attempts=1)
def work(id: str, name: str) -> str:
    with (FOLDER / id).open("a") as file:
        file.write(f"run {name}={sf.step_key()}\n")
    time.sleep(0.02)
    if name == "charge" and not (FOLDER / "repaired").exists():
        raise RuntimeError("the bank said no")
    return name * (40_000 if id == "undone" else 2000)  # a history needs more bytes than a journal to have pages


@app.workflow(topic=PREFIX + "tickets")
async def repair(wf: Workflow, ticket: Ticket) -> None:
    for name in ("read", "reserve"):
        await wf.run(work.named(name), wf.id, name)
    wf.publish(PREFIX + "notes", "reserved")
    packed, charged = (wf.run(work.named(name), wf.id, name) for name in ("pack", "charge"))
    try:
        await packed
        await charged
    except Failed:
        if ticket.undo:
            await wf.run(work.named("release"), wf.id, "release")
        wf.publish(PREFIX + "notes", "sorry")
        raise
