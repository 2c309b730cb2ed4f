"""The web backend of the shop, which starts and signals runs through the client.

It reads the lines "place ID CENTS [EXTRA]" and "return ID", and ends when all are accepted. Any refusal ends it with an error.
Meanwhile it shows profiles, from processes that it forks again and again, as gunicorn does with --preload and --max-requests.
"""

import argparse
import asyncio
import multiprocessing
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import cycle
from multiprocessing.synchronize import Event
from typing import Any

import statefun_kafka as sf
from statefun_kafka.client import AsyncClient, Client, OutcomeUnknown, Pending, Unavailable
from statefun_kafka.workflow import Workflow

app = sf.App("shop")
profile = sf.Function("shop/profile")
forking = multiprocessing.get_context("fork")

CUSTOMERS = ("ada", "bob", "cy")
shown_by_children = forking.Value("i", 0)


@dataclass
class Profile:
    owner: str = ""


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


def show_profile(client: Client, customer: str, is_child: bool = False) -> None:
    with suppress(Unavailable):
        for _ in range(4):
            if (owner := client.state(profile, customer, Profile).owner) != customer:
                sys.exit(f"answer-crossed: {customer} got the profile of {owner!r}")
        if is_child:
            shown_by_children.value += 1


def show_profiles(client: Client, closing: Event) -> None:
    """Each fork follows a request of the parent, whose connection is then still open."""
    backend = multiprocessing.parent_process().pid
    while os.getppid() == backend:  # A failed day kills the backend.
        show_profile(client, CUSTOMERS[0])
        children = [forking.Process(target=show_profile, args=(client, each, True)) for each in CUSTOMERS]
        for child in children:
            child.start()
        for child in children:
            child.join()
        if any(child.exitcode for child in children):
            sys.exit(1)
        if closing.wait(3):
            return


@contextmanager
def showing_profiles(urls: list[str]) -> Iterator[None]:
    with Client(app, urls, timeout=10) as client:
        for customer in CUSTOMERS:
            client.call(profile, customer, Profile(customer), Profile, timeout=120)
        closing = forking.Event()
        server = forking.Process(target=show_profiles, args=(client, closing))
        server.start()
        try:
            yield
        finally:
            closing.set()
            server.join()
    if server.exitcode:
        sys.exit("a forked process has got a wrong answer or an error: see earlier in this log")
    if not shown_by_children.value:
        sys.exit("no forked process has got an answer, so the forks have proven nothing")


async def deliver(client: AsyncClient, id: str, message: Any, places: asyncio.Semaphore) -> None:
    """An outage can last longer than the client's time-out. The key of the error then makes the next try safe."""
    run, key = client.workflow(order, id), None
    while True:
        try:
            async with places:
                if isinstance(message, Place):
                    await run.start(message, key=key)
                else:
                    await run.signal(message, key=key, before_start=True)
            return
        except (OutcomeUnknown, Pending, Unavailable) as error:
            print(repr(error), flush=True)
            key = error.key
            await asyncio.sleep(0.5)


async def main(urls: list[str]) -> None:
    lines, places = asyncio.StreamReader(), asyncio.Semaphore(64)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with AsyncClient(app, urls, timeout=10) as one, AsyncClient(app, urls[::-1], timeout=10) as other, asyncio.TaskGroup() as tasks:
        clients = cycle([one, other, other])
        async for line in lines:
            action, id, *rest = line.decode().split()
            message = Place(int(rest[0]), *rest[1:]) if action == "place" else Return()
            tasks.create_task(deliver(next(clients), id, message, places))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("urls", nargs="+")
    options = parser.parse_args()
    with showing_profiles(options.urls):
        asyncio.run(main(options.urls))
