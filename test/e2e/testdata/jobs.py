"""Steps that take long, crash their process or hang. Each notes its events in a file with the name of its run."""

import asyncio
import os
import signal
import threading
import time
from datetime import timedelta
from pathlib import Path

import statefun_kafka as sf
from statefun_kafka._app import capacity
from statefun_kafka.workflow import Failed, Workflow

PREFIX = os.environ["TOPIC_PREFIX"]
app = sf.App("jobs", backlog_order="arrival")
capacity.GRACE = 0.1


def note(run: str, event: str) -> bool:
    """Returns whether it is the first event of the run."""
    with Path(os.environ["STEPS_FOLDER"], run).open("a") as file:
        first = file.tell() == 0
        print(event, file=file)
    return first


@app.step(attempts=1, concurrent=1)
def long(run: str) -> None:
    note(run, "begin")
    while not Path(os.environ["STEPS_FOLDER"], "allowed").exists():
        time.sleep(0.05)


@app.step(attempts=1, losses=2)
async def crash(run: str) -> None:
    if note(run, "begin") or run != "once":
        os.kill(os.getpid(), signal.SIGKILL)


@app.step(attempts=1, cancellable=True)
async def train(run: str) -> None:
    try:
        if note(run, "begin"):
            await asyncio.Event().wait()
    finally:
        note(run, "end")


@app.step(attempts=20, concurrent=1, timeout=timedelta(seconds=1))
def hang(run: str) -> None:
    if note(run, "begin"):
        threading.Event().wait()


@app.workflow(topic=PREFIX + "jobs")
async def job(wf: Workflow, step: str) -> None:
    try:
        await wf.run({"long": long, "crash": crash, "train": train, "hang": hang}[step], wf.id)
        wf.publish(PREFIX + "results", "done")
    except Failed:
        wf.publish(PREFIX + "results", "failed")
