"""Steps in a server: threads, time-outs, repeated requests, tokens, and the stop."""

import asyncio
import contextlib
import functools
import json
import subprocess
import sys
import threading
from datetime import timedelta
from pathlib import Path

import pytest

import statefun_kafka as sf
from statefun_kafka._app import attempts, capacity
from statefun_kafka._serve.server import Server, default_drain
from statefun_kafka._serve.tokens import Tokens

PATIENCE = 60  # seconds after which a test takes a wait for a hang
AT_ONCE = timedelta(milliseconds=1)


def in_loop(test):
    @functools.wraps(test)
    def run(**fixtures):
        asyncio.run(asyncio.wait_for(test(**fixtures), PATIENCE))

    return run


def body(step, tag="r.0", **arguments):
    return json.dumps({"step": step, "key": "key", "attempt": 1, "tag": tag, "arguments": arguments}).encode()


async def ask(app, *request, **arguments):
    return json.loads(await app.call(body(*request, **arguments)))


@contextlib.asynccontextmanager
async def posted(server, content, headers=b""):
    """The stream with the answer to a request."""
    listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
    writer.write(b"POST / HTTP/1.1\r\n%bContent-Length: %d\r\n\r\n%b" % (headers, len(content), content))
    with contextlib.closing(listening), contextlib.closing(writer):
        yield reader


def gated():
    """An App whose step waits until the test lets it end."""
    app, began, gate = sf.App("t"), asyncio.Queue(), asyncio.Event()

    @app.step
    async def slow(text: str = "said") -> str:
        began.put_nowait(text)
        await gate.wait()
        return text

    return app, began, gate


@in_loop
async def test_steps_that_block_run_side_by_side_and_hold_up_nothing():
    app, everybody = sf.App("t"), threading.Barrier(41, timeout=PATIENCE)

    @app.step
    def block() -> str:
        everybody.wait()
        return sf.step_key()

    *reports, _ = await asyncio.gather(*(ask(app, "block", f"r.{n}") for n in range(40)), asyncio.to_thread(everybody.wait))
    assert [each["value"] for each in reports] == ["key"] * 40


@in_loop
async def test_a_time_out_cancels_an_async_step_and_frees_its_place():
    app = sf.App("t")

    @app.step(timeout=AT_ONCE, concurrent=1)
    async def hang() -> None:
        await asyncio.Event().wait()

    for tag in ("r.0", "r.1"):
        assert "time-out of 1ms" in (await ask(app, "hang", tag))["error"]


@in_loop
async def test_a_thread_keeps_its_place_after_its_time_out(monkeypatch):
    app, gate = sf.App("t"), threading.Event()
    app.step("hang", timeout=AT_ONCE, concurrent=1)(lambda: gate.wait())
    monkeypatch.setattr(capacity, "_PLACE_WAIT", 0)
    assert "time-out of 1ms" in (await ask(app, "hang", "r.0"))["error"]
    assert "busy" in await ask(app, "hang", "r.1")
    monkeypatch.setattr(capacity, "_PLACE_WAIT", PATIENCE)
    gate.set()
    assert "busy" not in await ask(app, "hang", "r.2")


def test_a_thread_that_hangs_does_not_keep_the_process_alive():
    program = f"""
import asyncio, datetime, threading, statefun_kafka as sf
app = sf.App("t")
app.step("hang", timeout={AT_ONCE!r})(lambda: threading.Event().wait())
assert b"time-out" in asyncio.run(app.call({body("hang")!r}))
"""
    subprocess.run([sys.executable, "-c", program], cwd=Path(sf.__file__).parents[1], check=True, timeout=PATIENCE)


@in_loop
async def test_a_repeated_request_joins_its_attempt():
    app, began, gate = gated()
    first = asyncio.create_task(ask(app, "slow"))
    await began.get()
    first.cancel()
    second = asyncio.create_task(ask(app, "slow"))
    gate.set()
    assert await second == await ask(app, "slow")
    assert began.empty()
    await ask(app, "slow", "r.0.0.1")
    assert began.qsize() == 1


@in_loop
async def test_kept_reports_are_bounded_by_bytes_and_by_time(monkeypatch):
    app, began, gate = gated()
    gate.set()
    monkeypatch.setattr(attempts, "_KEPT_BYTES", 25_000)
    for letter in "abcbca":
        await ask(app, "slow", text=letter * 10_000)
    monkeypatch.setattr(attempts, "_KEPT_SECONDS", -1)
    await ask(app, "slow", text="a" * 10_000)
    assert [began.get_nowait()[0] for _ in range(began.qsize())] == list("abcaa")


REQUESTS = [
    (body("slow"), b"sesame", 200),
    (body("slow"), b"wrong", 401),
    (body("newer"), b"sesame", 421),
    (body("slow", newer=1), b"sesame", 421),
    (body("slow", text=[1]), b"sesame", 421),
    (b'{"step":1}', b"sesame", 400),
]


@pytest.mark.parametrize(("content", "token", "status"), REQUESTS)
@in_loop
async def test_both_servers_run_a_step_only_for_a_worker_and_in_its_version(content, token, status, tmp_path):
    app, began, gate = gated()
    gate.set()
    (file := tmp_path / "tokens").write_text("sesame")
    server = Server(app, tokens=Tokens(file))
    async with posted(server, content, b"Authorization: Bearer %b\r\n" % token) as answer:
        head = await answer.readuntil(b"\r\n\r\n")
        if status == 401:
            await asyncio.sleep(1.1)  # The server closes a refused connection by an earlier timer of this loop.
    await server.close(PATIENCE)
    assert (int(head.split()[1]), b"Connection: close" in head) == (status, status in (401, 421))
    received, sent = asyncio.Queue(), asyncio.Queue()
    received.put_nowait({"type": "http.request", "body": content})
    scope = {"type": "http", "method": "POST", "headers": [(b"authorization", b"Bearer " + token)]}
    await sf.asgi(app, token_file=file)(scope, received.get, sent.put)
    assert (sent.get_nowait()["status"], began.qsize()) == (status, status == 200)


@in_loop
async def test_a_stop_waits_for_a_step_and_answers_it():
    app, began, gate = gated()
    server = Server(app)
    assert (default_drain(app), default_drain(sf.App("t"))) == (120, 10)
    async with posted(server, body("slow")) as answer:
        await began.get()
        server.loop.call_soon(gate.set)
        await server.close(PATIENCE)
        assert (await answer.read()).endswith(b'"value":"said"}')


@in_loop
async def test_a_stop_waits_for_a_step_whose_worker_has_gone():
    app, began, gate = gated()
    server = Server(app)
    async with posted(server, body("slow")):
        await began.get()
    await server._left.wait()
    server.loop.call_soon(gate.set)
    await server.close(PATIENCE)
    assert not app._attempts.running


@pytest.mark.parametrize(
    ("answer", "waits", "final"),
    [
        *((sf.Answer(status=status), True, False) for status in (400, 401, 421, 503)),
        (sf.Answer(status=503, text="reset reason: remote connection failure"), True, False),
        (sf.Answer(status=503, text="reset reason: connection termination"), False, False),
        (sf.Answer(status=408), False, False),
        *((each, False, False) for each in (sf.Answer(status=504), sf.Answer(error="connection"), sf.Answer(status=200, text="<html>"))),
        *((each, False, True) for each in (sf.Answer(status=413), sf.Answer(error="ended"), sf.Answer(status=200, error="too-large"))),
    ],
)
def test_only_a_request_that_may_have_run_counts_as_an_attempt(answer, waits, final):
    outcome = sf.App("t").step("ask")(lambda: None).declaration.outcome(answer)
    assert (outcome.value, outcome.busy is not None, outcome.final) == (None, waits, final)
