"""A workflow as a function of the application: its messages, its states and the versions of its code."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from datetime import timedelta
from types import NoneType
from typing import Any, NamedTuple

from .._app.app import App, Bound
from .._app.context import Context, Effects
from .._app.inputs import Inputs
from .._app.messages import Answer, MessageInfo
from .._app.state import Layout
from .._app.topics import Subscription, Topic, classes_in, skipped_classes, subscriptions
from .._wire.protobuf import Message, Stored
from ._call import Call
from ._journal import Retry, Wake, digest, states_class
from ._messages import Cancel, Result, Status
from ._mistakes import watch
from ._order import Repeats
from ._routing import answer_call
from ._values import kinds_of, name_of
from ._versions import Code, start_classes, versions_of


class Options(NamedTuple):
    """The arguments of @app.workflow that a plain function does not have."""

    signals: Iterable[type]
    signal_topics: Sequence[Topic]
    earlier: Sequence[Code]
    queue: bool
    keep: timedelta
    keep_failed: timedelta
    keep_steps: bool


class _StepInfo(MessageInfo):
    """Stands for the message of which the effects of a step come. It has only an id and a time, so it needs no headers."""

    __slots__ = ("_now",)

    def __init__(self, function: str, key: str, now: int) -> None:
        self._function, self._headers, self._id, self._sent, self._now = function, [], key, 0, now

    def _microseconds(self) -> int:
        return self._now * 1000


class Definition(Bound):
    """A workflow."""

    takes_batches = True

    def __init__(self, app: App, name: str, code: Code, inputs: Inputs, scope: Mapping[str, Any], options: Options) -> None:
        namespace = app.namespace
        self.versions = versions_of(code, options.earlier, namespace, scope)
        self.queue, self.keep_failed, self.keep_steps = options.queue, options.keep_failed, options.keep_steps
        self._signal_topics = options.signal_topics
        if untyped := [each.name for each in options.signal_topics if not classes_in(each)]:
            raise TypeError(f'the topic {untyped[0]} of signal_topics needs a class: write sf.Topic("{untyped[0]}", CLASS)')
        of_topics = [cls for each in options.signal_topics for cls in classes_in(each)]
        signals = [each for each in dict.fromkeys([*options.signals, *of_topics]) if each is not Cancel]
        self.start_classes = start_classes(self.versions, signals, namespace)
        self.starts = {name for each in self.start_classes for name in kinds_of(each, namespace).names}
        self.signal_kinds = {name: kinds_of(each, namespace) for each in signals for name in kinds_of(each, namespace).names}
        self.signals = set(self.signal_kinds)
        if not self.starts:
            raise TypeError("a run starts with a dataclass, str, int, float or bool, and not with a Value")
        if both := self.starts & self.signals:
            raise TypeError(f"{min(both)} starts a run, so it cannot be a signal too: give the signal a class of its own")
        self.states = Layout(states_class(options.keep, options.keep_failed), namespace)
        taken = [*self.start_classes, *signals]
        if NoneType in taken:
            raise TypeError('None is neither a start nor a signal: for a topic with tombstones, write sf.Topic(…, tombstones="skip")')
        if others := [each for each in inputs.read if each != "status"]:
            raise ValueError(f'read has {others[0]!r}, but web clients can read only the status of a run: write read=["status"]')
        super().__init__(app, name, code, inputs, self.states, taken, also=[Cancel, Result, Retry, Status, Wake, Answer])

    def _subscribe(self, annotated: list[Any]) -> dict[str, Subscription]:
        """A topic that names no class has starts only, even if the signals have tags too."""
        topics = [*self.inputs.topics, *self._signal_topics]
        found = subscriptions(self.app, topics, self.start_classes, self.takes)
        arriving = [*self.start_classes, *self.inputs.web, *(cls for topic in topics for cls in classes_in(topic))]
        for topic in topics:
            if skipped := skipped_classes(topic, found[topic.name].keys, [each for each in annotated if each not in arriving]):
                signal = skipped[0].__name__
                raise TypeError(
                    f"the topic {topic.name} would skip the signal {signal}: name the classes that the topic has, "
                    f'as sf.Topic("{topic.name}", START | {signal}, …), or as sf.Topic("{topic.name}", START, …)'
                )
        return found

    def answer(self, id: str, states: dict[bytes, Stored | None], messages: list[Message]) -> bytes:
        """Answers a call. Its journal is replayed once for all of its messages."""
        unfit: list[Repeats] = []
        while True:  # When no version is left, resume raises a plain Misfit.
            try:
                if not self.app.names_mistakes:
                    return answer_call(Call(self, id, states, unfit), messages)
                with self.watched():
                    return answer_call(Call(self, id, states, unfit), messages)
            except Repeats as error:
                unfit.append(error)

    def watched(self) -> AbstractContextManager[None]:
        """Within it, code that would not replay is an error, if the application asks for that."""
        # A profiler that is running has the hook already.
        return watch() if self.app.names_mistakes and sys.getprofile() is None else nullcontext()

    def address(self, id: str) -> str:
        """A short name of an address, by which a circle of calls is found."""
        return digest(f"{self.name}/{id}".encode())

    def is_start_of_single_run(self, function: str, call: str) -> bool:
        """Whether the call with this name starts a workflow of the application, whose result can be asked for again."""
        child = next((each for each in self.app.functions() if each.name == function), None)
        if not isinstance(child, Definition) or child.queue:
            return False
        return re.sub(r" #\d+$", "", call).rpartition(" ")[2] in map(name_of, child.start_classes)

    def context(self, id: str, effects: Effects, key: str, now: int) -> Context[Any]:
        """A context whose messages have ids that come of the key."""
        context: Context[Any] = Context(self, id, effects, (b"", b"", b"", b"", False))
        context._info = _StepInfo(self.name, key, now)
        return context
