"""The functions of upgrade_python_test.go. They must run on the package of each release that has workflows."""

import os
import time
from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

PREFIX = os.environ["TOPIC_PREFIX"]

app = sf.App("office")


@dataclass
class Apply:
    pass


@dataclass
class Approve:
    by: str


@app.workflow(topic=PREFIX + "applications")
async def application(wf: Workflow, apply: Apply) -> None:
    number = wf.uuid()
    by = await wf.call(approval, f"of-{wf.id}", str(number), str)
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
