"""The server frees the garbage of functions, however few objects it has."""

import asyncio
import gc
import selectors
import socket
import sys
import time
import weakref
from collections.abc import Callable, Iterator

import pytest
from test_server import IdleClock, call, play, post, read

import statefun_kafka as sf
from statefun_kafka._serve.server import Server


@pytest.fixture(autouse=True)
def _default_collector() -> Iterator[None]:
    before = gc.get_threshold()
    gc.set_threshold(700)
    yield
    gc.set_threshold(*before)
    gc.enable()


@pytest.fixture(autouse=True)
def _no_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """The clock of the loop jumps to its next timer."""

    def select(clock: IdleClock, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = selectors.DefaultSelector.select(clock, 0)
        clock.now += 0 if ready else timeout or 0
        return ready

    monkeypatch.setattr(IdleClock, "select", select)


class Document:
    def __init__(self) -> None:
        self.parent = self


async def serve_one_call(app: sf.App) -> Server:
    """The sockets are a pair, so what is written can be read before the clock jumps."""
    server, (ours, theirs) = Server(app), socket.socketpair()
    await server.loop.connect_accepted_socket(server.connection, theirs)
    reader, writer = await asyncio.open_connection(sock=ours)
    writer.write(post(call("a")))
    assert (await read(reader))[0] == 200
    writer.close()
    return server


@pytest.mark.parametrize("seconds", [0, 0.1, 1.5])
def test_garbage_is_freed_also_if_it_was_held_over_an_await(seconds: float) -> None:
    app, freed = sf.App("test"), asyncio.Event()

    @app.function
    async def talk(ctx: sf.Context, message: str) -> None:
        document = Document()
        weakref.finalize(document, freed.set)
        await asyncio.sleep(seconds)

    async def run() -> None:
        server = await serve_one_call(app)
        await freed.wait()
        await server.close()

    play(run())


def collections(monkeypatch: pytest.MonkeyPatch, busy: float, idle: float = 0, scan: float = 0, garbage: float = 0) -> list[int]:
    """The generations that the server collects during one call and after it.

    A full collection takes the seconds of scan, and those of garbage unless it follows another one.
    """
    app, generations = sf.App("test"), []
    spent: list[float] = []

    def collect(generation: int) -> None:
        if generation == 2:
            spent.append(scan if generations[-1:] == [2] else scan + garbage)
        generations.append(generation)

    monkeypatch.setattr(gc, "collect", collect)
    monkeypatch.setattr(time, "thread_time", lambda: sum(spent))

    @app.function
    async def talk(ctx: sf.Context, message: str) -> None:
        await asyncio.sleep(busy)

    async def run() -> None:
        server = await serve_one_call(app)
        await asyncio.sleep(idle)
        await server.close()

    play(run())
    return generations


def test_a_large_heap_is_seldom_looked_at(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "getallocatedblocks", lambda: 10_000_000)
    assert collections(monkeypatch, busy=20).count(2) == 1


def test_a_heap_that_the_count_of_objects_misses_is_seldom_looked_at(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "getallocatedblocks", lambda: 0)
    assert collections(monkeypatch, busy=15, scan=0.3).count(2) == 3  # one of them to measure


def test_much_garbage_puts_off_no_collection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "getallocatedblocks", lambda: 0)
    assert collections(monkeypatch, busy=15, scan=0.01, garbage=0.3).count(2) >= 14


def test_an_idle_server_stops_collecting(monkeypatch: pytest.MonkeyPatch) -> None:
    generations = collections(monkeypatch, busy=0, idle=30)
    assert generations.index(2) == len(generations) - 1


@pytest.mark.parametrize("choose", [gc.disable, lambda: gc.set_threshold(50_000)], ids=["disable", "threshold"])
def test_a_program_keeps_its_own_setting(monkeypatch: pytest.MonkeyPatch, choose: Callable[[], None]) -> None:
    choose()
    assert collections(monkeypatch, busy=2) == []
