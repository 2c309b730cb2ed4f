"""Accounts to which web clients send payments. Each answer has the new balance."""

import logging

from aiohttp import web
from statefun import Context, IntType, Message, RequestReplyHandler, StatefulFunctions, ValueSpec, make_json_type, message_builder

PAYMENT = make_json_type("example/Payment")  # {"cents": 500}
BALANCE = make_json_type("example/Balance")  # {"balance": 500}

functions = StatefulFunctions()


@functions.bind("example/account", specs=[ValueSpec("balance", IntType)])
async def account(context: Context, message: Message) -> None:
    """One address for each account. The caller is the request of the web client, which the reply answers."""
    balance = (context.storage.balance or 0) + message.as_type(PAYMENT)["cents"]
    context.storage.balance = balance
    caller = context.caller
    context.send(message_builder(caller.typename, caller.id, value={"balance": balance}, value_type=BALANCE))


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
