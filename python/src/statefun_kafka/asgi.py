"""Functions in a server that you have already: one for ASGI, such as uvicorn, also below Starlette or FastAPI."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from functools import cached_property
from typing import Any

from ._app.log import log
from ._serve.calls import Handler, ManyCalls, begin, common_headers
from ._serve.server import MAX_REQUEST
from ._serve.tokens import CHALLENGE, REFUSAL, TokenFile, Tokens
from ._wire.frames import CONTENT_TYPE, MAX_BYTES, Outcome, read_calls

Headers = list[tuple[bytes, bytes]]
Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]


def asgi(handler: Handler, *, token_file: TokenFile | None = None, open: bool = False) -> Callable[[Scope, Receive, Send], Awaitable[None]]:
    """An ASGI application with the functions of an App: ``application = asgi(app, token_file="tokens")``.

    A call needs one of the tokens in the file, which stand one on each line. Without a token file, whoever reaches the application can
    run functions and steps, so it warns unless open says that this is meant.

    In FastAPI or Starlette, give it to ``api.add_route("/statefun", …)``. Their ``mount`` serves only the path with a slash at its end.
    """
    if token_file is not None and open:
        raise ValueError("open=True lets everybody call, and token_file only those with a token: give one of them")
    if token_file is None and not open:
        log.warning(
            "whoever reaches the route of sf.asgi can run functions and steps, and the dependencies of FastAPI do not apply to it: "
            "give it token_file=FILE, or open=True if only workers can reach it"
        )
    return _Application(handler, None if token_file is None else Tokens(token_file))


class _Application:
    """An object, because a route of Starlette would call a function with a request and not by ASGI."""

    def __init__(self, handler: Handler, tokens: Tokens | None) -> None:
        self._handler = handler
        self._tokens = tokens

    @cached_property
    def _headers(self) -> Headers:
        """They wait for the first request, because functions may be declared after the route."""
        return [(name.lower(), value) for name, value in common_headers(self._handler)]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await _live(receive, send)
            return
        if scope["type"] != "http":
            raise ValueError(f"functions are called over HTTP, not by {scope['type']}")
        if self._tokens is not None and not self._tokens.allow(_header(scope, b"authorization")):
            await _respond(send, self._headers, (401, REFUSAL.encode(), 0))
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
                await _respond(send, self._headers, (413, b"the request has more than the %d bytes that are allowed" % limit, 0))
                return
        if scope["method"] != "POST":
            await _respond(send, self._headers, (405, b"the worker calls functions with POST", 0))
        elif many:
            await _many(self._handler, bytes(body), send, self._headers)
        else:
            done: asyncio.Queue[Outcome] = asyncio.Queue()  # A future would refuse the outcome after the server has cancelled the request.
            await _respond(send, self._headers, begin(self._handler, bytes(body), done.put_nowait) or await done.get())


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


async def _respond(send: Send, common: Headers, outcome: Outcome) -> None:
    status, content, seconds = outcome
    kind = b"application/octet-stream" if status == 200 else b"text/plain; charset=utf-8"
    headers = [(b"content-type", kind), (b"content-length", b"%d" % len(content)), *common]
    if status == 401:
        headers.append((b"www-authenticate", CHALLENGE.encode()))
    if status == 421:  # A new connection may reach a replica that has the step.
        headers.append((b"connection", b"close"))
    if seconds:
        headers.append((b"retry-after", b"%d" % seconds))
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": content})


async def _many(handler: Handler, body: bytes, send: Send, common: Headers) -> None:
    try:
        calls = read_calls(body)
    except ValueError as error:
        await _respond(send, common, (400, str(error).encode(), 0))
        return
    parts: asyncio.Queue[tuple[bytes, bool]] = asyncio.Queue()
    headers = [(b"content-type", CONTENT_TYPE.encode()), *common, (b"x-accel-buffering", b"no")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    ManyCalls(handler, calls, lambda part, last: parts.put_nowait((part, last)))
    last = False
    while not last:
        part, last = await parts.get()
        await send({"type": "http.response.body", "body": part, "more_body": not last})
