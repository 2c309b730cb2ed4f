"""The workflow of test/bench/steps on Restate's Python SDK: python chain.py PORT.

The handler produces its result outside the journal, so that the journal has the same steps as those of the other systems.
"""

import logging
import os
import sys

import restate
import uvloop
from aiokafka import AIOKafkaProducer

chain = restate.VirtualObject("chain")
producer: AIOKafkaProducer


async def link(value: int, index: int) -> int:
    return (value * 31 + index) % 1_000_003


@chain.handler()
async def start(ctx: restate.ObjectContext, wanted: dict[str, int]) -> None:
    value = wanted["value"]
    for index in range(wanted["steps"]):
        value = await ctx.run_typed("link", link, value=value, index=index)
    await producer.send(os.environ["BENCH_OUT"], str(value).encode(), ctx.key().encode())


async def main() -> None:
    global producer
    logging.disable(logging.INFO)  # or each request would be logged
    async with AIOKafkaProducer(bootstrap_servers=os.environ["BENCH_BROKERS"], linger_ms=5) as producer:
        await restate.serve(restate.app([chain]), host="127.0.0.1", port=int(sys.argv[1]))


uvloop.run(main())
