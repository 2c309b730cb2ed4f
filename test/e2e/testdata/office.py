"""The functions of upgrade_python_test.go. They must run on the package of the previous release too."""

import os
import time
import uuid
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

PREFIX = os.environ["TOPIC_PREFIX"]
STEPS = os.environ["STEPS_FOLDER"]

app = sf.App("office", backlog_order="arrival")


@dataclass
class Apply:
    pass


@dataclass
class Approve:
    by: str


@app.step
def draw() -> str:
    """A second execution would give another number."""
    return str(uuid.uuid4())


@app.step
def register(run: str) -> None:
    """Notes the key of each attempt, and succeeds only after the test has changed the version."""
    allowed = Path(STEPS, f"{run}.allowed").exists()
    with Path(STEPS, f"{run}.keys").open("a") as keys:
        keys.write(f"{sf.step_key()}\n")
    if not allowed:
        raise sf.Busy(after=timedelta(milliseconds=300))


@app.workflow(topic=PREFIX + "applications")
async def application(wf: Workflow, apply: Apply) -> None:
    number = str(wf.uuid())
    number += await wf.run(draw)
    by, _ = await wf.gather(wf.call(approval, f"of-{wf.id}", number, str), wf.run(register, wf.id))
    await wf.sleep(wf.now() + timedelta(milliseconds=100))
    wf.publish(PREFIX + "decisions", f"{number} approved by {by}")


@app.workflow(signal_topics={PREFIX + "approvals": Approve})
async def approval(wf: Workflow, number: str) -> str:
    wf.publish(PREFIX + "questions", number)
    with wf.timeout(wf.now() + timedelta(days=1)):
        return (await wf.receive(Approve)).by


@app.function
async def clock(ctx: sf.Context, tick: sf.Tick) -> None:
    """The date is behind the next tick, so a timer waits at every moment."""
    planned = int(tick.time.timestamp())
    ctx.publish(PREFIX + "ticks", str(planned))
    ctx.send(alarm, ctx.id, planned, at=tick.time + timedelta(seconds=2.5))


@app.function
async def alarm(ctx: sf.Context, planned: int) -> None:
    right = planned + 2.5 == ctx.now().timestamp() <= time.time()
    ctx.publish(PREFIX + "alarms", str(planned) if right else f"the alarm of {planned} has come at {time.time()} for {ctx.now()}")
