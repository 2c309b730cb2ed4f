"""The server, as a worker and other clients of HTTP use it."""

import asyncio
import contextvars
import logging
import random
import re
import selectors
import socket
import struct
from collections.abc import Coroutine
from datetime import timedelta
from typing import Any, TypeVar

import pytest

import statefun_kafka as sf
from statefun_kafka._app.log import Failures
from statefun_kafka._serve import calls as _calls
from statefun_kafka._serve.server import Server, listen
from statefun_kafka._wire.frames import answer
from statefun_kafka._wire.protobuf import address, function_head, length
from statefun_kafka.asgi import asgi
from statefun_kafka.testing._answer import write_call

T = TypeVar("T")

app = sf.App("test")


class IdleClock(selectors.DefaultSelector):
    """Counts the time in which nothing was ready."""

    now = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(timeout)
        if timeout and not ready:
            self.now += timeout
        return ready


class IdleLoop(asyncio.SelectorEventLoop):
    """Work takes no time on this loop, so a timer overtakes nothing on a busy machine."""

    def __init__(self) -> None:
        self.clock = IdleClock()
        super().__init__(self.clock)

    def time(self) -> float:
        return self.clock.now


def play(test: Coroutine[Any, Any, T]) -> T:
    """Runs a test, which fails after an idle minute."""
    with asyncio.Runner(loop_factory=IdleLoop) as runner:
        return runner.run(asyncio.wait_for(test, 60))


class Mute(BaseException):
    def __str__(self):
        raise KeyError("no text")


async def talk_busy():
    raise sf.Busy("later")


@app.function
async def talk(ctx: sf.Context, message: str) -> None:
    if message == "fail":
        raise KeyError("no such thing")
    if message == "busy":
        raise sf.Busy("later", after=timedelta(seconds=1.5))
    if message == "exit":
        raise SystemExit(3)
    if message == "timeout":
        async with asyncio.timeout(0.01):
            await asyncio.sleep(60)
    if message == "group":
        async with asyncio.TaskGroup() as group:
            group.create_task(talk_busy())
    if message == "cancel":
        asyncio.current_task().cancel()
        await asyncio.sleep(60)
    if message == "mute":
        raise Mute
    if message.startswith("wait"):
        await asyncio.sleep(0.05)
    ctx.publish("out", message)


def call(text):
    value = b"\x0a\x1aio.statefun.types/string\x10\x01"[:-2].replace(b"\x1a", length(24), 1) + b"\x10\x01"
    content = b"\x0a" + length(len(text)) + text.encode()
    value += b"\x1a" + length(len(content)) + content
    return write_call(address(function_head("test/talk"), "x"), {}, [(b"", value)])


def without_line(error):
    return re.sub(rb"\.py:\d+", b".py", error)


def post(body, *headers):
    lines = ["POST /any HTTP/1.1", "Host: x", *headers, f"Content-Length: {len(body)}"]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def many(*texts):
    calls = [call(text) for text in texts]
    body = b"\x00SF\x01" + b"".join(struct.pack(">II", n, len(each)) + each for n, each in enumerate(calls))
    return post(body, "Content-Type: application/x-statefun-calls")


def exchange(*pieces, count=1, pause=0.0):
    """Sends pieces on one connection, and gives so many answers: status, headers, body."""

    async def run():
        server = Server(app)
        listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
        answers = []
        for piece in pieces:
            writer.write(piece)
            await asyncio.sleep(pause)
        for _ in range(count):
            answers.append(await read(reader))
        writer.close()
        listening.close()
        await server.close()
        return answers

    return play(run())


async def read(reader):
    head = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in head[1:] if line)}
    status = int(head[0].split(" ")[1])
    if headers.get("transfer-encoding") != "chunked":
        return status, headers, await reader.readexactly(int(headers.get("content-length", 0)))
    body = b""
    while size := int(await reader.readline(), 16):
        body += await reader.readexactly(size)
        await reader.readexactly(2)
    await reader.readexactly(2)
    return status, headers, body


def answers(body):
    found = {}
    while body:
        number, seconds, status, size = struct.unpack_from(">IHHI", body)
        found[number] = (status, seconds, body[12 : 12 + size])
        body = body[12 + size :]
    return found


def test_a_call_is_answered_on_a_connection_that_stays_open():
    ((status, headers, body), (again, _, _)) = exchange(post(call("a")), post(call("b")), count=2)
    assert (status, again, headers["statefun-calls"]) == (200, 200, "1")
    assert b"out" in body


@pytest.mark.parametrize("size", [1, 7, 100])
def test_a_request_may_come_in_pieces(size):
    data = post(call("a" * 100)) + many("b", "wait")
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    assert [status for status, _, _ in exchange(*pieces, count=2)] == [200, 200]


def test_a_body_may_come_in_chunks():
    body = call("a")
    head = b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
    chunks = b"5;x=y\r\n" + body[:5] + b"\r\n" + b"%X\r\n" % (len(body) - 5) + body[5:] + b"\r\n0\r\n\r\n"
    assert [status for status, _, _ in exchange(head + chunks + post(body), count=2)] == [200, 200]


def test_many_calls_are_answered_each_as_soon_as_it_can(caplog):
    caplog.set_level(logging.CRITICAL)
    ((status, headers, body),) = exchange(many("wait", "a", "fail", "busy", "exit"))
    found = answers(body)
    assert (status, headers["content-type"]) == (200, "application/x-statefun-calls")
    assert list(found) == [1, 2, 3, 4, 0]
    assert [found[n][0] for n in range(5)] == [200, 200, 500, 429, 500]
    assert without_line(found[2][2]) == b"KeyError: 'no such thing' (test_server.py in talk)"
    assert found[3][1:] == (2, b"later")
    assert found[4][2] == b"RuntimeError: test/talk called sys.exit(3)"


def test_a_failed_call_says_why(caplog):
    ((status, _, body),) = exchange(post(call("fail")))
    assert (status, without_line(body)) == (500, b"KeyError: 'no such thing' (test_server.py in talk)")
    assert "test_server.py" in caplog.text
    assert "app.py" not in caplog.text


def test_a_busy_function_says_when_to_come_back():
    ((status, headers, _),) = exchange(post(call("busy")))
    assert (status, headers["retry-after"]) == (429, "2")


@pytest.mark.parametrize(
    ("message", "status", "text"),
    [
        ("timeout", 500, b"TimeoutError: (test_server.py in talk)"),
        ("group", 429, b"later"),
        ("cancel", 500, b"RuntimeError: the function was cancelled"),
        ("mute", 500, b"Mute: it has no text (test_server.py in talk)"),
    ],
)
def test_however_a_function_ends_its_call_is_answered(message, status, text, caplog):
    ((got, _, body),) = exchange(post(call(message)))
    assert (got, without_line(body)) == (status, text)
    assert status == 429 or "a call of test/talk for 'x' failed" in caplog.text


def test_a_client_that_sends_too_much_learns_it():
    """Even if it reads only after it has sent all."""
    head = b"POST / HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"
    ((status, headers, _),) = exchange(head, *[b"x" * (1 << 20)] * 20, pause=0.001)
    assert (status, headers["connection"]) == (413, "close")


def test_a_client_that_reads_no_answers_is_asked_no_more():
    """Otherwise they would fill the memory."""

    async def run():
        calls = 0

        class Large:
            def call(self, body):
                nonlocal calls
                calls += 1
                return b"x" * (1 << 20)

        server = Server(Large())
        listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
        writer.write(post(b"") * 100)
        before = -1
        while calls != before:
            before = calls
            await asyncio.sleep(0.05)
        assert calls < 50
        for _ in range(100):
            assert len((await read(reader))[2]) == 1 << 20
        writer.close()
        listening.close()
        await server.close()

    play(run())


def test_a_server_that_stops_fails_no_request():
    """Those that are on their way are answered, and the client learns that the connection ends."""

    async def run():
        server = Server(app)
        listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
        writer.write(post(call("a")))
        first = await read(reader)
        stopping = asyncio.create_task(server.close())
        await asyncio.sleep(0)
        writer.write(post(call("b")))
        second = await read(reader)
        assert await reader.read() == b""
        writer.close()
        listening.close()
        await stopping
        return first[1].get("connection"), second[0], second[1].get("connection")

    assert play(run()) == (None, 200, "close")


def test_a_server_that_stops_begins_no_call_late_in_its_drain():
    """The head of an answer in parts was sent before the stop, so the client uses the connection again."""

    async def run():
        slow, begun = sf.App("test"), []

        @slow.function
        async def talk(ctx: sf.Context, message: str) -> None:
            begun.append(message)
            if message == "slow":
                await asyncio.sleep(1.3)

        server = Server(slow)
        listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
        writer.write(many("quick", "slow"))
        await reader.readuntil(b"\r\n\r\n")
        stopping = asyncio.create_task(server.close())
        await reader.readuntil(b"\r\n0\r\n\r\n")
        writer.write(post(call("late")))
        status, headers, _ = await read(reader)
        writer.close()
        listening.close()
        await stopping
        return begun, status, headers.get("connection")

    assert play(run()) == (["quick", "slow"], 429, "close")


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (b"GET / HTTP/1.1\r\n\r\n", 200),
        (b"PUT / HTTP/1.1\r\n\r\n", 405),
        (b"nonsense\r\n\r\n", 400),
        (post(b"nonsense"), 400),
        (post(b""), 400),
        (post(call("a"))[:-1] + b"\xff", 422),
        (post(b"", "Transfer-Encoding: chunked"), 400),
        (post(b"x", "Content-Encoding: gzip"), 415),
        (post(b"\x00SF\x01abc", "Content-Type: application/x-statefun-calls"), 400),
        (b"POST / HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n", 413),
        (b"POST / HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nX: " + b"x" * 70000, 431),
        (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0x1\r\na\r\n", 400),
        (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nabc\r\n", 400),
    ],
)
def test_what_is_no_call_is_refused(request_, status, caplog):
    ((got, _, _),) = exchange(request_)
    assert got == status


def test_a_client_may_ask_before_it_sends_the_body():
    request = post(call("a"), "Expect: 100-continue")
    at = request.index(b"\r\n\r\n") + 4
    ((first, _, _), (second, _, _)) = exchange(request[:at], request[at:], count=2, pause=0.02)
    assert (first, second) == (100, 200)


def test_a_server_for_asgi_serves_the_functions():
    async def run(method, body, kind):
        sent, parts = [], [{"type": "http.request", "body": body}]

        async def receive():
            return parts.pop()

        async def send(event):
            sent.append(event)

        await asgi(app, open=True)({"type": "http", "method": method, "headers": [(b"content-type", kind)]}, receive, send)
        return sent[0]["status"], b"".join(event["body"] for event in sent[1:])

    plain = play(run("POST", call("wait"), b"application/octet-stream"))
    assert plain[0] == 200
    assert b"wait" in plain[1]
    status, body = play(run("POST", many("wait", "a").partition(b"\r\n\r\n")[2], b"application/x-statefun-calls"))
    assert (status, sorted(answers(body))) == (200, [0, 1])
    assert play(run("GET", b"", b""))[0] == 405


def test_the_stack_of_a_repeated_failure_is_logged_once_a_minute():
    failures = Failures()
    assert [failures.is_new("shop/cart", "KeyError: 'a'", now) for now in (0, 1, 59, 60)] == [True, False, False, True]
    assert sum(failures.is_new("shop/cart", f"KeyError: {id}", 61) for id in range(100)) == 9
    assert failures.is_new("shop/order", "KeyError: 'a'", 61)


@pytest.mark.parametrize("calls", [1, 2])
def test_a_request_ends_once_if_its_last_call_uses_up_the_turn(calls, monkeypatch):
    """A second end would be taken for the answer to the connection's next request, and each later answer would go to another address."""
    monkeypatch.setattr(_calls, "_TURN", -1.0)

    class Echo:
        def call(self, body):
            return body

    async def run():
        ends = []
        _calls.ManyCalls(Echo(), [(number, b"x") for number in range(calls)], lambda _, last: ends.append(last))
        for _ in range(10):
            await asyncio.sleep(0)
        return ends

    assert play(run()) == [*[False] * (calls - 1), True]


@pytest.mark.parametrize("turn", [-1.0, 60.0])
@pytest.mark.parametrize("seed", range(20))
def test_many_calls_are_answered_as_single_ones_and_share_no_task(seed, turn, monkeypatch):
    monkeypatch.setattr(_calls, "_TURN", turn)
    chance, tasks, mark = random.Random(seed), set(), contextvars.ContextVar("mark", default=False)
    bodies = [call(text) for text in chance.choices(["a", "wait", "fail", "busy", "group", "cancel", "plain"], k=seed)]

    class Mixed:
        def call(self, body):
            return body if body.endswith(b"plain") else self.later(body)

        async def later(self, body):
            assert not mark.get()
            assert asyncio.current_task() not in tasks
            mark.set(True)
            tasks.add(asyncio.current_task())
            for _ in range(chance.randrange(4)):
                await asyncio.sleep(0)
            return await app.call(body)

    async def run():
        parts, written, last = asyncio.Queue(), b"", False
        _calls.ManyCalls(Mixed(), list(enumerate(bodies)), lambda *part: parts.put_nowait(part))
        while not last:
            part, last = await parts.get()
            written += part
        assert b"AssertionError" not in written
        for number, body in enumerate(bodies):
            done = asyncio.Future()
            single = answer(number, _calls.begin(Mixed(), body, done.set_result) or await done)
            assert single in written
            written = written.replace(single, b"", 1)
        assert (written, parts.qsize()) == (b"", 0)

    play(run())


class Wire(asyncio.Transport):
    """The side of a connection that the server sees."""

    def __init__(self, connection):
        super().__init__()
        self.written, self.reading, self.closed, self.grown = b"", True, False, asyncio.Event()
        connection.connection_made(self)

    def get_extra_info(self, name, default=None):
        return default

    def write(self, data):
        self.written += data
        self.grown.set()

    async def wait_for(self, data, count=1):
        while self.written.count(data) < count:
            self.grown.clear()
            await self.grown.wait()

    def pause_reading(self):
        self.reading = False

    def resume_reading(self):
        self.reading = True

    def close(self):
        self.closed = True

    def is_closing(self):
        return self.closed


def test_no_part_of_an_answer_is_held_back():
    """With Nagle's algorithm, a part waits until the client acknowledges the one before, which it puts off for 40 ms."""

    async def run():
        server, listener = Server(app), listen("127.0.0.1", 0)
        listening = await server.loop.create_server(server.connection, sock=listener)
        reader, writer = await asyncio.open_connection(*listener.getsockname())
        writer.write(post(call("a")))
        await read(reader)
        (connection,) = server.connections
        at_once = connection._transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
        writer.close()
        listening.close()
        await server.close()
        return at_once

    assert play(run())


def test_a_server_that_stops_within_an_answer_takes_one_more_request():
    """The head of that answer did not say that the connection ends, so the worker uses it again."""

    async def run():
        connection = Server(app).connection()
        wire = Wire(connection)
        connection.data_received(many("a", "wait"))
        await wire.wait_for(b"chunked")
        connection.end()
        await wire.wait_for(b"\r\n0\r\n\r\n")
        assert not wire.closed
        connection.data_received(post(call("b")))
        await wire.wait_for(b"Connection: close")
        assert wire.closed

    play(run())


def test_requests_that_come_faster_than_their_answers_stay_with_the_client():
    async def run():
        connection = Server(app).connection()
        wire = Wire(connection)
        connection.data_received(post(call("wait")))
        connection.data_received(post(call("wait")) + post(b"x" * 100_000)[:-1])
        await wire.wait_for(b"200 OK")
        assert not wire.reading
        await wire.wait_for(b"200 OK", 2)
        await asyncio.sleep(0)
        assert wire.reading

    play(run())


def test_a_client_of_http_1_0_gets_no_chunks():
    """Proxies such as nginx may speak it, and it has none."""

    async def run():
        connection = Server(app).connection()
        wire = Wire(connection)
        connection.data_received(many("a", "wait").replace(b"HTTP/1.1", b"HTTP/1.0\r\nConnection: keep-alive"))
        await wire.wait_for(b"wait")
        head, _, body = wire.written.partition(b"\r\n\r\n")
        assert b"chunked" not in head
        assert (list(answers(body)), wire.closed) == ([0, 1], True)

    play(run())


def test_a_number_for_the_time_of_busy_fails_the_call():
    """Found only when the answer is written, it would leave all calls of the request without one."""
    with pytest.raises(TypeError, match="timedelta"):
        sf.Busy(after=2)

    class Limited(sf.Busy):
        def __init__(self):
            pass

    assert _calls._failed(Limited(), call("a")) == (429, b"", 0)
