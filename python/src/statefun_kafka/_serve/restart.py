"""Serves functions with one process, which starts again if stuck threads have all places of a step."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import sys
from collections.abc import Callable
from pathlib import Path

from .._app.app import App
from .._app.log import log
from .calls import Handler
from .server import default_drain, listen, run
from .stop import stop_on_signal
from .tokens import Tokens

_LISTENER = "_STATEFUN_LISTENER"  # the descriptor of the socket, which stays open so that no connection is refused
_LOOK = 0.25  # seconds between two looks for a moment at which a restart cuts nothing off
_QUIET = 3.0  # seconds without a long attempt. The gap between two long attempts of a queue is shorter.
_PATIENCE = 15.0  # such seconds, after which it stops looking for a moment without any attempt


def serve_alone(load: Callable[[], Handler], host: str, port: int, token_file: str | None, drain: float | None) -> None:
    """Serves until a signal comes."""
    inherited = os.environ.pop(_LISTENER, None)
    folder, environment = Path.cwd(), dict(os.environ)  # The program may change both.
    if inherited:
        os.set_inheritable(int(inherited), False)
    handler = load()
    tokens = None if token_file is None else Tokens(token_file)

    async def main() -> None:
        signalled, stop = stop_on_signal(), asyncio.Event()
        listener = socket.socket(fileno=int(inherited)) if inherited else listen(host, port)
        serving = asyncio.create_task(run(handler, listener, stop, tokens, default_drain(handler) if drain is None else drain))
        reasons: list[asyncio.Task[object]] = [asyncio.create_task(signalled.wait())]
        if isinstance(handler, App) and os.name != "nt":
            reasons.append(asyncio.create_task(_until_restart(handler)))
        await asyncio.wait([serving, *reasons], return_when=asyncio.FIRST_COMPLETED)
        stop.set()
        if signalled.is_set() or serving.done():
            await serving
            return
        log.error("stuck threads have all places of a step or a batch function, so this process starts again")
        with listener.dup() as kept:
            await serving
            if not signalled.is_set():
                _start_again(kept, folder, environment)

    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main())


async def _until_restart(app: App) -> None:
    """The other steps and the functions still work, so the restart waits until no long attempt runs."""
    attempts, quiet = app._attempts_here(), 0.0
    while quiet < (_PATIENCE if attempts.running else _QUIET):  # An attempt that has just begun may be a long one.
        await attempts.until_stuck()
        await asyncio.sleep(_LOOK)
        long_attempt = any(each.beats > 1 for each in attempts.running.values())
        quiet = quiet + _LOOK if attempts.stuck() and not long_attempt else 0


def _start_again(listener: socket.socket, folder: Path, environment: dict[str, str]) -> None:
    """Only exec ends threads and keeps the process id, which a supervisor knows."""
    listener.set_inheritable(True)
    os.chdir(folder)
    sys.stdout.flush()
    os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment | {_LISTENER: str(listener.fileno())})
