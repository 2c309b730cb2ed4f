"""Runs the steps of a test."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

import msgspec

from .._app.app import App
from .._app.messages import Answer
from .._app.steps import Misdirected
from .._codec.write import to_json


class _Request(msgspec.Struct):
    json: msgspec.Raw
    tag: str


@cache
def _loop() -> asyncio.AbstractEventLoop:
    """All steps have one event loop, as in a server: the connections of an async client library belong to the loop that has made them."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="statefun-steps", daemon=True).start()
    return loop


def run_step(app: App, request: bytes, fakes: Mapping[str, Callable[..., Any]]) -> Answer:
    """Makes the attempt of a request, and returns the answer that a worker would give to the workflow."""
    asked = msgspec.json.decode(request, type=_Request)

    async def run() -> Answer:
        try:
            report = await app._attempts_here().run(bytes(asked.json), fakes)
        except Misdirected as error:
            return Answer(status=421, text=str(error), tag=asked.tag)
        report.took = 0  # The clock of the test has stood still.
        return Answer(status=200, base64=to_json(report), tag=asked.tag)

    return asyncio.run_coroutine_threadsafe(run(), _loop()).result()
