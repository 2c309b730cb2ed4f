"""Functions in a server that you have already: one for ASGI, such as uvicorn, also below Starlette or FastAPI."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from ._serve.calls import Handler, ManyCalls, begin
from ._serve.server import MAX_REQUEST
from ._serve.tokens import CHALLENGE, REFUSAL, TokenFile, Tokens
from ._wire.frames import CONTENT_TYPE, MAX_BYTES, Outcome, read_calls

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]


def asgi(handler: Handler, *, token_file: TokenFile | None = None) -> Callable[[Scope, Receive, Send], Awaitable[None]]:
    """An ASGI application with the functions of an App: ``application = asgi(app)``.

    In FastAPI or Starlette: ``api.add_route("/statefun", asgi(app))``. Their ``mount`` serves only the path with a slash at its end.
    With a token file, a call needs one of its tokens, which stand one on each line.
    """
    return _Application(handler, None if token_file is None else Tokens(token_file))


class _Application:
    """An object, because a route of Starlette would call a function with a request and not by ASGI."""

    def __init__(self, handler: Handler, tokens: Tokens | None) -> None:
        self._handler = handler
        self._tokens = tokens

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await _live(receive, send)
            return
        if scope["type"] != "http":
            raise ValueError(f"functions are called over HTTP, not by {scope['type']}")
        if self._tokens is not None and not self._tokens.allow(_header(scope, b"authorization")):
            await _respond(send, (401, REFUSAL.encode(), 0))
            return
        many = _header(scope, b"content-type").partition(";")[0].strip().lower() == CONTENT_TYPE
        body = bytearray()
        more = True
        while more:
            part = await receive()
            if part["type"] == "http.disconnect":
                return
            body += part.get("body", b"")
            more = part.get("more_body", False)
            if len(body) > (limit := MAX_BYTES if many else MAX_REQUEST):
                await _respond(send, (413, b"the request has more than the %d bytes that are allowed" % limit, 0))
                return
        if scope["method"] != "POST":
            await _respond(send, (405, b"the worker calls functions with POST", 0))
        elif many:
            await _many(self._handler, bytes(body), send)
        else:
            done: asyncio.Queue[Outcome] = asyncio.Queue()  # A future would refuse the outcome after the server has cancelled the request.
            await _respond(send, begin(self._handler, bytes(body), done.put_nowait) or await done.get())


def _header(scope: Scope, name: bytes) -> str:
    value: bytes = dict(scope["headers"]).get(name, b"")
    return value.decode("latin-1")


async def _live(receive: Receive, send: Send) -> None:
    """Tells the server that there is nothing to prepare."""
    while True:
        event = (await receive())["type"]
        await send({"type": event + ".complete"})
        if event == "lifespan.shutdown":
            return


async def _respond(send: Send, outcome: Outcome) -> None:
    status, content, seconds = outcome
    kind = b"application/octet-stream" if status == 200 else b"text/plain; charset=utf-8"
    headers = [(b"content-type", kind), (b"content-length", b"%d" % len(content)), (b"statefun-calls", b"1")]
    if status == 401:
        headers.append((b"www-authenticate", CHALLENGE.encode()))
    if status == 421:  # A new connection may reach a replica that has the step.
        headers.append((b"connection", b"close"))
    if seconds:
        headers.append((b"retry-after", b"%d" % seconds))
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": content})


async def _many(handler: Handler, body: bytes, send: Send) -> None:
    try:
        calls = read_calls(body)
    except ValueError as error:
        await _respond(send, (400, str(error).encode(), 0))
        return
    parts: asyncio.Queue[tuple[bytes, bool]] = asyncio.Queue()
    headers = [(b"content-type", CONTENT_TYPE.encode()), (b"statefun-calls", b"1"), (b"x-accel-buffering", b"no")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    ManyCalls(handler, calls, lambda part, last: parts.put_nowait((part, last)))
    last = False
    while not last:
        part, last = await parts.get()
        await send({"type": "http.response.body", "body": part, "more_body": not last})
