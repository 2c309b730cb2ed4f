"""Reads answers of functions and writes calls, as a worker does."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from struct import iter_unpack, pack
from typing import NamedTuple

from .._app.messages import DUE
from .._wire.protobuf import WIDE, Stored, field, fields, missing_states, read_headers, typed_value


class Expiration(NamedTuple):
    """When a state expires: never with mode 0, a time after a write with 1, after a call with 2."""

    mode: int
    milliseconds: int


class Sent(NamedTuple):
    """A message on its way."""

    target: bytes  # an encoded address
    value: bytes  # a TypedValue


class Delayed(NamedTuple):
    """A message for later, or the cancellation of one, which has no target."""

    milliseconds: int
    target: bytes
    value: bytes
    token: str
    due: int | None  # of a message for a date, whose delay then counts for nothing and is 0 here
    forgets: bool = False  # the cancellation of all messages of the address to itself, which deletes its states too


class Answer(NamedTuple):
    """What a function answered. If states or entries are missing, the call has to be made again with them."""

    missing: dict[bytes, tuple[str, Expiration]]
    states: dict[bytes, Stored | None]
    messages: list[Sent]
    delayed: list[Delayed]
    outputs: list[tuple[str, bytes]]  # the egress and a TypedValue
    wanted: bytes = b""  # the entries that are missing, encoded
    names: tuple[bytes, ...] = ()  # all states that the function takes or lets go


def write_call(
    target: bytes, states: dict[bytes, Stored | None], messages: list[tuple[bytes, bytes]], times: Sequence[int] = (), in_test: bool = True
) -> bytes:
    """A ToFunction with messages, each with its caller and its value. With their times, all but the first are further ones."""
    parts = [field(b"\x0a", target)]
    for name, stored in states.items():
        value = b"" if stored is None else field(b"\x12", typed_value(*stored))
        parts.append(field(b"\x12", field(b"\x0a", name) + value))
    for caller, content in messages:
        parts.append(field(b"\x1a", (field(b"\x0a", caller) if caller else b"") + field(b"\x12", content)))
    if times:
        further = slice(len(states) + 2, None)
        head = field(b"\x0a", pack(f"<{len(times)}q", *times)) + (b"\x10\x01" if in_test else b"")
        parts[further] = [field(WIDE, head + b"".join(parts[further]))]
    return field(b"\xa2\x06", b"".join(parts))


def read_lengths(body: bytes) -> list[tuple[int, ...]]:
    """For each message that a wide call has taken, how many messages, delayed messages and outputs its answer had by then."""
    return list(iter_unpack("<3I", _parts(_parts(_parts(body)[0x322])[0x32A])[0x0A]))


def read_specs(specs: Iterable[bytes]) -> dict[bytes, tuple[str, Expiration]]:
    """What a worker would learn of encoded states."""
    return read_answer(missing_states(list(specs))).missing


def read_value(data: bytes) -> Stored:
    """The type name and the value of a TypedValue."""
    parts = _parts(data)
    return parts.get(0x0A, b""), parts.get(0x1A, b"")


def read_answer(body: bytes) -> Answer:
    """A FromFunction."""
    answer = Answer({}, {}, [], [], [])
    for key, content in fields(body):
        if not isinstance(content, bytes):
            continue
        for part, data in fields(content):
            if isinstance(data, bytes) and (key, part) == (0x32A, 0x322):
                answer = answer._replace(wanted=data)
            elif isinstance(data, bytes) and (key, part) == (0x32A, 0x32A):
                answer = answer._replace(names=(*answer.names, data))
            elif isinstance(data, bytes):
                (_read_missing if key == 0x32A else _read_effect)(answer, part, data)
    return answer


def _parts(data: bytes) -> dict[int, bytes]:
    return {key: value for key, value in fields(data) if isinstance(value, bytes)}


def _numbers(data: bytes) -> dict[int, int]:
    return {key: value for key, value in fields(data) if isinstance(value, int)}


def _read_missing(answer: Answer, _: int, data: bytes) -> None:
    parts = _parts(data)
    expiration = _numbers(parts.get(0x12, b""))
    answer.missing[parts[0x0A]] = (parts.get(0x1A, b"").decode(), Expiration(expiration.get(0x08, 0), expiration.get(0x10, 0)))


def _read_effect(answer: Answer, key: int, data: bytes) -> None:
    parts, numbers = _parts(data), _numbers(data)
    if key == 0x0A:
        answer.states[parts[0x12]] = read_value(parts.get(0x1A, b"")) if numbers.get(0x08) else None
    elif key == 0x12:
        answer.messages.append(Sent(parts[0x0A], parts.get(0x12, b"")))
    elif key == 0x1A and numbers.get(0x320):
        answer.delayed.append(Delayed(0, b"", b"", "", None, forgets=True))
    elif key == 0x1A:
        token = parts.get(0x5A, b"").decode()
        cancels = numbers.get(0x50, 0)
        value = parts.get(0x1A, b"")
        due = next((int(text) for name, text in read_headers(value) if name == DUE and text), None)
        answer.delayed.append(Delayed(numbers.get(0x08, 0) if due is None else 0, b"" if cancels else parts[0x12], value, token, due))
    elif key == 0x22:
        egress = f"{parts.get(0x0A, b'').decode()}/{parts.get(0x12, b'').decode()}"
        answer.outputs.append((egress, parts.get(0x1A, b"")))
