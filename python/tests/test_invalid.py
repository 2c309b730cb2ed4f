"""A message that a function cannot decode is answered with 422 and one line. A bug of the function is not."""

import asyncio
import json
import struct
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

import pytest

import statefun_kafka as sf
from statefun_kafka import official
from statefun_kafka._wire.protobuf import address, function_head, typed_value
from statefun_kafka.testing._answer import write_call

app = sf.App("t")


class Size(Enum):
    S = "s"


@dataclass
class Line:
    cents: int = 0
    size: Size = Size.S
    note: str = ""
    extra: Any = None

    def __post_init__(self):
        if self.cents < 0:
            raise ValueError("cents are\nbelow zero")
        if self.note == "bug":
            raise KeyError("a bug")


@dataclass
class Order:
    lines: list[Line]


@dataclass
class Seen:
    lines: list[Line] = field(default_factory=list)


@app.function
async def waiting(ctx: sf.Context[Seen], message: Order | str | int) -> None:
    await asyncio.sleep(0)
    if message == "own":
        raise sf.InvalidMessage("sku: it is not sold\n" + "x" * 10_000)
    if message == "bug":
        int("x")
    if message == "state":
        ctx.publish("out", ctx.state)
    if message in ("group", "group with a bug"):
        raise ExceptionGroup("tasks", [sf.InvalidMessage("no"), sf.InvalidMessage("nor") if message == "group" else KeyError("a bug")])


@app.function
def plain(ctx: sf.Context, message: Order | str | int) -> None:
    pass


def call(function, typename, value, lines=None):
    return write_call(address(function_head(function), "x"), {b"lines": lines}, [(b"", typed_value(typename.encode(), value))])


def words(text, **more):
    return call("t/waiting", "io.statefun.types/string", b"\x0a" + bytes([len(text)]) + text.encode(), **more)


def post(handler, body, content_type=b"application/octet-stream"):
    """The status and the body of the answer."""
    sent = []

    async def receive():
        return {"type": "http.request", "body": body}

    async def send(event):
        sent.append(event)

    scope = {"type": "http", "method": "POST", "headers": [(b"content-type", content_type)]}
    asyncio.run(sf.asgi(handler, open=True)(scope, receive, send))
    return sent[0]["status"], b"".join(each["body"] for each in sent[1:])


INVALID = {
    "a wrong type": ("t/Order", b'{"lines":[{},{"cents":"x"}]}', "lines[1].cents: "),
    "a missing field": ("t/Order", b"{}", "lines"),
    "a check of the class": ("t/Order", b'{"lines":[{"cents":-1}]}', "lines[0]: cents are below zero"),
    "a long value": ("t/Order", b'{"lines":[{"size":"%b"}]}' % (b"x" * 100_000), "lines[0].size: "),
    "no JSON": ("t/Order", b'{"lines":', "t/Order"),
    "no bytes": ("t/Order", b"", "t/Order"),
    "no UTF-8": ("t/Order", b'{"lines":[{"note":"\xff"}]}', "t/Order"),
    "deep nesting": ("t/Order", b'{"lines":[{"extra":%b}]}' % (b"[" * 200_000 + b"]" * 200_000), "nested too deeply"),
    "a text that is no UTF-8": ("io.statefun.types/string", b"\x0a\x01\xff", "io.statefun.types/string"),
    "half a number": ("io.statefun.types/long", b"\x08", "io.statefun.types/long"),
    "another type": ("t/Refund", b"{}", "takes no message of the type t/Refund"),
}


@pytest.mark.parametrize("function", ["t/waiting", "t/plain"])
@pytest.mark.parametrize("case", INVALID)
def test_a_message_that_cannot_be_decoded_gets_422_and_one_short_line(function, case):
    typename, value, expected = INVALID[case]
    status, line = post(app, call(function, typename, value))
    assert status == 422
    assert expected in line.decode()
    assert len(line) < 450
    assert b"\n" not in line


def test_a_function_can_refuse_a_message():
    status, line = post(app, words("own"))
    assert (status, line[:20]) == (422, b"sku: it is not sold ")
    assert len(line) < 450
    assert post(app, words("group")) == (422, b"no")


def test_bugs_and_states_are_not_the_fault_of_the_message():
    assert post(app, words("bug"))[0] == 500
    assert post(app, words("group with a bug"))[0] == 500
    assert post(app, words("state", lines=(b"t/json", b'[{"cents":"x"}]')))[0] == 500
    assert post(app, call("t/plain", "t/Order", b'{"lines":[{"note":"bug"}]}'))[0] == 500


def test_an_invalid_message_fails_only_its_own_of_many_calls():
    calls = [call("t/plain", "t/Order", value) for value in (b'{"lines":[]}', b'{"lines":7}', b'{"lines":[]}')]
    body = b"\x00SF\x01" + b"".join(struct.pack(">II", n, len(each)) + each for n, each in enumerate(calls))
    _, answers = post(app, body, b"application/x-statefun-calls")
    statuses = {}
    while answers:
        number, _, statuses[number], size = struct.unpack_from(">IHHI", answers)
        answers = answers[12 + size :]
    assert statuses == {0: 200, 1: 422, 2: 200}


def test_the_official_api_blames_a_message_that_it_cannot_decode():
    functions, kind = official.StatefulFunctions(), official.make_json_type("t/Order")

    @functions.bind("t/reads", [official.ValueSpec("lines", kind)])
    def reads(context, message):
        message.as_type(kind)
        assert context.storage.lines is None

    @functions.bind("t/catches")
    def catches(context, message):
        with pytest.raises(json.JSONDecodeError):
            message.as_type(kind)

    status, line = post(functions, call("t/reads", "t/Order", b"{"))
    assert (status, line[:45]) == (422, b"a message of the type t/Order cannot be read:")
    assert post(functions, call("t/reads", "t/Order", b"{}", lines=(b"t/Order", b"{")))[0] == 500
    assert post(functions, call("t/catches", "t/Order", b"{"))[0] == 200
