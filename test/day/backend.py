"""The web backend of the shop, which starts and signals runs through the client.

It reads the lines "place ID CENTS [EXTRA]" and "return ID", and ends when all are accepted. Any refusal ends it with an error.
"""

import argparse
import asyncio
import sys
from dataclasses import dataclass
from itertools import cycle
from typing import Any

import statefun_kafka as sf
from statefun_kafka.client import AsyncClient, OutcomeUnknown, Pending, Unavailable
from statefun_kafka.workflow import Workflow

app = sf.App("shop")


@dataclass
class Place:
    cents: int
    extra: str = ""


@dataclass
class Return:
    pass


@app.workflow(signals=[Return])
async def order(wf: Workflow, place: Place) -> None:
    """Only declares the messages. The backend outlives all releases of shop.py, which may also run on another SDK."""


async def deliver(client: AsyncClient, id: str, message: Any, places: asyncio.Semaphore, only_commit: bool) -> None:
    """An outage can last longer than the client's time-out. The key of the error then makes the next try safe."""
    run, key = client.workflow(order, id), None
    while True:
        try:
            async with places:
                if only_commit:
                    await client.send(order, id, message, key=key)
                elif isinstance(message, Place):
                    await run.start(message, key=key)
                else:
                    await run.signal(message, key=key, before_start=True)
            return
        except (OutcomeUnknown, Pending, Unavailable) as error:
            print(repr(error), flush=True)
            key = error.key
            await asyncio.sleep(0.5)


async def main(urls: list[str], only_commit: bool) -> None:
    lines, places = asyncio.StreamReader(), asyncio.Semaphore(64)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with AsyncClient(app, urls, timeout=10) as one, AsyncClient(app, urls[::-1], timeout=10) as other, asyncio.TaskGroup() as tasks:
        clients = cycle([one, other, other])
        async for line in lines:
            action, id, *rest = line.decode().split()
            message = Place(int(rest[0]), *rest[1:]) if action == "place" else Return()
            tasks.create_task(deliver(next(clients), id, message, places, only_commit))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("urls", nargs="+")
    parser.add_argument("--only-commit", action="store_true", help="for versions up to 0.5.0, which do not say that a start is accepted")
    asyncio.run(main(**vars(parser.parse_args())))
