"""Servers that demand a token."""

import asyncio
import time

import pytest
from test_server import app, call, many, play, post, read

from statefun_kafka._serve.server import Server
from statefun_kafka._serve.tokens import Tokens
from statefun_kafka.asgi import asgi


@pytest.fixture
def file(tmp_path):
    (tmp_path / "tokens").write_bytes(b"\xef\xbb\xbfold\r\n\r\n#staging\r\n# since May\r\n  new \r\n")
    return tmp_path / "tokens"


def ask(file, request):
    async def run():
        server = Server(app, tokens=Tokens(file))
        listening = await server.loop.create_server(server.connection, "127.0.0.1", 0)
        reader, writer = await asyncio.open_connection(*listening.sockets[0].getsockname())
        writer.write(request)
        answer = await read(reader)
        writer.close()
        listening.close()
        await server.close()
        return answer

    return play(run())


@pytest.mark.parametrize("header", ["Authorization: Bearer old", "authorization: bearer  new"])
def test_each_token_of_the_file_is_accepted(file, header):
    assert ask(file, post(call("a"), header))[0] == 200


@pytest.mark.parametrize(
    "request_",
    [
        post(call("a")),
        many("a"),
        post(call("a"), "Authorization: Bearer "),
        post(call("a"), "Authorization: Bearer ölд"),
        post(call("a"), "Authorization: Basic old"),
        post(call("a"), "Authorization: Bearer #staging"),
        b"POST / HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n",  # the answer does not wait for the body
        b"GET / HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n",
    ],
)
def test_a_request_without_a_token_is_refused(file, request_):
    status, headers, body = ask(file, request_)
    assert (status, headers["www-authenticate"]) == (401, 'Bearer realm="statefun"')
    assert b"statefun-kafka.v1/login" in body


def test_a_health_check_needs_no_token_and_learns_no_names(file):
    status, _, body = ask(file, b"GET / HTTP/1.1\r\n\r\n")
    assert (status, b"talk" in body) == (200, False)


def test_a_new_token_counts_at_once_and_a_removed_one_for_a_second(file, monkeypatch, caplog):
    now = 0.0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    tokens = Tokens(file)
    file.write_text("newer\n")
    assert tokens.allow("Bearer newer")
    file.unlink()
    now += 1.1
    assert not tokens.allow("Bearer newer")
    assert not tokens.allow("Bearer newer")
    assert caplog.text.count("all calls are refused: the token file") == 1
    file.write_text("newer\n")
    assert tokens.allow("Bearer newer")


@pytest.mark.parametrize(
    ("content", "text"), [(b"\n", "is empty"), (b"a\nBearer s3cret\n", "tokens:2: a token has"), ("s3cret".encode("utf-16"), "as UTF-8")]
)
def test_a_file_without_tokens_is_refused_at_the_start(file, content, text):
    file.write_bytes(content)
    with pytest.raises(ValueError, match=text) as refusal:
        asgi(app, token_file=file)
    assert "s3cret" not in str(refusal.value)


def test_a_server_for_asgi_demands_a_token_too(file):
    async def run(headers):
        sent = []

        async def receive():
            return {"type": "http.request", "body": call("a")}

        async def send(event):
            sent.append(event)

        await asgi(app, token_file=file)({"type": "http", "method": "POST", "headers": headers}, receive, send)
        return sent[0]["status"]

    assert [play(run(headers)) for headers in ([(b"authorization", b"Bearer new")], [(b"authorization", b"Bearer x")], [])] == [
        200,
        401,
        401,
    ]
