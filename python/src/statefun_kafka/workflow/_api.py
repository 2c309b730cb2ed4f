"""What the code of a workflow can do."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial
from types import UnionType
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar, overload
from uuid import UUID

from .._app.app import Function, Target
from .._app.context import Context
from .._app.messages import CALL, EPOCH, MILLISECOND, WAITING, Answer, Headers, Request
from .._app.service import Service
from .._app.steps import StepFunction
from .._wire.protobuf import function_head
from . import _attempts
from ._gather import gather
from ._journal import AGAIN, digest
from ._messages import Cancel, Timeout
from ._requests import begin_request
from ._run import NOTHING, Run
from ._tasks import Expired, Limit, Step, first_done
from ._values import kinds_of, name_of, pack

P = ParamSpec("P")
T = TypeVar("T")
U = TypeVar("U")
M = TypeVar("M")
if TYPE_CHECKING:
    import typing_extensions

    R = typing_extensions.TypeVar("R", default=None)  # the result of the workflow, which mypy does not infer if it is None

# A call names so many characters of the addresses that wait for it. A circle of more than fifty workflows is not found.
_CHAIN = 50 * 17


class Workflow:
    """The first parameter of a workflow. A step begins when its method is called, and takes effect once.

    The attribute id is the id of the run's address: for a record, its key.
    """

    __slots__ = ("_app", "_random", "_run", "_uuids", "id")

    def __init__(self, run: Run) -> None:
        self.id = run.id
        self._run = run
        self._app = run.definition.app
        self._random: random.Random | None = None
        self._uuids: dict[str, int] = {}  # by branch, because a retry changes the order of branches

    @property
    def replaying(self) -> bool:
        """Whether the code runs only for a replay, or to be closed. Use it to print or count a thing once, and never to choose a step.

        The module logging needs no such test: its lines are dropped meanwhile.
        """
        return self._run.tasks.is_muted()

    def now(self) -> datetime:
        """The latest time of the messages that the run has had. As ctx.now(), it is not the wall clock."""
        return EPOCH + self._run.now * MILLISECOND

    def random(self) -> random.Random:
        """Random numbers that are the same in each replay. They are no secret."""
        self._random = self._random or random.Random(self._run.journal.run)
        return self._random

    def uuid(self) -> UUID:
        """A new id, which is the same in each replay."""
        if self._run.rules == 1:
            return UUID(int=self.random().getrandbits(128), version=4)
        path = self._run.tasks.current.path
        count = self._uuids[path] = self._uuids.get(path, 0) + 1
        id = UUID(digest(f"{self._run.journal.run} uuid {path}{count}".encode(), 16), version=4)
        self._run.drawn ^= id.time_low
        return id

    def show(self, value: Any) -> None:
        """Puts a value into the status, for clients and operators. It is no step."""
        self._run.shown = value

    @overload
    def call(self, to: Target[M] | str, id: str, message: M, reply: type[T], *, again: bool = False, cancel: bool = False) -> Step[T]: ...
    @overload
    def call(self, to: Target[M] | str, id: str, message: M, reply: None, *, again: bool = False, cancel: bool = False) -> Step[None]: ...
    @overload
    def call(
        self, to: Target[M] | str, id: str, message: M, reply: UnionType, *, again: bool = False, cancel: bool = False
    ) -> Step[Any]: ...
    def call(self, to: Target[M] | str, id: str, message: Any, reply: Any, *, again: bool = False, cancel: bool = False) -> Step[Any]:
        """Sends a message to a function or a workflow, and gives its reply, which is of the class in reply.

        A workflow that has failed runs again if this run has had its failure already, and with again in any case.
        With cancel, the workflow gets a Cancel when a cancellation or a time-out interrupts the code that has called it, or awaits it.
        """
        run, kinds = self._run, kinds_of(reply, self._app.namespace)
        function = to.name if isinstance(to, Function) else str(to)
        again = again or (function, id) in run.failed_calls
        effect = None if run.skips_effects else partial(self._call, to, id, message, again)  # a replay needs none
        step = run.begin(f"call {function}/{id} {name_of(message.__class__)}", message, effect, kinds, (function, id))
        if cancel:
            self._adopt(step, function, id)
        return step

    def _adopt(self, step: Step[Any], function: str, id: str) -> None:
        tasks, called = self._run.tasks, self._app._functions.get(function_head(function))
        if called is not None and (not isinstance(called, type(self._run.definition)) or called.queue):
            why = "a plain function takes no Cancel, and in a queue it could end another run"
            raise tasks.abort(TypeError(f"leave out cancel=True, or make {function} a workflow without queue=True: {why}"))

        def cancel() -> None:
            with self.shield():
                self.send(function, id, Cancel())

        tasks.cancellers[step] = cancel
        tasks.current.children.append(step)

    def _call(self, to: Target[Any] | str, id: str, message: Any, again: bool, ctx: Context[Any], step: str) -> None:
        waiting = f"{self._run.journal.waiting} {self._run.definition.address(self.id)}"[-_CHAIN:]
        ctx.send(to, id, message, headers={CALL: step, WAITING: waiting, AGAIN: ""} if again else {CALL: step, WAITING: waiting})

    def run(self, step: StepFunction[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Step[T]:
        """Runs a function with @app.step after the commit, and gives its result. After its last attempt, it raises Failed."""
        return _attempts.begin(self._run, step, args, kwargs)

    def send(self, to: Target[M] | str, id: str, message: M) -> None:
        """Sends a message, and does not wait for a reply."""
        cls: Any = message.__class__
        name = f"send {to.name if isinstance(to, Function) else to}/{id} {name_of(cls)}"
        self._run.begin(name, message, lambda ctx, step: ctx.send(to, id, message, headers={CALL: step}))

    def request(self, service: Service | str, request: Request) -> Step[Answer]:
        """Has the worker ask a service, and gives the answer. Without a key, the request gets one of its own."""
        return begin_request(self._run, service, request)

    def publish(self, topic: str, value: Any, *, key: str | None = None, headers: Headers | None = None) -> None:
        """Writes a record, as ctx.publish does."""
        name = f"publish {topic} {key}" if key else f"publish {topic}"
        headers = None if headers is None else list(headers.items() if isinstance(headers, Mapping) else headers)
        self._run.begin(name, [value, headers] if headers else value, lambda ctx, _: ctx.publish(topic, value, key=key, headers=headers))

    @overload
    def receive(self, signal: type[T]) -> Step[T]: ...
    @overload
    def receive(self, signal: UnionType) -> Step[Any]: ...
    def receive(self, signal: Any) -> Step[Any]:
        """The next signal of a class, also one that came earlier. The step takes no signal while nobody awaits it."""
        run, kinds = self._run, kinds_of(signal, self._app.namespace)
        if not run.definition.signals.issuperset(kinds.names):
            raise TypeError(f"{kinds.label} is no signal of {run.definition.name}: add it to signals=[…]")
        step = run.begin(f"receive {kinds.label}", NOTHING, None, kinds)
        run.receives.append(step)
        run.tasks.pauses.add(step._index)
        return step

    def sleep(self, time: timedelta | datetime) -> Step[None]:
        """Waits for a time, or until a date, which needs a time zone."""
        step = self._run.timer("sleep", time)
        self._run.tasks.pauses.add(step._index)
        return step

    @contextmanager
    def timeout(self, time: timedelta | datetime) -> Iterator[None]:
        """Raises Timeout if the block still waits then. Within the block, it is a Cancelled. The steps go on, and can be awaited again."""
        run = self._run
        limits, timer = run.tasks.current.limits, run.timer("timeout", time)
        limits.append(Limit(timer, run.tasks.handling(), run.tasks.clean_ups()))
        try:
            yield
        except Expired as error:
            if error.timer is not timer:
                raise
            raise Timeout(str(error)) from None
        finally:
            limits.pop()
            run.leave(timer)

    @contextmanager
    def shield(self) -> Iterator[None]:
        """Keeps Cancelled and the time-outs of outer blocks from the block. They are raised at the first step or wait behind it."""
        task = self._run.tasks.current
        before = task.limits, task.shielded, task.spared
        task.limits, task.shielded, task.spared = [], True, True
        try:
            yield
        finally:
            task.limits, task.shielded, task.spared = before

    @overload
    async def gather(self, first: Awaitable[T], second: Awaitable[U], /, *, limit: int | None = None) -> tuple[T, U]: ...
    @overload
    async def gather(
        self, first: Awaitable[T], second: Awaitable[U], third: Awaitable[M], /, *, limit: int | None = None
    ) -> tuple[T, U, M]: ...
    @overload
    async def gather(self, *branches: Awaitable[T], limit: int | None = None) -> list[T]: ...
    async def gather(self, *branches: Awaitable[Any], limit: int | None = None) -> Any:
        """Runs steps and coroutines side by side, and gives a list of their results, as asyncio does.

        It raises the first failure only when all have ended, so that none is left half done. With a limit, so many run at a time.
        """
        return await gather(self._run, branches, limit)

    async def first(self, *steps: Step[T]) -> Step[T]:
        """The step that ends first. The others go on."""
        if not steps or not all(isinstance(each, Step) for each in steps):
            raise TypeError("wf.first takes steps, such as wf.receive(…) and wf.sleep(…), and no coroutines")
        await self._run.tasks.wait(steps)
        return first_done(steps)

    def restart(self, message: Any) -> R:  # type: ignore[type-var]
        """``return wf.restart(message)`` begins anew with an empty journal. Signals, and those who wait for the result, stay."""
        run = self._run
        run.tasks.interrupt(run.tasks.exception())  # as a step does, so that the code can undo
        run.restart = pack(message, self._app.namespace).limited("the message of wf.restart")
        if run.restart.type not in run.definition.starts:
            raise TypeError(f"{run.definition.name} does not start with a {run.restart.type}")
        return run.restart  # type: ignore[return-value]
