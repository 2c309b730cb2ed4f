"""A workflow as a function of the application: its messages, its states and the versions of its code."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from datetime import timedelta
from pathlib import PurePath
from typing import Any, NamedTuple

from .._app.app import App, Bound, hints_in
from .._app.context import Context, Effects
from .._app.inputs import Inputs
from .._app.messages import ID, SENT, Answer, MessageInfo
from .._app.state import Layout
from .._app.types import members
from .._serve.place import place_of
from .._wire.protobuf import Message, Stored
from ._api import Workflow
from ._call import Call
from ._journal import Journal, Wake, digest, states_class
from ._messages import Cancel, Misfit, Result, Status
from ._mistakes import watch
from ._routing import answer_call
from ._run import Run
from ._values import Kinds, kinds_of

Code = Callable[..., Coroutine[Any, Any, Any]]

ADVICE = ". Keep the code that began this run, as earlier=[…]"


class Options(NamedTuple):
    """The arguments of @app.workflow that a plain function does not have."""

    signals: Iterable[type]
    signal_topics: Mapping[str, type]
    earlier: Sequence[Code]
    queue: bool
    keep: timedelta


class Version:
    """One version of the code."""

    def __init__(self, code: Code, namespace: str, scope: Mapping[str, Any]) -> None:
        inner = inspect.unwrap(code)
        parameters = list(inspect.signature(code).parameters)
        if not inspect.iscoroutinefunction(inner) or len(parameters) != 2:
            raise TypeError("it must be written as: async def NAME(wf: Workflow, start: …)")
        hints = hints_in(code, scope)
        if parameters[1] not in hints:
            raise TypeError(f"{parameters[1]} needs an annotation with the class that starts a run")
        if hints.get("return", Any) is not Any:
            kinds_of(hints["return"], namespace)  # refuses a result that cannot be a message now, and not at the end of a run
        self.code = code
        self.name: str = code.__name__
        self.place = f"{PurePath(inner.__code__.co_filename).name}:{inner.__code__.co_firstlineno}"
        self.classes = members(hints[parameters[1]])
        self.start: Kinds = kinds_of(hints[parameters[1]], namespace)


class Definition(Bound):
    """A workflow."""

    takes_batches = True

    def __init__(self, app: App, name: str, code: Code, inputs: Inputs, scope: Mapping[str, Any], options: Options) -> None:
        namespace = app.namespace
        self.versions = [Version(each, namespace, scope) for each in (code, *options.earlier)]
        self.queue = options.queue
        signals = [each for each in dict.fromkeys([*options.signals, *options.signal_topics.values()]) if each is not Cancel]
        self.starts = {name for each in self.versions[0].classes for name in kinds_of(each, namespace).names}
        self.signals = {name for each in signals for name in kinds_of(each, namespace).names}
        if not self.starts:
            raise TypeError("a run starts with a dataclass, str, int, float or bool, and not with a Value")
        if both := self.starts & self.signals:
            raise TypeError(f"{min(both)} starts a run, so it cannot be a signal too: give the signal a class of its own")
        self.states = Layout(states_class(options.keep), namespace)
        taken = [*self.versions[0].classes, *signals]
        super().__init__(app, name, code, inputs, self.states, taken, also=[Cancel, Result, Status, Wake, Answer])
        self.topics |= {topic: kinds_of(each, namespace).names[0] for topic, each in options.signal_topics.items()}

    def answer(self, id: str, states: dict[bytes, Stored | None], messages: list[Message]) -> bytes:
        """Answers a call. The journal is replayed once, however many messages the call has."""
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(None, None)  # or the server's loop would end the generators that the code leaves, after the call
        try:
            with self.watched():
                return answer_call(Call(self, id, states), messages)
        finally:
            sys.set_asyncgen_hooks(*hooks)

    def watched(self) -> AbstractContextManager[None]:
        """Within it, code that would not replay is an error, if the application asks for that."""
        # A profiler that is running has the hook already.
        return watch() if self.app.names_mistakes and sys.getprofile() is None else nullcontext()

    def address(self, id: str) -> str:
        """A short name of an address, by which a circle of calls is found."""
        return digest(f"{self.name}/{id}".encode())

    def context(self, id: str, effects: Effects, key: str, now: int) -> Context[Any]:
        """A context whose messages have ids that come of the key."""
        context: Context[Any] = Context(self, id, effects, (b"", b"", b"", b"", False))
        context._info = MessageInfo(self.name, b"", [(ID, key.encode()), (SENT, b"%d" % now)])
        return context

    def new_run(self, id: str, journal: Journal, effects: Effects) -> Run:
        """A run in the newest version, which has taken its first steps."""
        run = Run(self, id, journal, self.versions[0])
        run.effects = effects
        try:
            run.replay(Workflow(run))
        except BaseException:
            run.tasks.close()
            raise
        return run

    def resume(self, id: str, journal: Journal) -> Run:
        """The run in the first version that fits its journal. A replay has no effect, so it is safe to try."""
        causes = []
        for version in self.versions:
            run = Run(self, id, journal, version)
            try:
                run.replay(Workflow(run))
            except Exception as error:
                run.tasks.close()
                causes.append(str(error) if isinstance(error, Misfit) else f"{place_of(error) or version.place}: {error!r}")
            else:
                return run
        raise Misfit(f"the run fits no version of the code: {'; '.join(causes)}{ADVICE}")
