"""A pool of connections belongs to one process and one event loop.

Two processes that share a connection read each other's responses. Nothing here takes a lock,
because a fork can copy a lock while another thread holds it.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakKeyDictionary, WeakSet

if TYPE_CHECKING:
    import httpx2

_CONNECTIONS = 1000  # Each wait for a result holds one, so the library's 100 would soon hold up starts.

# A process can get the id of a dead ancestor, and a server that forks in C runs no hook. So both count.
_forks: list[None] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


class _Owner(NamedTuple):
    process: tuple[int, int]
    loop: asyncio.AbstractEventLoop | None


def _owner(loop: asyncio.AbstractEventLoop | None = None) -> _Owner:
    return _Owner((os.getpid(), len(_forks)), loop)


def library() -> Any:
    """httpx2 is imported late, so that a program without a client does not need it."""
    try:
        import httpx2
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError("the client needs httpx2: install that package, or statefun-kafka[client]", name="httpx2") from error
    return httpx2


def _limits() -> Any:
    return library().Limits(max_connections=_CONNECTIONS, max_keepalive_connections=20)


class Pools:
    """The pools of a blocking client. A child leaves the pool of its parent untouched."""

    def __init__(self, given: httpx2.Client | None) -> None:
        self._given, self._limits = given, _limits()
        self._pools: dict[_Owner, httpx2.Client] = {}

    def request(self, arguments: dict[str, Any]) -> httpx2.Response:
        owner = _owner()
        if self._given:
            connections = _connections_of(self._given, owner)
            return _note(connections, self._given.request(**arguments))
        pool = self._pools.get(owner) or self._pools.setdefault(owner, library().Client(limits=self._limits))
        return pool.request(**arguments)

    def close(self) -> None:
        if pool := self._pools.get(_owner()):
            pool.close()


class AsyncPools:
    """The pools of an async client. Under WSGI, each request to an async view has a loop of its own."""

    def __init__(self, given: httpx2.AsyncClient | None) -> None:
        self._given, self._limits = given, _limits()
        self._pools: dict[_Owner, tuple[httpx2.AsyncClient, AsyncGenerator[None, None]]] = {}

    async def request(self, arguments: dict[str, Any]) -> httpx2.Response:
        owner = _owner(asyncio.get_running_loop())
        if self._given:
            connections = _connections_of(self._given, owner)
            return _note(connections, await self._given.request(**arguments))
        if owner not in self._pools:
            await self._open(owner)
        return await self._pools[owner][0].request(**arguments)

    async def _open(self, owner: _Owner) -> None:
        for other in self._pools.copy():
            if other.loop and other.loop.is_closed():
                self._pools.pop(other, None)
        pool = library().AsyncClient(limits=self._limits)
        closer = _close_with_loop(pool, owner)
        self._pools[owner] = pool, closer
        await anext(closer)

    async def close(self) -> None:
        if found := self._pools.get(_owner(asyncio.get_running_loop())):
            await found[0].aclose()


async def _close_with_loop(pool: httpx2.AsyncClient, owner: _Owner) -> AsyncGenerator[None, None]:
    """A loop has no hook for its end, but asyncio.run closes the loop's generators then."""
    try:
        yield
    finally:
        if owner == _owner(owner.loop):
            await pool.aclose()


# The connections that requests have left open in the HTTP clients of the program. Several of our
# clients can share one of those.
_left_open: WeakKeyDictionary[object, dict[_Owner, WeakSet[Any]]] = WeakKeyDictionary()


def _connections_of(given: object, owner: _Owner) -> WeakSet[Any]:
    """The owner's connections in a client that was given as http=. That client cannot be copied, so it must have no others."""
    owners = _left_open.setdefault(given, {})
    for other, connections in owners.copy().items():
        if other == owner:
            continue
        if any(map(_is_open, connections)):
            what = "event loop" if other.process == owner.process else "process"
            raise RuntimeError(
                f"the client in http= has a connection of another {what}, so the request was not sent: "
                f"make one client in each {what}, or leave out http="
            )
        if other.loop and other.loop.is_closed():
            owners.pop(other, None)
    return owners.setdefault(owner, WeakSet())


def _note(connections: WeakSet[Any], response: httpx2.Response) -> httpx2.Response:
    if (stream := response.extensions.get("network_stream")) and _is_open(stream):
        connections.add(stream)
    return response


def _is_open(stream: Any) -> bool:
    socket = stream.get_extra_info("socket")
    return socket is not None and socket.fileno() >= 0
