"""The bytes of requests and answers with many calls, which docs/reference/many-calls.md describes."""

from __future__ import annotations

import struct

CONTENT_TYPE = "application/x-statefun-calls"

# What a request may have at most.
MAX_BYTES = 512 << 10
_MAX_CALLS = 256

_BEGINNING = b"\x00SF\x01"
_CALL = struct.Struct(">II")
_ANSWER = struct.Struct(">IHHI")

Outcome = tuple[int, bytes, int]
"""How a call is answered: status, content, and how many seconds the address is to wait before the next call, 0 if that is not said."""


def read_calls(body: bytes) -> list[tuple[int, bytes]]:
    """The calls of a request with their numbers. A ValueError says what is wrong with the body."""
    if not body.startswith(_BEGINNING):
        raise ValueError("the body does not begin with 00 53 46 01")
    if len(body) > MAX_BYTES:
        raise ValueError(f"the body has {len(body)} bytes, {MAX_BYTES} are allowed")
    calls: list[tuple[int, bytes]] = []
    at, end, head = len(_BEGINNING), len(body), _CALL.size
    while at < end:
        if end - at < head:
            raise ValueError(f"the body ends within the head of call {len(calls) + 1}")
        number, length = _CALL.unpack_from(body, at)
        at += head
        if length > end - at:
            raise ValueError(f"call {number} has {length} bytes, and {end - at} are left")
        calls.append((number, body[at : at + length]))
        at += length
    if len(calls) > _MAX_CALLS:
        raise ValueError(f"the body has more than {_MAX_CALLS} calls")
    if len(dict(calls)) < len(calls):
        raise ValueError("two calls have the same number")
    return calls


def answer(number: int, outcome: Outcome) -> bytes:
    """The answer of a call."""
    status, content, seconds = outcome
    return _ANSWER.pack(number, seconds and min(seconds, 0xFFFF), status, len(content)) + content
