"""What the code of a workflow can do."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial
from types import UnionType
from typing import TYPE_CHECKING, Any, Never, ParamSpec, TypeAlias, TypeVar, overload
from uuid import UUID

from msgspec.structs import replace

from ..._app.app import Function, Target
from ..._app.context import Context
from ..._app.functions import Accepted
from ..._app.messages import CALL, EPOCH, MILLISECOND, VERSION, WAITING, Answer, Headers, Request
from ..._app.service import Service
from ..._app.steps import StepFunction
from ..._app.types import as_message
from ..._wire.protobuf import function_head
from .._cpython.discarded import refuse_discarded
from .._definition import Code, Definition, SameSteps
from .._format.journal import AGAIN, ANEW, digest
from .._format.names import StepName
from .._format.rules import ANEW_VERSION
from .._format.values import kinds_of, name_of, pack
from .._messages import Cancel, Status, Timeout
from .cancellation import Expired
from .gather import gather
from .records import Deadline, StepRecord
from .run import Run, Step, awaited_record

P = ParamSpec("P")
T = TypeVar("T")
U = TypeVar("U")
M = TypeVar("M")
if TYPE_CHECKING:
    import typing_extensions

    # The result of the workflow. mypy infers a lone variable from arguments only, but one in a
    # union also from the place of the call. Without the alias, it would drop Never too early.
    R = typing_extensions.TypeVar("R", default=None)
    Restarted: TypeAlias = R | Never  # noqa: RUF020

# A call names so many characters of the addresses that wait for it. A circle of more than fifty workflows is not found.
_CHAIN = 50 * 17


class Workflow:
    """The first parameter of a workflow. A step begins when its method is called, and takes effect once.

    The attribute id is the id of the run's address: for a record, its key.
    """

    __slots__ = ("_app", "_random", "_run", "_uuids", "id")

    def __init__(self, run: Run) -> None:
        self.id = run.recorder.id
        self._run = run
        self._app = run.recorder.definition.app
        self._random: random.Random | None = None
        self._uuids: dict[str, int] = {}  # by branch, because a retry changes the order of branches

    @property
    def replaying(self) -> bool:
        """Whether the code runs only for a replay, or to be closed. Use it to print or count a thing once, and never to choose a step.

        The module logging needs no such test: its lines are dropped meanwhile.
        """
        return self._run.scheduler.is_muted()

    def now(self) -> datetime:
        """The latest time of the messages that the run has had. As ctx.now(), it is not the wall clock."""
        return EPOCH + self._run.recorder.now * MILLISECOND

    def random(self) -> random.Random:
        """Random numbers that are the same in each replay. They are no secret."""
        self._random = self._random or random.Random(self._run.recorder.journal.run)
        return self._random

    def uuid(self) -> UUID:
        """A new id, which is the same in each replay."""
        if not self._run.rules.uuids_by_branch:
            return UUID(int=self.random().getrandbits(128), version=4)
        path = self._run.scheduler.current.path
        count = self._uuids[path] = self._uuids.get(path, 0) + 1
        id = UUID(digest(f"{self._run.recorder.journal.run} uuid {path}{count}".encode(), 16), version=4)
        self._run.determinism.note_uuid(id.time_low)
        return id

    def show(self, value: Any) -> None:
        """Puts a value into the status, for clients and operators. It is no step."""
        self._run.show(value)

    @overload
    def call(  # type: ignore[overload-overlap]
        self, to: Callable[[M], Accepted[T]] | str, id: str, message: M, reply: type[T], *, again: bool = False, cancel: bool = False
    ) -> Step[T]: ...
    @overload
    def call(
        self, to: Callable[[M], Accepted[int]], id: str, message: M, reply: type[float], *, again: bool = False, cancel: bool = False
    ) -> Step[float]: ...
    @overload
    def call(
        self, to: Target[Status], id: str, message: Status, reply: type[Status], *, again: bool = False, cancel: bool = False
    ) -> Step[Status]: ...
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
        run, kinds = self._run, kinds_of(reply, self._app.namespace, of_workflow=reply is not Any)
        function = to.name if isinstance(to, Function) else str(to)
        if kinds.returned and not isinstance(self._app._functions.get(function_head(function)), Definition | None):
            raise TypeError(f"{kinds.label} cannot be a message, and so no reply of the plain function {function}: use a dataclass")
        again, message = again or (function, id) in run.failed_callees, as_message(message)
        effect = None if run.recorder.replaying and not run.recorder.resends else partial(self._call, to, id, message, again)
        step = run.begin(StepName("call", f"{function}/{id}", name_of(message.__class__)), kinds, message, effect, (function, id))
        if cancel:
            self._adopt(step, function, id)
        return Step(run, step)

    def _adopt(self, step: StepRecord, function: str, id: str) -> None:
        scheduler, called = self._run.scheduler, self._app._functions.get(function_head(function))
        if called is not None and (not isinstance(called, Definition) or called.queue):
            why = "a plain function takes no Cancel, and in a queue it could end another run"
            raise scheduler.abort(TypeError(f"leave out cancel=True, or make {function} a workflow without queue=True: {why}"))

        def cancel() -> None:
            with self.shield():
                self.send(function, id, Cancel())

        step.cancel_callee = cancel
        scheduler.current.children.append(step)

    def _call(self, to: Target[Any] | str, id: str, message: Any, again: bool, ctx: Context[Any], tag: str) -> None:
        waiting = f"{self._run.recorder.journal.waiting} {self._run.recorder.definition.address(self.id)}"[-_CHAIN:]
        self._send(ctx, to, id, message, {CALL: tag, WAITING: waiting, AGAIN: ""} if again else {CALL: tag, WAITING: waiting})

    def _send(self, ctx: Context[Any], to: Target[Any] | str, id: str, message: Any, headers: dict[str, str]) -> None:
        """A start names the version of its workflow, because an older server would drop new fields."""
        called = self._app._functions.get(to.head if isinstance(to, Function) else function_head(str(to)))
        if isinstance(called, Definition) and called.is_numbered_start(message):
            headers[VERSION] = str(called.version)
        if anew := self._run.recorder.journal.anew:
            headers[ANEW], headers[VERSION] = anew, ANEW_VERSION + headers.get(VERSION, "1")
        ctx.send(to, id, message, headers=headers)

    def run(self, step: StepFunction[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Step[T]:
        """Runs a function with @app.step after the commit, and gives its result. After its last attempt, it raises Failed."""
        if not isinstance(step, StepFunction):
            raise TypeError(f"{step!r} is no step: declare the function with @app.step, and write wf.run(function, argument, …)")
        record = self._run.begin(StepName("run", step.label), kinds_of(None, self._app.namespace))
        if record.index >= 0:
            if self._run.determinism.comparison and self._run.recorder.replaying:
                self._run.determinism.compare(record.index, step.declaration, args, kwargs)
            self._run.attempts.start(record, step, args, kwargs)
        return Step(self._run, record)

    def send(self, to: Target[M] | str, id: str, message: M) -> None:
        """Sends a message, and does not wait for a reply."""
        message = as_message(message)
        cls: Any = message.__class__
        name = StepName("send", f"{to.name if isinstance(to, Function) else to}/{id}", name_of(cls))
        self._run.begin(name, None, message, lambda ctx, tag: self._send(ctx, to, id, message, {CALL: tag}))

    def request(self, service: Service | str, request: Request) -> Step[Answer]:
        """Has the worker ask a service, and gives the answer. Without a key, the request gets one of its own."""
        if request.tag is not None or not request.answer:
            raise ValueError("a request of a workflow has neither tag= nor answer=: use a variable, and leave out await for no answer")

        def effect(ctx: Context[Any], tag: str) -> None:
            ctx.request(service, replace(request, key=request.key or ctx.message.id, tag=tag))

        run, name = self._run, self._app._service_name(service)
        step = run.begin(StepName("request", name, f"{request.path}".rstrip()), kinds_of(Answer, self._app.namespace), request, effect)
        declared = self._app.services.get(name)  # the worker cannot tell a declared perAddress of 1 from its default
        step.may_overlap = run.rules.requests_overlap and not (declared and "perAddress" in declared.keys)
        return Step(run, step)

    def publish(self, topic: str, value: Any, *, key: str | None = None, headers: Headers | None = None) -> None:
        """Writes a record, as ctx.publish does."""
        headers = None if headers is None else list(headers.items() if isinstance(headers, Mapping) else headers)
        name, content = StepName("publish", topic, key or ""), [value, headers] if headers else value
        self._run.begin(name, None, content, lambda ctx, _: ctx.publish(topic, value, key=key, headers=headers))

    @overload
    def receive(self, signal: type[T]) -> Step[T]: ...
    @overload
    def receive(self, signal: UnionType) -> Step[Any]: ...
    def receive(self, signal: Any) -> Step[Any]:
        """The next signal of a class, also one that came earlier. The step takes no signal while nobody awaits it."""
        run, kinds = self._run, kinds_of(signal, self._app.namespace)
        if not run.recorder.definition.signals.issuperset(kinds.names):
            raise TypeError(f"{kinds.label} is no signal of {run.recorder.definition.name}: add it to signals=[…]")
        if not self._run.recorder.replaying:
            refuse_discarded("receive")
        return Step(run, run.begin_receive(kinds))

    def sleep(self, time: timedelta | datetime) -> Step[None]:
        """Waits for a time, or until a date, which needs a time zone."""
        if not self._run.recorder.replaying:
            refuse_discarded("sleep")
        return Step(self._run, self._run.begin_timer("sleep", time))

    @contextmanager
    def timeout(self, time: timedelta | datetime) -> Iterator[None]:
        """Raises Timeout if the block still waits then. Within the block, it is a Cancelled.

        What the block has sent goes on. A wf.run of the block asks for no further attempt, unless the code awaits it again.
        """
        run = self._run
        deadlines, timer = run.scheduler.current.deadlines, run.begin_timer("timeout", time)
        deadlines.append(Deadline(timer, run.cancellation.handling(), run.cancellation.finally_depth()))
        try:
            yield
        except Expired as error:
            if error.timer is not timer:
                raise
            raise Timeout(str(error)) from None
        finally:
            deadlines.pop()
            run.leave_timeout(timer)

    @contextmanager
    def shield(self) -> Iterator[None]:
        """Keeps Cancelled and the time-outs of outer blocks from the block. They are raised at the first step or wait behind it."""
        branch = self._run.scheduler.current
        before = branch.deadlines, branch.shielded, branch.defers_cancel
        branch.deadlines, branch.shielded, branch.defers_cancel = [], True, True
        try:
            yield
        finally:
            branch.deadlines, branch.shielded, branch.defers_cancel = before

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
        records = tuple(map(awaited_record, steps))
        await self._run.cancellation.wait(records)
        return steps[min((each.done, index) for index, each in enumerate(records) if each.done)[1]]

    def restart(self, message: Any) -> Restarted[R]:
        """``return wf.restart(message)`` begins anew with an empty journal. Signals, and those who wait for the result, stay."""
        run = self._run
        run.cancellation.interrupt(run.scheduler.exception())  # as a step does, so that the code can compensate
        run.restart_with(start := pack(message, self._app.namespace).limited("the message of wf.restart"))
        if start.type not in run.recorder.definition.starts:
            raise TypeError(f"{run.recorder.definition.name} does not start with a {start.type}")
        return start  # type: ignore[return-value]


def same_steps(code: Code | None = None) -> Callable[[Workflow, Any], Awaitable[object]]:
    """For ``earlier``: the code fits a run that has taken the same steps, even if they have sent other values.

    Without an argument, the code is that of the workflow itself. A run takes it only if no other version fits. The run goes on with the
    values that the code computes now, so a refund can differ from its charge.
    """
    return SameSteps(code)
