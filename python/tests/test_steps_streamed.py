"""The exchange with a worker that asks for streaming, in the package's own server and under ASGI."""

import asyncio
import contextlib
import functools
import json
import threading

import pytest
from test_steps_served import AT_ONCE, PATIENCE, body, gated

import statefun_kafka as sf
from statefun_kafka._app import attempts, capacity
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._serve.server import Server


class Request:
    """What a server has sent so far. There is no socket, so the test sees each byte at the moment at which it is written."""

    def __init__(self):
        self.sent, self.ended = b"", False

    async def report(self):
        await until(lambda: self.ended)
        return json.loads(self.sent.partition(b"\r\n\r\n")[2])

    def has_started(self):
        return b"statefun-started: within=" in self.sent.lower()


class OwnServer(Request):
    def __init__(self, app, content=b"", method="POST"):
        super().__init__()
        self.connection = Server(app).connection()
        self.connection.connection_made(self)
        head = f"{method} / HTTP/1.0\r\nStatefun-Attempt: 1\r\nContent-Length: {len(content)}\r\n\r\n"
        self.connection.data_received(head.encode() + content)

    def get_extra_info(self, _name):
        return None

    def is_closing(self):
        return self.ended

    def write(self, data):
        self.sent += data

    def close(self):
        self.ended = True

    async def leave(self):
        self.connection.connection_lost(None)


class ASGI(Request):
    def __init__(self, app, content=b"", method="POST"):
        super().__init__()
        self.received = asyncio.Queue()
        self.received.put_nowait({"type": "http.request", "body": content})
        scope = {"type": "http", "method": method, "query_string": b"health", "headers": [(b"statefun-attempt", b"1")]}
        self.task = asyncio.create_task(sf.asgi(app, open=True)(scope, self.received.get, self.send))

    async def send(self, event):
        await asyncio.sleep(0)  # as in a middleware
        if "status" in event:
            self.sent += b"HTTP/1.1 %d\r\n%b\r\n" % (event["status"], b"".join(b"%b: %b\r\n" % each for each in event["headers"]))
        else:
            self.sent, self.ended = self.sent + event["body"], not event.get("more_body")

    async def leave(self):
        self.received.put_nowait({"type": "http.disconnect"})
        await self.task


async def until(condition):
    while not condition():  # noqa: ASYNC110, any condition
        await asyncio.sleep(0.001)


def in_both_servers(test):
    @pytest.mark.parametrize("ask", [OwnServer, ASGI])
    @functools.wraps(test)
    def run(**fixtures):
        asyncio.run(asyncio.wait_for(test(**fixtures), PATIENCE))

    return run


@in_both_servers
async def test_the_start_is_sent_before_the_code_runs_and_heartbeats_follow(ask, monkeypatch, caplog):
    monkeypatch.setattr(attempts, "_BEAT", 0.001)
    monkeypatch.setattr(attempts, "_LATE_BEAT", -1)
    monkeypatch.setattr(attempts, "is_new_failure", lambda *_: True)
    app = sf.App("t")

    @app.step
    async def look() -> str:
        before = request.sent
        await until(lambda: request.sent.startswith(before + b"\n\n\n"))
        return before.decode().lower()

    request = ask(app, body("look"))
    head = (await request.report())["value"].split("\r\n")
    assert {"statefun-started: within=610000", "statefun-attempt: 1", "x-accel-buffering: no", "\n"} <= set(head)
    assert "declare a step that blocks with def" in caplog.text


@in_both_servers
async def test_an_attempt_outlives_its_worker_and_is_joined(ask):
    app, began, gate = gated()
    first = ask(app, body("slow"))
    await began.get()
    await first.leave()
    second = ask(app, body("slow"))
    await until(second.has_started)
    gate.set()
    assert (await second.report())["value"] == (await ask(app, body("slow")).report())["value"] == "said"
    assert began.empty()


@in_both_servers
async def test_a_cancellable_attempt_ends_with_its_last_listener_before_it_is_repeated(ask):
    app, events, cleaned = sf.App("t"), [], asyncio.Event()

    @app.step(cancellable=True)
    async def train() -> None:
        events.append("begin")
        if not cleaned.is_set():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
            events.append("cancelled")
            await cleaned.wait()
            events.append("cleaned")
            raise OSError("a library has turned the cancellation into this")

    first, second = ask(app, body("train")), ask(app, body("train"))
    await until(lambda: events and b", cancellable" in second.sent)
    await first.leave()
    await asyncio.sleep(0.01)
    assert events == ["begin"]
    await second.leave()
    third = ask(app, body("train"))
    await asyncio.sleep(0.01)
    cleaned.set()
    assert "error" not in await third.report()
    assert events == ["begin", "cancelled", "cleaned", "begin"]


@in_both_servers
async def test_an_attempt_does_not_start_after_its_worker_has_gone(ask, monkeypatch):
    monkeypatch.setattr(capacity, "_PLACE_WAIT", PATIENCE)
    app, began, gate = gated()
    app.steps["slow"].concurrent = 1
    _, gone, last = (ask(app, body("slow", text=text)) for text in ("first", "gone", "last"))
    assert await began.get() == "first"
    await gone.leave()
    gate.set()
    await last.report()
    assert (await began.get(), gone.sent) == ("last", b"")


@in_both_servers
async def test_a_time_out_is_reported_when_its_thread_has_ended(ask):
    app, gate = sf.App("t"), threading.Event()
    app.step("book", timeout=AT_ONCE)(lambda: gate.wait())
    request = ask(app, body("book"))
    await until(request.has_started)
    await asyncio.sleep(0.05)
    assert not request.ended
    assert b"within=4000" in request.sent
    gate.set()
    assert "time-out of 1ms" in (await request.report())["error"]


@in_both_servers
async def test_a_process_is_unhealthy_while_stuck_threads_have_all_places(ask, monkeypatch):
    async def health():
        request = ask(app, method="GET")
        await until(lambda: request.ended)
        return int(request.sent.split()[1])

    monkeypatch.setattr(capacity, "GRACE", 0.001)
    app, gate = sf.App("t"), threading.Event()
    app.step("hang", timeout=AT_ONCE, concurrent=2)(lambda: gate.wait())
    for tag in "ab":
        assert await health() == 200
        assert "time-out" in (await ask(app, body("hang", tag)).report())["error"]
    refused = ask(app, body("hang"))
    assert ((await refused.report())["stuck"], refused.has_started(), await health()) == (True, False, 503)
    gate.set()
    await until(lambda: not app._attempts.stuck())
    assert await health() == 200


@in_both_servers
async def test_another_version_refuses_without_a_start(ask):
    request = ask(gated()[0], body("newer"))
    await until(lambda: request.ended)
    assert (request.sent.split()[1], request.has_started()) == (b"421", False)


def test_losses_reach_the_module_and_wrong_options_are_refused():
    app = sf.App("t")
    app.step("convert", losses=2)(lambda: None)
    assert "maxAttempts: 2\n" in write(app, Addresses())
    with pytest.raises(ValueError, match="give 2 or more"):
        app.step("once", losses=1)(lambda: None)
    with pytest.raises(TypeError, match="async def"):
        app.step("thread", cancellable=True)(lambda: None)
