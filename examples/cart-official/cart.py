"""A shopping cart that sends a reminder when nothing was added to it for five seconds, on the official SDK."""

import logging
from datetime import timedelta

from aiohttp import web
from statefun import (
    Context,
    Message,
    RequestReplyHandler,
    StatefulFunctions,
    ValueSpec,
    kafka_egress_message,
    make_json_type,
    message_builder,
)

ITEM = make_json_type("example/Item")  # {"name": "tea"}
REMINDER = make_json_type("example/Reminder")  # {}
NAMES = make_json_type("example/Names")  # ["tea", "milk"]

functions = StatefulFunctions()


@functions.bind("example/cart", specs=[ValueSpec("names", NAMES)])
async def cart(context: Context, message: Message) -> None:
    """Each cart is an address, whose id is the key of its records."""
    names: list[str] = context.storage.names or []
    if message.is_type(ITEM):
        context.storage.names = [*names, message.as_type(ITEM)["name"]]  # only an assignment is saved
        # The reminder is a delayed message of the cart to itself. A new item replaces the one that waits.
        context.cancel_delayed_message("reminder")
        reminder = message_builder("example/cart", context.address.id, value={}, value_type=REMINDER)
        context.send_after(timedelta(seconds=5), reminder, "reminder")
    elif message.is_type(REMINDER):
        text = "In your cart: " + ", ".join(names)
        context.send_egress(kafka_egress_message("example/mails", topic="mails", key=context.address.id, value=text))
    else:  # else the record would be lost without a word
        raise TypeError(f"a cart takes no message of type {message.value_typename()}")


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
