"""The first signal asks a server to stop, and a second one ends its wait for calls."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
import time
from collections.abc import Callable

from .._app.log import log

_DUPLICATE = 0.1  # seconds in which another signal counts as the same: the program timeout signals the process and then its group


def exit_now(number: int) -> None:
    """Ends the process with the exit code of a signal. An orderly exit would wait for the threads of functions."""
    log.warning("a second signal ends the wait: the worker repeats the calls that still run")
    os._exit(128 + number)


def stop_on_signal(again: Callable[[int], object] = exit_now, *, hangup: bool = False) -> asyncio.Event:
    """An event that SIGINT and SIGTERM set, and with hangup also the loss of the terminal. Again gets each later SIGINT or SIGTERM."""
    loop, stop = asyncio.get_running_loop(), asyncio.Event()
    first: float | None = None

    def handle(number: int, _frame: object) -> None:
        nonlocal first
        if first is None:
            first = time.monotonic()
        elif time.monotonic() - first > _DUPLICATE:
            again(number)

    numbers = () if os.name == "nt" else (signal.SIGINT, signal.SIGTERM)  # on Windows, an interrupt ends the program at once
    for number in numbers:
        loop.add_signal_handler(number, stop.set)
        signal.signal(number, handle)  # This runs also while a function blocks the loop, which still hears of the signal by its socket.
    if hangup and signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as it is under nohup
        loop.add_signal_handler(signal.SIGHUP, stop.set)
    if numbers:
        reset_signals_in_forks(*numbers)
    return stop


def reset_signals_in_forks(*numbers: int) -> None:
    """Keeps the present handlers of the signals from the processes that a step or a function forks.

    Such a process shares the socket by which the loop hears of signals. So the SIGTERM with which multiprocessing ends a process would
    stop the server, and not that process.
    """
    handlers, forking = {number: signal.getsignal(number) for number in numbers}, threading.local()

    def block() -> None:  # The signal may come before the child has run.
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    def reset() -> None:
        for number, handler in handlers.items():
            if signal.getsignal(number) is handler:
                signal.set_wakeup_fd(-1)
                # Ctrl-C reaches all processes of the terminal, and their work is to end within the drain.
                signal.signal(number, (lambda *_: None) if number == signal.SIGINT else signal.SIG_DFL)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=reset)
