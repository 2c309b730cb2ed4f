"""What a worker answers web clients."""

from __future__ import annotations

import base64
import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import msgspec

from .._app.types import SIMPLE, STRING
from .._wire.protobuf import Stored

_SIMPLE = {kind.name.encode(): kind for kinds in SIMPLE.values() for kind in kinds}
_JSON, _TEXT, _BYTES = "application/json", "text/plain; charset=utf-8", "application/octet-stream"
# The worker's words. Those of http.HTTPStatus differ between versions of Python.
_TITLES = {
    400: "Bad Request",
    404: "Not Found",
    405: "Method Not Allowed",
    413: "Request Entity Too Large",
    415: "Unsupported Media Type",
    502: "Bad Gateway",
}


@dataclass
class Response:
    """What a web client gets."""

    status: int
    """202 for as long as the function has not answered. The object changes when it does."""
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    """By their lower-case names."""

    @property
    def text(self) -> str:
        """The body as text."""
        return self.body.decode()

    def json(self) -> Any:
        """The body, read as JSON."""
        return msgspec.json.decode(self.body)


class _Answer(msgspec.Struct):
    status: int | None = None
    headers: dict[str, str | None] | None = None
    json: msgspec.Raw = msgspec.Raw(b"null")
    text: str | None = None
    base64: bytes | None = None
    error: str | None = None


def problem(status: int, detail: str) -> Response:
    """An error of the worker."""
    body = msgspec.json.encode({"title": _TITLES[status], "status": status, "detail": detail}) + b"\n"
    return Response(status, body, {"content-type": "application/problem+json"})


def reply(typename: bytes, data: bytes) -> Response:
    """The response for the value that a function has sent to a web client."""
    if typename == b"statefun.http/Answer":
        return _whole_reply(msgspec.json.decode(data, type=_Answer))
    kind = _SIMPLE.get(typename)
    if kind is STRING:
        return Response(200, kind.decode(data).encode(), {"content-type": _TEXT})
    if kind is not None:
        return Response(200, msgspec.json.encode(kind.decode(data)), {"content-type": _JSON})
    return Response(200, data, {"content-type": _JSON if is_json(data) else _BYTES})


def _whole_reply(answer: _Answer) -> Response:
    if answer.error:
        return problem(502, f"a service that the function has asked gave no answer: {answer.error}")
    response = Response(answer.status or 200)
    json = b"" if bytes(answer.json) == b"null" else bytes(answer.json)
    for kind, body in ((_JSON, json), (_TEXT, (answer.text or "").encode()), (_BYTES, answer.base64)):
        if body:
            response.body, response.headers["content-type"] = body, kind
    response.headers |= {name.lower(): value or "" for name, value in (answer.headers or {}).items()}
    return response


def states(values: Mapping[str, Stored]) -> Response:
    """The response to a read, for the readable states that have a value."""
    if not values:
        return problem(404, "none of the readable states of this address has a value")
    readable = {name: _state(*stored) for name, stored in values.items()}
    if unfit := [name for name, value in readable.items() if value is None]:
        return problem(502, f"the states cannot be given: the value of state {unfit[0]!r} is neither JSON nor UTF-8")
    return Response(200, msgspec.json.encode(readable), {"content-type": _JSON})


def _state(typename: bytes, data: bytes) -> Any:
    """The value in a read, or None if JSON cannot hold it."""
    if kind := _SIMPLE.get(typename):
        value = kind.decode(data)
        if isinstance(value, float) and not math.isfinite(value):
            return "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"
        return value
    if typename.endswith(b"/bytes") or typename.startswith(b"type.googleapis.com/"):
        return base64.b64encode(data).decode()
    try:
        return msgspec.Raw(data) if is_json(data) else data.decode()
    except UnicodeDecodeError:
        return None


def is_json(data: bytes) -> bool:
    """Whether the bytes are JSON in UTF-8."""
    try:
        msgspec.json.decode(data.decode(), type=msgspec.Raw)
    except (ValueError, RecursionError):
        return False
    return True
