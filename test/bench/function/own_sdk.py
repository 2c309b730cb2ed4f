"""The function of official_sdk.py on this project's SDK: it counts the records of its id, and writes the count into the value."""

import argparse
import asyncio
import json
from dataclasses import dataclass
from typing import Any

import statefun_kafka as sf
from statefun_kafka._serve.server import Connection, Server

arguments = argparse.ArgumentParser()
arguments.add_argument("--egress-topic", required=True)
arguments.add_argument("--work", type=json.loads, required=True)
options = arguments.parse_args()
topic = options.egress_topic

app = sf.App("bench", egress="bench/out")
calls = 0
invocations = 0


@dataclass
class State:
    count: int = 0


@app.function
async def work(ctx: sf.Context[State], message: sf.Value) -> None:
    global invocations
    invocations += 1
    state = ctx.state
    state.count += 1
    ctx.publish(topic, state.count.to_bytes(8, "big") + message.data[8:])


class Metered(Connection):
    """Counts requests, and tells the counts to whoever asks with GET."""

    def _answer(self, head: Any, body: bytes) -> None:
        global calls
        if head.method == "GET":
            self._busy = True
            self._respond((200, json.dumps({"calls": calls, "invocations": invocations}).encode(), 0))
            return
        calls += 1
        super()._answer(head, body)


async def main() -> None:
    server = Server(app)
    listening = await server.loop.create_server(lambda: Metered(server), "127.0.0.1", 0, backlog=4096)
    print("{}:{}".format(*listening.sockets[0].getsockname()), flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
