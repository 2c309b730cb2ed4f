"""Charges each payment once, at a bank that fails, is busy, or takes its time."""

import logging
from datetime import timedelta
from typing import AsyncIterator

from aiohttp import ClientSession, ClientTimeout, TCPConnector, web
from statefun import (
    Context,
    Message,
    RequestReplyHandler,
    StatefulFunctions,
    StringType,
    ValueSpec,
    kafka_egress_message,
    make_json_type,
    message_builder,
)

PAYMENT = make_json_type("example/Payment")  # {"id": "p-1", "cents": 500}

functions = StatefulFunctions()
bank: ClientSession  # opened by connect


class Busy(Exception):
    """The bank takes no more requests for as many seconds as the text says."""


@functions.bind("example/customer")
async def customer(context: Context, message: Message) -> None:
    """One address for each customer. It sends each payment to an address of its own."""
    payment = {**message.as_type(PAYMENT), "customer": context.address.id}
    context.send(message_builder("example/charge", payment["id"], value=payment, value_type=PAYMENT))


@functions.bind("example/charge", specs=[ValueSpec("result", StringType, expire_after_write=timedelta(days=7))])
async def charge(context: Context, message: Message) -> None:
    """One address for each payment. Its id is the key by which the bank recognizes a repeated request."""
    if context.storage.result:
        return  # the payment was in the topic twice
    payment = message.as_type(PAYMENT)
    key = {"Idempotency-Key": context.address.id}
    async with bank.post("/charges", json={"cents": payment["cents"]}, headers=key) as answer:
        status, wait = answer.status, answer.headers.get("Retry-After", "1")
    if status in (429, 503):
        raise Busy(wait)
    if status == 202:  # not decided yet: ask again in two seconds, and do not block until then
        again = message_builder("example/charge", context.address.id, value=payment, value_type=PAYMENT)
        context.send_after(timedelta(seconds=2), again)
        return
    if status not in (201, 402):
        raise RuntimeError(f"the bank answers with status {status}")  # the worker calls again
    context.storage.result = "paid" if status == 201 else "declined"
    receipt = f"{context.address.id} {context.storage.result}"
    context.send_egress(kafka_egress_message("example/receipts", topic="receipts", key=payment["customer"], value=receipt))


async def call(request: web.Request) -> web.Response:
    try:
        answer = await RequestReplyHandler(functions).handle_async(await request.read())
    except Busy as busy:
        return web.Response(status=429, headers={"Retry-After": str(busy)})
    except Exception as error:  # the worker logs the text, which aiohttp would leave out
        logging.exception("a call failed")
        return web.Response(status=500, text=f"{type(error).__name__}: {error}")
    return web.Response(body=answer, content_type="application/octet-stream")


async def connect(_: web.Application) -> AsyncIterator[None]:
    """One client for the whole process: at most 20 requests at once, each for at most ten seconds."""
    global bank
    limits = {"connector": TCPConnector(limit=20), "timeout": ClientTimeout(total=10)}
    async with ClientSession("http://127.0.0.1:8001", **limits) as bank:
        yield


if __name__ == "__main__":
    app = web.Application()
    app.router.add_post("/statefun", call)
    app.cleanup_ctx.append(connect)
    web.run_app(app, host="127.0.0.1", port=8000)
