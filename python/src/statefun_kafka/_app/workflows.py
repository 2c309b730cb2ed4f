"""A workflow as its callers and type checkers see it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, Literal, Protocol, TypedDict

from .functions import Accepted, Function
from .inputs import Missed, Receivers
from .topics import Topics
from .types import Value

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    from ..workflow import Cancel, Done, Restart, Result, Retry, Status, Workflow

    # Without covariance, mypy would take a list of different workflows for one of objects.
    S = TypeVar("S", default=Any, covariant=True)
    R = TypeVar("R", default=Any, covariant=True)
    G = TypeVar("G", default=Any, covariant=True)
    E = TypeVar("E", default=Any, covariant=True)
else:
    from typing import TypeVar

    S = TypeVar("S")
    R = TypeVar("R")
    G = TypeVar("G")
    E = TypeVar("E")


class WorkflowFunction(Function[Any], Generic[S, R, G]):
    """A workflow that messages can be sent to, with the types of its start, its result and its signals.

    ``WorkflowFunction[Place, Receipt, Approve]("shop/order")`` is one of another program.
    """

    __slots__ = ()

    if TYPE_CHECKING:

        def __call__(  # type: ignore[override]
            self, message: S | G | Cancel | Restart | Result | Retry | Status | Value, /
        ) -> Accepted[R | Done | Value]: ...


class WorkflowDecorator(Protocol[G, E]):
    """What @app.workflow(…) gives. G is the type of the signals, and E that of the results of earlier versions."""

    def __call__(self, code: Callable[[Workflow, S], Awaitable[R]], /) -> WorkflowFunction[S, R | E, G]: ...


class WorkflowOptions(TypedDict, total=False):
    """The arguments of @app.workflow that leave the types of the workflow as they are."""

    topic: Topics
    web: type | Iterable[type] | Literal[True]
    read: str | Iterable[str]
    version: int
    queue: bool
    keep: timedelta
    keep_failed: timedelta
    keep_steps: bool
    drop_untaken: bool
    cron: str | None
    zone: str | None
    missed: Missed | None
    sends_to: Receivers
    times_out: Receivers
