"""Runs the steps of a test."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from .._app.app import App
from .._app.messages import Answer
from .._app.steps import RUN, STOP, Misdirected
from .._codec.write import to_json
from .._wire.protobuf import Stored, read_headers
from ._answer import read_value


class _Request(msgspec.Struct):
    json: msgspec.Raw
    key: str
    tag: str


def read_request(request: bytes) -> _Request:
    return msgspec.json.decode(read_value(request)[1], type=_Request)


def is_stop(request: bytes) -> bool:
    return STOP in dict(read_headers(request))


def withdrawn_answer(request: bytes) -> Answer:
    return Answer(error="ended", tag=read_request(request).tag)


def run_of(request: bytes) -> bytes:
    """The run with which a request is withdrawn, if there is one."""
    return dict(read_headers(request)).get(RUN) or b""


def withdrawn_runs(written: Stored | None) -> list[bytes]:
    """The runs whose requests a worker withdraws when a call writes this state."""
    ends = msgspec.json.decode(written[1]).get("ends", ()) if written and written[0] == b"statefun.workflow/Ended" else ()
    return [f"{each['run']}.{each.get('epoch', 0)}".encode() for each in ends if each["state"] != "done"]


async def run_step(app: App, request: bytes, fakes: Mapping[str, Callable[..., Any]]) -> tuple[Answer, str]:
    """Makes the attempt of a request. It returns the answer that a worker would give to the workflow, and the error, if any."""
    asked = read_request(request)
    try:
        report = await app._attempts_here().run(bytes(asked.json), fakes)
    except Misdirected as error:
        return Answer(status=421, text=str(error), tag=asked.tag), str(error)
    report.took = 0  # The clock of the test has stood still.
    return Answer(status=200, base64=to_json(report), tag=asked.tag), report.error
