"""The benchmark's function that waits, on the official Python SDK under aiohttp, with an async handler.

Like bench/work of the Go program, it counts the records of its id in its state, spends on each input the time that
--work gives, writes the count into the value and sends the value to the egress topic. The first line of its output
is the address that it serves on."""

import argparse
import asyncio
import hashlib
import json
import sys

from aiohttp import web
from statefun import LongType, RequestReplyHandler, StatefulFunctions, ValueSpec, kafka_egress_message

arguments = argparse.ArgumentParser()
arguments.add_argument("--egress-topic", required=True)
arguments.add_argument("--work", type=json.loads, required=True)
arguments.add_argument("--adapter", help="folder of the package statefun_calls, to take many calls in a request")
options = arguments.parse_args()
profile = options.work
block = bytes(1 << 10)

calls = 0
invocations = 0
functions = StatefulFunctions()


def wait(seq):
    """Seconds, by the rules of servicetime.Profile.WaitOf."""
    if 0 < profile["thenFrom"] <= seq:
        return profile["then"] / 1000
    if profile["slowEvery"] > 0 and seq % profile["slowEvery"] == 0:
        return profile["slow"] / 1000
    return profile["wait"] / 1000


@functions.bind(typename="bench/work", specs=[ValueSpec(name="count", type=LongType)])
async def work(context, message):
    global invocations
    invocations += 1
    value = message.raw_value()
    if profile["hash"] > 0:
        digest = hashlib.sha256()
        for _ in range(profile["hash"]):
            digest.update(block)
        digest.digest()
    seconds = wait(int.from_bytes(value[8:16], "big"))
    if seconds > 0:
        await asyncio.sleep(seconds)
    count = (context.storage.count or 0) + 1
    context.storage.count = count
    context.send_egress(
        kafka_egress_message(
            typename="bench/out", topic=options.egress_topic, key=context.address.id, value=count.to_bytes(8, "big") + value[8:]
        )
    )


handler = RequestReplyHandler(functions)


async def serve_plainly(request):
    answer = await handler.handle_async(await request.read())
    return web.Response(body=answer, content_type="application/octet-stream")


def server():
    """Serves functions with the adapter or without."""
    if not options.adapter:
        return serve_plainly
    sys.path.insert(0, options.adapter)
    from statefun_calls.aiohttp import many_calls

    return many_calls(handler)


serve = server()


async def serve_functions(request):
    global calls
    calls += 1
    return await serve(request)


async def serve_meter(_):
    return web.json_response({"calls": calls, "invocations": invocations})


async def main():
    app = web.Application(client_max_size=64 << 20)
    app.router.add_post("/functions", serve_functions)
    app.router.add_get("/meter", serve_meter)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, backlog=4096).start()
    host, port = runner.addresses[0]
    print(f"{host}:{port}", flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
