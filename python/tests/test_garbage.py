"""The server frees the garbage of functions, however few objects it has."""

import asyncio
import gc
import selectors
import socket
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from test_server import IdleClock, call, play, post, read

import statefun_kafka as sf
from statefun_kafka._serve import task_keeper
from statefun_kafka._serve.server import Server
from statefun_kafka._serve.task_keeper import THRESHOLD, keeper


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


class Background:
    """Tasks that nothing refers to while they wait, as is so for one that reads a stream."""

    def __init__(self) -> None:
        self.answers: weakref.WeakSet[asyncio.Future[None]] = weakref.WeakSet()
        self.ended = 0

    async def wait(self) -> None:
        answer = asyncio.get_running_loop().create_future()
        self.answers.add(answer)
        await answer
        self.ended += 1

    async def start(self, count: int = 1, make: Callable[..., Any] = asyncio.create_task) -> None:
        for _ in range(count):
            make(self.wait())
        await asyncio.sleep(0)

    async def finish(self) -> int:
        for each in list(self.answers):
            each.set_result(None)
        await asyncio.sleep(0)
        return self.ended


class OwnTask(asyncio.Task[None]):
    pass


@pytest.mark.parametrize("make", [asyncio.create_task, OwnTask])
def test_a_task_that_the_program_does_not_keep_survives_while_garbage_is_freed(make: Callable[..., Any]) -> None:
    app, background, freed = sf.App("test"), Background(), asyncio.Event()

    @app.function
    async def talk(ctx: sf.Context, message: str) -> None:
        document = Document()
        weakref.finalize(document, freed.set)
        await asyncio.sleep(0.5)
        await background.start(make=make)
        await asyncio.sleep(0.5)

    async def run() -> int:
        server = await serve_one_call(app)
        await freed.wait()
        await server.close()
        return await background.finish()

    assert play(run()) == 1


@pytest.mark.parametrize("generations", [[0, 1, 2], [1], [2, 0, 1, 2]])
def test_the_tasks_of_a_loop_in_another_thread_survive(generations: list[int]) -> None:
    gc.set_threshold(THRESHOLD)
    loop, background = asyncio.new_event_loop(), Background()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        asyncio.run_coroutine_threadsafe(background.start(), loop).result()
        for each in generations:
            keeper.collect(each)
        assert asyncio.run_coroutine_threadsafe(background.finish(), loop).result() == 1
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@pytest.mark.parametrize("generation", [1, 2])
def test_a_task_survives_the_older_collections_that_python_starts(generation: int) -> None:
    gc.set_threshold(THRESHOLD)

    async def run() -> int:
        keeper.collect(0)
        background = Background()
        await background.start()
        gc.collect(generation)
        return await background.finish()

    assert play(run()) == 1


@pytest.mark.parametrize("generation", [0, 2])
def test_a_task_that_has_ended_is_freed_with_its_result(generation: int) -> None:
    gc.set_threshold(THRESHOLD)

    async def work() -> list[object]:
        return [asyncio.current_task()]

    async def run() -> None:
        keeper.collect(0)
        task = weakref.ref(asyncio.create_task(work()))
        await asyncio.sleep(0)
        assert task() is not None
        keeper.collect(generation)
        assert task() is None

    play(run())


def test_the_tasks_of_a_dropped_loop_are_freed() -> None:
    gc.set_threshold(THRESHOLD)
    loop, background = asyncio.new_event_loop(), Background()
    loop.run_until_complete(background.start())
    keeper.collect(2)
    loop.close()
    assert not background.answers


def test_tasks_that_wait_for_ever_do_not_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(task_keeper, "THRESHOLD", 10)
    monkeypatch.setattr(task_keeper, "has_own_plan", lambda: False)
    gc.set_threshold(THRESHOLD)

    async def run() -> list[int]:
        keeper.collect(2)
        background, counts = Background(), []
        for _ in range(4):
            await background.start(6)
            keeper.collect(2)
            counts.append(len(background.answers))
        return counts

    assert play(run()) == [6, 0, 6, 0]


def test_a_young_collection_does_not_look_at_old_tasks(monkeypatch: pytest.MonkeyPatch) -> None:
    gc.set_threshold(THRESHOLD)

    async def run() -> list[object]:
        background, seen = Background(), []
        await background.start(100)
        keeper.collect(2)
        with monkeypatch.context() as patch:
            patch.setattr(task_keeper, "_can_go_on", seen.append)
            keeper.collect(0)
            keeper.collect(1)
        assert await background.finish() == 100
        return seen

    assert play(run()) == []
