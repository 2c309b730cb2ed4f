"""No process and no event loop uses the connection of another. client_test.go runs this file."""

import asyncio
import multiprocessing
import queue
import threading
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count

import httpx2
import pytest
import statefun_kafka as sf
from statefun_kafka.client import AsyncClient, Client
from statefun_kafka.workflow import Workflow

pytestmark = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")

app = sf.App("shop")


@app.workflow(read=["status"])
async def order(wf: Workflow, start: str) -> None:
    pass


@dataclass
class Server:
    url: str
    closed: queue.Queue[int]


@pytest.fixture
def server(monkeypatch):
    """Answers with the number of the connection, as the steps of a status."""
    monkeypatch.setenv("no_proxy", "*")
    numbers, closed = count(1), queue.Queue()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self):
            self.number = next(numbers)
            with suppress(ConnectionError):
                super().handle()
            closed.put(self.number)

        def do_GET(self):
            body = b'{"status": {"state": "running", "steps": %d}}' % self.number
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as http:
        threading.Thread(target=http.serve_forever, args=[0.01]).start()
        yield Server(f"http://127.0.0.1:{http.server_port}", closed)
        http.shutdown()


def in_child(work):
    context = multiprocessing.get_context("fork")
    results = context.Queue()

    def report():
        try:
            results.put(work())
        except RuntimeError as error:
            results.put(str(error))

    child = context.Process(target=report)
    child.start()
    child.join()
    assert child.exitcode == 0
    return results.get()


def test_a_handle_from_before_a_fork_gets_a_new_connection(server):
    with Client(app, server.url) as client:
        run = client.workflow(order, "o")
        assert [run.status().steps, in_child(lambda: run.status().steps), in_child(client.close)] == [1, 2, None]
        assert run.status().steps != 2


def test_each_loop_has_a_connection_that_ends_with_it(server):
    run = AsyncClient(app, server.url).workflow(order, "o")
    for number in (1, 2, 3):
        assert asyncio.run(run.status()).steps == server.closed.get(timeout=60) == number


def test_a_given_client_is_refused_only_with_a_connection_of_another_process(server):
    with httpx2.Client() as http:
        one, other = (Client(app, server.url, http=http).workflow(order, "o") for _ in range(2))
        assert [in_child(one.status).steps, one.status().steps] == [1, 2]
        assert "connection of another process" in in_child(other.status)


@pytest.mark.parametrize("kept", [0, 1])
def test_a_given_client_is_refused_only_with_a_connection_of_another_loop(server, kept):
    http = httpx2.AsyncClient(limits=httpx2.Limits(max_keepalive_connections=kept))
    run = AsyncClient(app, server.url, http=http).workflow(order, "o")
    with asyncio.Runner() as first:
        first.run(run.status())
        if kept:
            with pytest.raises(RuntimeError, match="connection of another event loop"):
                asyncio.run(run.status())
        else:
            assert asyncio.run(run.status()).steps == 2
        first.run(http.aclose())
