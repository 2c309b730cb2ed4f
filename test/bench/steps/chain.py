"""A workflow of steps in a row, each of which needs the result of the one before. As a program, it serves them for the benchmark."""

import argparse
import asyncio
import os
from dataclasses import dataclass

import statefun_kafka as sf
from statefun_kafka._serve.server import listen, run
from statefun_kafka.workflow import Workflow

app = sf.App("steps", backlog_order="arrival")
options = argparse.Namespace()


@dataclass
class Start:
    value: int
    steps: int


@app.step()
async def link(value: int, index: int) -> int:
    return (value * 31 + index) % 1_000_003


@app.workflow(topic=os.environ["BENCH_IN"])
async def chain(wf: Workflow, start: Start) -> None:
    value = start.value
    for index in range(start.steps):
        value = await wf.run(link, value, index)
    wf.publish(options.egress_topic, str(value))


if __name__ == "__main__":
    arguments = argparse.ArgumentParser()
    arguments.add_argument("--egress-topic", required=True)
    arguments.parse_args(namespace=options)
    listening = listen("127.0.0.1", 0)
    print("{}:{}".format(*listening.getsockname()), flush=True)
    asyncio.run(run(app, listening, asyncio.Event(), None))
