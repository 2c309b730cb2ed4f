"""Runs the real worker for a test, with the functions in the test's own process."""

from __future__ import annotations

import asyncio
import copy
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import AsyncExitStack, suppress
from functools import cached_property
from pathlib import Path
from typing import Any, Self

import msgspec

from .._app.app import App
from .._app.attempts import Attempts
from .._app.listeners import Listeners
from .._app.log import log
from .._app.module import Addresses, write
from .._app.steps import Report, StepFunction
from .._serve.server import Server, listen
from ..client import AsyncClient, Client
from ..client._operations import Duration
from ..client._pools import library

__all__ = ["LocalWorker"]

_PATIENCE = 60  # seconds, for a busy machine
_FREE_PORT = "127.0.0.1:0"
_COMMAND = (sys.executable, "-m", "statefun_kafka")


class _MockedAttempts(Attempts):
    def __init__(self, app: App, fakes: Mapping[str, Callable[..., Any]]) -> None:
        super().__init__(app.steps, app._hooks)
        self._fakes = fakes
        self._failed_assertion: AssertionError | None = None

    async def run(self, body: bytes, fakes: Mapping[str, Callable[..., Any]], listeners: Listeners | None = None) -> Report:
        try:
            return await super().run(body, self._fakes, listeners)
        except AssertionError as error:
            self._failed_assertion = self._failed_assertion or error
            return Report(0, error=f"AssertionError: {error}", final=True)

    async def close(self) -> None:
        """Cancels the steps that still run. A failed assertion of a fake fails the test, even if the workflow has caught the failure."""
        tasks = [each.task for each in self.running.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._failed_assertion:
            raise self._failed_assertion


class LocalWorker:
    """A worker with an empty Kafka in memory, on free ports. Its clock is the real one.

    In a ``with`` block, the functions run in another thread. In an ``async with`` block, they run on the event loop of the test, and so
    can share its connections.
    """

    def __init__(self, app: App, *flags: str, timeout: Duration = _PATIENCE) -> None:
        """The flags are those of ``statefun-kafka dev``, such as "--module", "overrides.yaml". The time-out is that of the clients."""
        self._app, self._flags, self._timeout = app, flags, timeout
        self._fakes: dict[str, Callable[..., Any]] = {}
        self._addresses: dict[str, str] = {}
        self._stack = AsyncExitStack()

    @property
    def url(self) -> str:
        """The URL for web clients."""
        return f"http://{self._address('listen')}"

    @property
    def admin_url(self) -> str:
        """The URL of the admin API and the console."""
        return f"http://{self._address('admin')}"

    @property
    def brokers(self) -> str:
        """The address for Kafka clients."""
        return self._address("broker")

    @cached_property
    def client(self) -> Client:
        """A client that may also list runs."""
        http = self._stack.enter_context(library().Client(trust_env=False))
        return Client(self._app, self.url, admin_url=self.admin_url, timeout=self._timeout, http=http)

    @cached_property
    def async_client(self) -> AsyncClient:
        """The same for asyncio. It keeps no connection, so that one event loop after the other can use it."""
        http = library().AsyncClient(trust_env=False, limits=library().Limits(max_keepalive_connections=0))
        return AsyncClient(self._app, self.url, admin_url=self.admin_url, timeout=self._timeout, http=http)

    def mock(self, step: StepFunction[..., Any], fake: Callable[..., Any]) -> None:
        """Runs the fake, a def or an async def, in place of a step. An AssertionError of the fake is raised when the worker stops."""
        if not isinstance(step, StepFunction) or step.declaration.name not in self._app.steps or not callable(fake):
            raise TypeError("mock takes a step of the App and a function: write, for example, worker.mock(charge, lambda *_: RESULT)")
        self._fakes[step.declaration.name] = fake

    def _address(self, name: str) -> str:
        if not self._addresses:
            raise RuntimeError("the worker does not run: write with LocalWorker(app) as worker")
        if name not in self._addresses:
            raise LookupError("the application takes no web clients: give a workflow web=True, or a function web=[…] or read=[…]")
        return self._addresses[name]

    def __enter__(self) -> Self:
        started: Future[Self] = Future()
        self._stop: Future[None] = Future()
        self._stopped: Future[None] = Future()

        async def serve() -> None:
            async with self:
                started.set_result(self)
                await asyncio.wrap_future(self._stop)

        def work() -> None:
            try:
                asyncio.run(serve())
                self._stopped.set_result(None)
            except BaseException as error:
                (self._stopped if started.done() else started).set_exception(error)

        threading.Thread(target=work, name="statefun-functions", daemon=True).start()
        return started.result()

    def __exit__(self, *_: object) -> None:
        self._stop.set_result(None)
        self._stopped.result()

    async def __aenter__(self) -> Self:
        async with AsyncExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="statefun-kafka-")))
            module = folder / "module.yaml"
            module.write_text(write(self._app, Addresses(await self._serve(stack), web=_FREE_PORT), with_places=True), encoding="utf-8")
            flags = [f"--module={module}", f"--state-dir={folder / 'state'}", "--log-format=json", "--watch=false"]
            flags += [f"--{name}-addr={_FREE_PORT}" for name in ("broker", "admin", "registry")]
            await self._start(stack, [*flags, *self._flags])
            self._stack = stack.pop_all()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._addresses = {}
        await self._stack.aclose()

    async def _serve(self, stack: AsyncExitStack) -> str:
        self._app.functions()
        self._app.names_mistakes = True
        served = copy.copy(self._app)  # with attempts of its own, so that a test kit or another worker has other fakes
        attempts = served._attempts = _MockedAttempts(served, self._fakes)
        server, listener = Server(served), stack.enter_context(listen("127.0.0.1", 0))
        stack.push_async_callback(server.close, 1)
        stack.push_async_callback(attempts.close)
        stack.callback((await server.loop.create_server(server.connection, sock=listener)).close)
        return f"http://127.0.0.1:{listener.getsockname()[1]}/"

    async def _start(self, stack: AsyncExitStack, flags: list[str]) -> None:
        pipe = subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            *_COMMAND, "dev", *flags, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, env=_environment(), limit=1 << 24
        )
        assert process.stdout
        output = _Output()
        reading = asyncio.create_task(output.read(process.stdout))

        @stack.push_async_callback
        async def stop() -> None:
            with suppress(ProcessLookupError):
                process.kill()  # Nothing of it is kept, so a drain would only cost time.
            assert process.stdin
            process.stdin.close()
            await asyncio.gather(process.wait(), reading)

        await asyncio.wait([output.ready, reading], timeout=_PATIENCE, return_when=asyncio.FIRST_COMPLETED)
        if not output.ready.done():
            raise RuntimeError("\n".join(["the worker has not started:", *output.first_lines]))
        self._addresses = output.addresses


class _Output:
    """Finds the addresses in the worker's log, and logs its warnings, which pytest shows if the test fails."""

    def __init__(self) -> None:
        self.ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.addresses: dict[str, str] = {}
        self.first_lines: list[str] = []

    async def read(self, stream: asyncio.StreamReader) -> None:
        async for data in stream:
            line, entry = data.decode(errors="replace").rstrip(), {}
            with suppress(msgspec.DecodeError):
                entry = msgspec.json.decode(line, type=dict[str, Any])
            if entry.get("level") in ("WARN", "ERROR") or (self.ready.done() and not entry):
                log.warning("the worker says: %s", line)
            if not self.ready.done():
                self.first_lines.append(line)
                self.addresses = {name: entry[name] for name in ("broker", "admin", "listen") if name in entry} | self.addresses
                if entry.get("msg") == "partitions run":
                    self.ready.set_result(None)


def _environment() -> dict[str, str]:
    """The settings of a real deployment stay out. The worker ends with its standard input, even if the test is killed."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("STATEFUN_")}
    paths = [os.environ.get("PYTHONPATH"), str(Path(__file__).parents[2])]
    return inherited | {"PYTHONPATH": os.pathsep.join(filter(None, paths)), "_STATEFUN_KAFKA_STOP_WITH_INPUT": "1"}
