"""Charges each payment once, at a bank that fails, is busy, or takes its time."""

import logging
from datetime import timedelta

from aiohttp import web
from statefun import (
    Context,
    Message,
    RequestReplyHandler,
    StatefulFunctions,
    egress_message_builder,
    kafka_egress_message,
    make_json_type,
    message_builder,
)

PAYMENT = make_json_type("example/Payment")  # {"id": "p-1", "cents": 500}
REQUEST = make_json_type("statefun.http/Request")
ANSWER = make_json_type("statefun.http/Answer")
RESULTS = {201: "paid", 402: "declined"}  # by the status of the bank's answer

functions = StatefulFunctions()


@functions.bind("example/customer")
async def customer(context: Context, message: Message) -> None:
    """One address for each customer. The bank gets the customer's payments one after the other."""
    if message.is_type(PAYMENT):
        payment = message.as_type(PAYMENT)
        # The worker makes the request after the commit. The bank recognizes a repeated one by its key, and the tag comes back.
        request = {"path": "charges", "json": {"cents": payment["cents"]}, "key": payment["id"], "tag": payment}
        context.send_egress(egress_message_builder("example/bank", request, REQUEST))
    elif message.is_type(ANSWER):
        answer = message.as_type(ANSWER)
        payment, status = answer["tag"], answer.get("status")
        if status == 202:  # not decided yet: ask again in two seconds
            again = message_builder("example/customer", context.address.id, value=payment, value_type=PAYMENT)
            context.send_after(timedelta(seconds=2), again)
            return
        result = RESULTS.get(status, "unclear")  # the bank may have charged: somebody has to ask it
        receipt = f"{payment['id']} {result}"
        context.send_egress(kafka_egress_message("example/receipts", topic="receipts", key=context.address.id, value=receipt))


async def call(request: web.Request) -> web.Response:
    try:
        answer = await RequestReplyHandler(functions).handle_async(await request.read())
    except Exception as error:  # the worker logs the text, which aiohttp would leave out
        logging.exception("a call failed")
        return web.Response(status=500, text=f"{type(error).__name__}: {error}")
    return web.Response(body=answer, content_type="application/octet-stream")


if __name__ == "__main__":
    app = web.Application()
    app.router.add_post("/statefun", call)
    web.run_app(app, host="127.0.0.1", port=8000)
