"""Reads the answer of a service."""

from __future__ import annotations

import re

import msgspec

from .._codec.invalid import REFUSALS
from .messages import Answer

_answer = msgspec.json.Decoder(Answer).decode
_any = msgspec.json.Decoder().decode
_TOKEN = re.compile(rb'"(?:[^"\\]++|\\.)*+"?|[][{},:]', re.DOTALL)


def read_answer(data: bytes) -> Answer:
    """The answer of a service. It arrives whatever the service has sent, because the service will not be asked again.

    A body that Python cannot read as JSON comes as text, and so does such a tag. The worker cannot do this for Python, because other
    languages read that JSON.
    """
    try:
        return _answer(data)
    except REFUSALS:
        members = _members(data)
        if not members:
            raise
    values = {}
    for name, text in members.items():
        try:
            values[name] = _any(text)
        except REFUSALS:
            if name not in ("json", "tag"):
                raise
            values["text" if name == "json" else name] = text.decode(errors="replace")
    return msgspec.convert(values, Answer)


def _members(data: bytes) -> dict[str, bytes]:
    """The members of an object, each as its JSON, however deep that is."""
    members: dict[str, bytes] = {}
    depth, start, name = 0, 0, b""
    for match in _TOKEN.finditer(data):
        token, at = match[0], match.end()
        if depth == 1 and token == b":":
            name, start = data[start : match.start()], at
        elif depth == 1 and token in (b",", b"}"):
            members[str(_any(name))] = data[start : match.start()].strip()
            start = at
        elif depth == 0:
            start = at
        depth += (token in (b"{", b"[")) - (token in (b"}", b"]"))
    return members if depth == 0 else {}
