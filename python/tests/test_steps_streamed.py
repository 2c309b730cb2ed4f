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
from statefun_kafka._app.listeners import WholeAnswer
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._serve import restart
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
    def __init__(self, app, content=b"", method="POST", middleware=lambda send: send):
        super().__init__()
        self.received = asyncio.Queue()
        self.received.put_nowait({"type": "http.request", "body": content})
        scope = {"type": "http", "method": method, "query_string": b"health", "headers": [(b"statefun-attempt", b"1")]}
        self.task = asyncio.create_task(sf.asgi(app, open=True)(scope, self.received.get, middleware(self.send)))

    async def send(self, event):
        await asyncio.sleep(0)  # as in a middleware
        if "status" in event:
            self.sent += b"HTTP/1.1 %d\r\n%b\r\n" % (event["status"], b"".join(b"%b: %b\r\n" % each for each in event["headers"]))
        else:
            self.sent, self.ended = self.sent + event["body"], not event.get("more_body")

    async def leave(self):
        self.received.put_nowait({"type": "http.disconnect"})
        await until(self.received.empty)
        await turns()


async def turns():
    """Lets all tasks run until they wait for a timer, a thread or the test."""
    for _ in range(100):
        await asyncio.sleep(0)


async def until(condition):
    while not condition():  # noqa: ASYNC110, any condition
        await asyncio.sleep(0.001)


def on_a_loop(test):
    @functools.wraps(test)
    def run(**fixtures):
        asyncio.run(asyncio.wait_for(test(**fixtures), PATIENCE))

    return run


def in_both_servers(test):
    return pytest.mark.parametrize("ask", [OwnServer, ASGI])(on_a_loop(test))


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
    assert {"statefun-started: within=640000", "statefun-attempt: 1", "x-accel-buffering: no"} <= set(head)
    assert set(head[-1]) == {"\n"}
    assert "declare a step that blocks with def" in caplog.text


@in_both_servers
async def test_a_probe_gets_its_head_before_its_end(ask, monkeypatch):
    app, probe = sf.App("t"), b'{"declarations":1}'
    monkeypatch.setattr("statefun_kafka._app.listeners._PROBE_PAUSE", 3600)
    request = ask(app, probe)
    await turns()
    assert b"statefun-started: probe\r\n" in request.sent.lower()
    assert not request.ended
    monkeypatch.setattr("statefun_kafka._app.listeners._PROBE_PAUSE", 0)
    assert await ask(app, probe).report() == {}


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


@in_both_servers
async def test_the_time_out_of_an_async_step_waits_for_its_thread_too(ask):
    app, began, gate, cancelled = sf.App("t"), threading.Event(), threading.Event(), asyncio.Event()

    @app.step(timeout=AT_ONCE)
    async def book() -> None:
        asyncio.get_running_loop().call_soon(began.wait, PATIENCE)  # The time-out must find the thread at work.
        try:
            await asyncio.to_thread(lambda: began.set() or gate.wait(PATIENCE))
        finally:
            cancelled.set()

    request = ask(app, body("book"))
    await cancelled.wait()
    await turns()
    has_overtaken = request.ended
    gate.set()
    assert not has_overtaken
    assert "time-out of 1ms" in (await request.report())["error"]


@on_a_loop
async def test_a_thread_that_the_step_itself_gives_up_delays_nothing(monkeypatch):
    monkeypatch.setattr(capacity, "GRACE", 2 * PATIENCE)
    app, began, gate = sf.App("t"), threading.Event(), threading.Event()

    @app.step
    async def look() -> None:
        job = asyncio.get_running_loop().run_in_executor(None, lambda: began.set() or gate.wait(2 * PATIENCE))
        await until(began.is_set)
        job.cancel()
        raise OSError(await asyncio.to_thread(str.upper, "slow"))

    report = await OwnServer(app, body("look")).report()
    gate.set()
    assert report["error"] == "OSError: SLOW"


@on_a_loop
async def test_the_start_passes_slow_middlewares_before_the_code_runs():
    app, tasks = sf.App("t"), []

    def middleware(send, _number):
        """Passes the answer on from a task of its own, as that of FastAPI's decorator does."""
        queue = asyncio.Queue()

        async def forward():
            while event := await queue.get():
                queue.task_done()
                await turns()
                await send(event)

        tasks.append(asyncio.create_task(forward()))
        return lambda event: queue.put_nowait(event) or queue.join()

    @app.step
    async def look() -> bool:
        return request.has_started()

    request = ASGI(app, body("look"), middleware=lambda send: functools.reduce(middleware, range(5), send))
    assert (await request.report())["value"] is True


@pytest.mark.parametrize("at_once", [False, True])  # as from a middleware that has read the body and replays it
@on_a_loop
async def test_an_asgi_request_lasts_as_long_as_its_attempt_despite_a_disconnect(at_once):
    app, began, gate = gated()
    request = ASGI(app, body("slow"))
    if not at_once:
        await began.get()
    await request.leave()
    assert not request.task.done()
    gate.set()
    assert (await request.report())["value"] == "said"


@on_a_loop
async def test_a_request_that_leaves_before_its_task_runs_leaves_nothing_behind():
    app, began, _ = gated()
    leave = app._attempts_here().listen(body("slow"), WholeAnswer())
    leave()
    await turns()
    assert (app._attempts.running, began.empty()) == ({}, True)


@on_a_loop
async def test_a_stuck_process_does_not_restart_just_after_an_attempt_has_begun(monkeypatch):
    monkeypatch.setattr(restart, "_LOOK", 0.001)
    monkeypatch.setattr(restart, "_QUIET", 0.001)
    monkeypatch.setattr(attempts.Attempts, "stuck", lambda _: "another step")
    app, began, gate = gated()
    OwnServer(app, body("slow"))
    await began.get()
    restarts = asyncio.create_task(restart._until_restart(app))
    await asyncio.sleep(0.05)
    assert not restarts.done()
    gate.set()
    await restarts


def test_losses_reach_the_module_and_wrong_options_are_refused():
    app = sf.App("t")
    app.step("convert", losses=2)(lambda: None)
    assert "maxAttempts: 2\n" in write(app, Addresses())
    with pytest.raises(ValueError, match="give 2 or more"):
        app.step("once", losses=1)(lambda: None)
    with pytest.raises(TypeError, match="async def"):
        app.step("thread", cancellable=True)(lambda: None)
