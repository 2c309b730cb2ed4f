"""The client for asyncio."""

# A time-out of the client says what has become of the message, which asyncio.timeout cannot.
# ruff: noqa: ASYNC109

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from types import UnionType
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar, overload

from .._app.app import App, Function, Target
from .._app.workflows import WorkflowFunction
from ._exchange import Workers
from ._http import run_async
from ._operations import Duration, Id, Operations, RunOperations
from ._pools import AsyncPools
from ._runs import RunInfo, RunState, RunStatus

if TYPE_CHECKING:
    import httpx2

M = TypeVar("M")
S = TypeVar("S")
R = TypeVar("R")
G = TypeVar("G")


class AsyncClient:
    """Reaches what an application has opened with web= and read=. Tasks, event loops and forked processes can share one client."""

    def __init__(
        self,
        app: App,
        url: str | Sequence[str],
        *,
        token: str | None = None,
        admin_url: str | Sequence[str] | None = None,
        admin_token: str | None = None,
        timeout: Duration = timedelta(seconds=30),
        http: httpx2.AsyncClient | None = None,
    ) -> None:
        """The URL is that of the HTTP ingress, at one worker or several. Only runs needs the admin address.

        Each operation repeats its request for the time-out. For certificates or a proxy, give an HTTP client, which you close yourself.
        """
        self._operations = Operations(app, Workers(url, token), Workers(admin_url, admin_token) if admin_url else None, timeout)
        self._pools = AsyncPools(http)

    def workflow(self, workflow: WorkflowFunction[S, R, G], id: Id) -> AsyncWorkflowHandle[S, R, G]:
        """The handle for the run with this id. This makes no request."""
        return AsyncWorkflowHandle(self._pools, self._operations.workflow(workflow, id))

    async def send(self, to: Target[M], id: Id, message: M, *, key: Id | None = None) -> None:
        """Returns when the message is committed, also while the function is down. Messages with one key take effect once."""
        await run_async(self._pools, self._operations.send(to, id, message, key))

    @overload
    async def call(
        self, to: Target[M], id: Id, message: M, reply: type[R], *, key: Id | None = None, timeout: Duration | None = None
    ) -> R: ...

    @overload
    async def call(
        self, to: Target[M], id: Id, message: M, reply: UnionType, *, key: Id | None = None, timeout: Duration | None = None
    ) -> Any: ...

    async def call(self, to: Target[M], id: Id, message: M, reply: Any, *, key: Id | None = None, timeout: Duration | None = None) -> Any:
        """Sends a message, and returns what the function gives to ctx.reply. Reply is the class of that, or a union."""
        return await run_async(self._pools, self._operations.call(to, id, message, reply, key, timeout))

    async def state(self, function: Function[Any], id: Id, cls: type[R]) -> R:
        """Reads the committed state. Each field of the class must be in read=, and one without a value has its default."""
        state: R = await run_async(self._pools, self._operations.state(function, id, cls))
        return state

    async def runs(self, workflow: WorkflowFunction, *, state: RunState | None = None, prefix: str = "", limit: int = 100) -> list[RunInfo]:
        """The newest runs that are under way or still kept, with ids that begin with the prefix."""
        return await run_async(self._pools, self._operations.runs(workflow, state, prefix, limit))

    async def close(self) -> None:
        """Closes the connections."""
        await self._pools.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncWorkflowHandle(Generic[S, R, G]):
    """One id of a workflow, with the types of its start, its result and its signals."""

    id: str

    def __init__(self, pools: AsyncPools, operations: RunOperations) -> None:
        self._pools, self._operations, self.id = pools, operations, operations.id

    async def start(self, start: S, *, key: Id | None = None) -> Self:
        """Returns when the workflow has accepted the start. If the run of this id has had another start, it raises Refused."""
        await run_async(self._pools, self._operations.start(start, key))
        return self

    async def signal(self, signal: G, *, key: Id | None = None, before_start: bool = False) -> None:
        """Returns when the run has the signal. It raises Refused if the run has ended, or if there is none and before_start is false."""
        await run_async(self._pools, self._operations.signal(signal, key, before_start))

    async def result(self, *, timeout: Duration | None = None) -> R:
        """Waits for the end of the run. It raises Failed or its subclass RunCancelled without a result, and Pending after the time-out."""
        result: R = await run_async(self._pools, self._operations.result(timeout))
        return result

    async def call(self, start: S, *, key: Id | None = None, timeout: Duration | None = None) -> R:
        """Starts the run and waits for its result. With queue=True, only this gives the result of a certain start."""
        result: R = await run_async(self._pools, self._operations.call(start, key, timeout))
        return result

    async def status(self) -> RunStatus:
        """Where the run stands. The state is "unknown" if there is no run."""
        return await run_async(self._pools, self._operations.status())

    async def cancel(self, *, key: Id | None = None, again: bool = False) -> None:
        """Returns when the run has got the Cancel. It may still be undoing its steps then.

        A repeat changes nothing. With again=True, the run gets one more Cancel, which ends a sleep or a receive of that compensation.
        """
        await run_async(self._pools, self._operations.cancel(key, again))

    async def restart(self, *, key: Id | None = None) -> None:
        """Returns when a failed or cancelled run has begun anew, with new idempotency keys. The workflow needs Restart in web=."""
        await run_async(self._pools, self._operations.restart(key))
