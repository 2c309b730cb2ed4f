"""An answer stops growing at the limit that its worker names."""

import tracemalloc
from contextlib import suppress
from datetime import timedelta

import pytest
import test_server
from test_server import call, exchange, play, post

import statefun_kafka as sf

LIMIT, VALUE = 2 << 20, "x" * 100_000
EFFECTS = {
    "publish": lambda ctx: ctx.publish("out", VALUE),
    "send": lambda ctx: ctx.send("test/talk", "y", VALUE),
    "delay": lambda ctx: ctx.send("test/talk", "y", VALUE, after=timedelta(seconds=1)),
}

app = sf.App("test", backlog_order="arrival")


@app.function
def talk(ctx: sf.Context, message: str) -> None:
    effect, times = message.split()
    for _ in range(int(times)):
        with suppress(Exception):  # The call must not go on without these effects.
            EFFECTS[effect](ctx)


@pytest.mark.parametrize("effect", EFFECTS)
def test_a_call_holds_no_more_than_its_worker_takes(effect, monkeypatch):
    monkeypatch.setattr(test_server, "app", app)
    named = f"Statefun-Answer-Bytes: {LIMIT}"
    tracemalloc.start()
    try:
        ((status, _, text),) = exchange(post(call(f"{effect} 500"), named))
        _, held = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (status, str(LIMIT).encode() in text) == (507, True)
    assert held < 4 * LIMIT
    answers = exchange(post(call(f"{effect} 20"), named), post(call(f"{effect} 30")), count=2)
    assert [(status, body.count(VALUE.encode())) for status, _, body in answers] == [(200, 20), (200, 30)]


def test_a_server_for_asgi_knows_the_limit():
    parts = []

    async def receive():
        return {"type": "http.request", "body": call("publish 30")}

    async def send(part):
        parts.append(part)

    scope = {"type": "http", "method": "POST", "headers": [(b"statefun-answer-bytes", b"%d" % LIMIT)]}
    play(sf.asgi(app, open=True)(scope, receive, send))
    assert parts[0]["status"] == 507
