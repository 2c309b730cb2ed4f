"""An application: functions with their topics, and how a call reaches them."""

from __future__ import annotations

import inspect
import sys
import typing
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, get_args, get_origin, overload

from .._codec.invalid import REFUSALS, WrongType, bug_behind, short, unreadable
from .._codec.read import Reader, of_topic
from .._codec.shortcuts import Read
from .._wire.protobuf import Call, Message, Nest, Stored, function_head, missing_states, read_address, read_call, text, value_head
from .answers import read_answer
from .context import Context, Effects
from .inputs import Inputs, Missed, check_read, check_schedule, several, web_types
from .log import log
from .messages import Answer, Tick
from .service import Service, duration, whole
from .state import Layout
from .types import WIDER, Type, Value, check_name, is_record, members, message_types

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    S = TypeVar("S", default=None)
    M = TypeVar("M", default=Any)

    from ..workflow import Workflow
else:
    from typing import TypeVar

    S = TypeVar("S")
    M = TypeVar("M")

_RECORD = value_head("type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord")
_TICK = b"statefun.schedule/Tick"

Topics = str | Iterable[str]

# How many names are kept encoded.
_KEPT = 1000

_BYTES_REMEDY = "set val_json_bytes and ser_json_bytes of the model to 'base64', or to 'utf8' to keep the text"


class Accepted:
    """What tells a Function from all else that can be called, for type checkers."""


Target = Callable[[M], Accepted]
"""A Function that takes a message. With Function[M] in its place, mypy would not tell what a function takes that gets another one."""


class Function(Generic[M]):
    """A function that messages can be sent to, with the types of messages that it takes.

    ``Function[Charge | Refund]("bank/card")`` is one of another program, in any language.
    """

    __slots__ = ("head", "name")

    def __init__(self, name: str) -> None:
        """The name is NAMESPACE/NAME."""
        check_name(name)
        self.name = name
        self.head = function_head(name)

    def __repr__(self) -> str:
        return f"<function {self.name}>"

    if TYPE_CHECKING:

        def __call__(self, message: M, /) -> Accepted: ...  # see Target


class Bound:
    """A function of this program, with what its annotations say."""

    takes_batches = False
    """Whether answer handles a whole call, and the function is not called for each message."""

    def __init__(
        self,
        app: App,
        name: str,
        call: Callable[..., Any],
        inputs: Inputs,
        layout: Layout | None,
        taken: list[Any],
        also: Iterable[type] = (),
    ) -> None:
        """The function takes the classes in taken, and those in also, for which no record of its first class is mistaken."""
        self.app = app
        self.name = name
        self.call = call
        self.inputs = inputs
        topics = inputs.topics
        self.is_async = inspect.iscoroutinefunction(inspect.unwrap(call))  # a decorator may hide it
        self.layout = layout
        self.specs = self.layout.specs if self.layout else {}
        self.takes_values = any(member is Value or member is Any for member in taken)
        taken = [member for member in taken if member is not Value and member is not Any]
        readers = {member: Reader(member) for member in taken if is_record(member) and member not in (Answer, Tick)}
        self.takes = decoders([*taken, *also], readers | {each: Reader(each) for each in also if each is not Answer}, app.namespace)
        first = next((name.decode() for name in self.takes if name != _TICK), None)
        self.topics = dict.fromkeys(topics, first)  # with the type of their records
        if topics and first is None and not self.takes_values:
            raise TypeError("it has a topic, but takes only ticks: add the class of the records to the annotation of its message")
        self.web = web_types(inputs, app.namespace, None if self.takes_values else self.takes)
        check_read(inputs, self.layout)
        check_schedule(inputs, self.takes_values or _TICK in self.takes)
        self._takes_records = self.takes | {
            message_types(cls, app.namespace)[0].name.encode(): of_topic(reader, readers.values(), by_keys=bool(app.registry and topics))
            for cls, reader in readers.items()
        }
        # It is no error, because a program may decode the text itself, or only pass it on.
        for field in (field for each in readers.values() for field in each.bytes_as_text() if topics):
            log.warning("%s gets the base64 that producers write for bytes: %s", field, _BYTES_REMEDY)

    def decode(self, message: Message) -> Any:
        """The value of a message. An InvalidMessage says why it has none."""
        caller, typename, value, _, _ = message
        read = (self.takes if caller else self._takes_records).get(typename)
        if read is not None:
            return read_message(read, typename, value)
        if self.takes_values:
            return Value(typename.decode(), value)
        names = ", ".join(sorted({name.decode() for name in self.takes}))
        raise WrongType(f"{self.name} takes no message of the type {short(typename.decode(errors='replace'))}, but {names}")

    def answer(self, id: str, states: dict[bytes, Stored | None], messages: list[Message]) -> bytes:
        """Answers a call, if takes_batches says so."""
        raise NotImplementedError


def read_message(read: Read, typename: bytes, value: bytes) -> Any:
    """The value that a decoder makes of a message. An InvalidMessage says why it makes none."""
    try:
        return read(value)
    except REFUSALS as error:
        raise bug_behind(error) or unreadable(typename.decode(), error) from None
    except IndexError:
        if not typename.startswith(b"io.statefun.types/"):  # a bug in a class of the program
            raise
        raise unreadable(typename.decode(), ValueError("it ends too early")) from None


def decoders(taken: list[Any], readers: dict[Any, Reader], namespace: str) -> dict[bytes, Read]:
    """What decodes the messages of a function, by their type names."""
    found: dict[bytes, Read] = {}
    for member in taken:
        for kind in message_types(member, namespace):
            if kind.name.encode() in found:
                raise TypeError(f"two of its messages have the type {kind.name}: give one another name with @statefun_kafka.typename")
            found[kind.name.encode()] = read_answer if member is Answer else readers[member].read if member in readers else kind.decode
    for member in taken:
        for kind in WIDER.get(member, ()):
            found.setdefault(kind.name.encode(), kind.decode)
    return found


class App:
    """The functions of a program."""

    def __init__(self, namespace: str, *, egress: str | None = None, registry: str | None = None, registry_keys: bool = False) -> None:
        """The namespace begins the names of functions and types. Records are written by the egress NAMESPACE/kafka, or by another one.

        With the URL of a schema registry, the values of all topics have schemas, and with registry_keys their keys too.
        """
        if registry_keys and not registry:
            raise ValueError("registry_keys needs a schema registry: give its URL as registry")
        self.registry = registry
        self.registry_keys = registry_keys
        if not namespace or namespace != namespace.strip("/"):
            raise ValueError(f"{namespace!r} is no namespace")
        self.namespace = namespace
        self.egress = egress or f"{namespace}/kafka"
        check_name(self.egress)
        self.services: dict[str, Service] = {}
        self.names_mistakes = False  # whether workflows are watched for what would not replay, which makes them slow
        self.places: dict[str, str] = {}  # FILE:LINE of each function
        self._waiting: list[Callable[[], Bound]] = []  # functions whose annotations are not looked at yet
        self._functions: dict[bytes, Bound] = {}  # by the way in which an address names them
        self._types: dict[type, Type] = {}
        self._heads: dict[str, bytes] = {}  # of functions and egresses that are given as texts
        self._topics: dict[str, bytes] = {}
        self._output = self._output_to(self.egress)

    @overload
    def function(self, name: Callable[[Context[S], M], Awaitable[None] | None], /) -> Function[M]: ...

    @overload
    def function(
        self,
        name: str | None = None,
        /,
        *,
        topic: Topics = (),
        web: type | Iterable[type] = (),
        read: str | Iterable[str] = (),
        cron: str | None = None,
        zone: str | None = None,
        missed: Missed | None = None,
    ) -> Callable[[Callable[[Context[S], M], Awaitable[None] | None]], Function[M]]: ...

    def function(
        self,
        name: Any = None,
        /,
        *,
        topic: Topics = (),
        web: type | Iterable[type] = (),
        read: str | Iterable[str] = (),
        cron: str | None = None,
        zone: str | None = None,
        missed: Missed | None = None,
    ) -> Any:
        """Makes a Python function one that the worker calls, for the records of topics and for messages.

        Its annotations say which state and which messages it has: ``async def cart(ctx: Context[Cart], message: Item | Reminder)``.
        The records of the topics are of the first type. Without a name, it has that of the Python function.

        Web clients may send the classes in web, of which the first is that of a body in JSON, and may read the states in read. With cron,
        the function gets a Tick at those times in the zone, UTC by default. Missed says which ticks come after an outage.
        """
        inputs = Inputs(several(topic), several(web), tuple(dict.fromkeys(several(read))), cron, zone, missed)

        def bind(name: str, call: Callable[..., Any], scope: Mapping[str, Any]) -> Bound:
            state, message = _annotations(call, scope)
            layout = None if state is None else Layout(state, self.namespace, lambda cls: hints_in(cls, scope))
            return Bound(self, name, call, inputs, layout, members(message))

        return self._declare(name, bind)

    @overload
    def workflow(self, name: Callable[[Workflow, Any], Awaitable[object]], /) -> Function[Any]: ...

    @overload
    def workflow(
        self,
        name: str | None = None,
        /,
        *,
        topic: Topics = (),
        signals: type | Iterable[type] = (),
        signal_topics: Mapping[str, type] | None = None,
        web: type | Iterable[type] = (),
        earlier: Sequence[Callable[[Workflow, Any], Awaitable[object]]] = (),
        queue: bool = False,
        keep: timedelta = ...,
    ) -> Callable[[Callable[[Workflow, Any], Awaitable[object]]], Function[Any]]: ...

    def workflow(
        self,
        name: Any = None,
        /,
        *,
        topic: Topics = (),
        signals: type | Iterable[type] = (),
        signal_topics: Mapping[str, type] | None = None,
        web: type | Iterable[type] = (),
        earlier: Sequence[Callable[..., Any]] = (),
        queue: bool = False,
        keep: timedelta = timedelta(days=1),
    ) -> Any:
        """Makes ``async def order(wf: Workflow, start: Place) -> Receipt`` a workflow, with one run for each id.

        The records of topic start runs. Signals are the classes that wf.receive takes, and signal_topics names topics whose records are
        signals. Web clients may send the classes in web.

        The same start again gets the result of the run, which stays for keep. With queue, each start begins a run of its own after the
        one before. A run whose journal does not fit the code goes on in the first of the earlier versions that it fits.
        """
        from ..workflow._definition import Definition, Options  # which imports this module

        inputs = Inputs(several(topic), several(web), (), None, None, None)
        options = Options(several(signals), dict(signal_topics or {}), tuple(earlier), queue, keep)
        return self._declare(name, lambda name, code, scope: Definition(self, name, code, inputs, scope, options))

    def _declare(self, name: Any, bind: Callable[[str, Any, Mapping[str, Any]], Bound]) -> Any:
        """The decorator for a function or a workflow, or its result if name is the Python function."""
        frame = sys._getframe(2)
        place = f"{frame.f_code.co_filename}:{frame.f_lineno}"

        def decorate(call: Callable[..., Any]) -> Function[Any]:
            short = name if isinstance(name, str) else call.__name__
            function = Function[Any](short if "/" in short else f"{self.namespace}/{short}")
            if function.name in self.places:
                raise ValueError(f"there are two functions {function.name}")

            def bound() -> Bound:
                try:
                    return bind(function.name, call, frame.f_locals)
                except (TypeError, ValueError, NameError) as error:
                    raise type(error)(f"the function {function.name}: {error} ({place})") from error

            # The annotations may name what stands further down in the file, so they wait for the first call.
            self._waiting.append(bound)
            self.places[function.name] = place
            return function

        return decorate(name) if callable(name) else decorate

    def service(
        self,
        name: str,
        *,
        url: str,
        headers: Mapping[str, str] | None = None,
        key_header: str | None = None,
        per_second: int | None = None,
        concurrent: int | None = None,
        per_address: int | None = None,
        timeout: timedelta | None = None,
        max_attempts: int | None = None,
        give_up_after: timedelta | None = None,
        max_answer_bytes: int | None = None,
        max_waiting: int | None = None,
    ) -> Service:
        """Declares a service for ``ctx.request``: an HTTP egress of the generated module, with these keys.

        The worker fills in placeholders such as ``${PAY_URL}``. Write secrets in that way, because the module is printed.
        """
        name = self._service_name(name)
        check_name(name)
        if name in self.services or name == self.egress:
            raise ValueError(f"there are two egresses {name}: give the service another name")
        headers = dict(headers or {})
        if not all(isinstance(text, str) for text in (url, key_header or "", *headers, *headers.values())):
            raise TypeError('url and headers are texts: write, for example, url="${PAY_URL}", headers={"X-Api-Key": "${PAY_KEY}"}')
        keys = {
            "url": url,
            "headers": headers or None,
            "keyHeader": key_header,
            "perSecond": whole("per_second", per_second),
            "concurrent": whole("concurrent", concurrent),
            "perAddress": whole("per_address", per_address),
            "timeout": duration("timeout", timeout),
            "maxAttempts": whole("max_attempts", max_attempts),
            "giveUpAfter": duration("give_up_after", give_up_after),
            "maxAnswer": whole("max_answer_bytes", max_answer_bytes),
            "maxWaiting": whole("max_waiting", max_waiting),
        }
        frame = sys._getframe(1)
        given = {key: value for key, value in keys.items() if value is not None}
        self.services[name] = Service(name, given, f"{frame.f_code.co_filename}:{frame.f_lineno}")
        return self.services[name]

    def functions(self) -> list[Bound]:
        """All functions. What is wrong with the declaration of one is an error."""
        while self._waiting:
            bound = self._waiting[0]()
            self._functions[function_head(bound.name)] = bound
            del self._waiting[0]
        return list(self._functions.values())

    def names(self) -> list[str]:
        """The names of all functions."""
        return [bound.name for bound in self.functions()]

    def call(self, body: bytes) -> bytes | Coroutine[Any, Any, bytes]:
        """Answers a ToFunction with a FromFunction, at once or after waiting. An exception says why the call failed."""
        if self._waiting:
            self.functions()
        call = function, id, states, messages = read_call(body)
        bound = self._functions.get(function)
        if bound is None:
            raise LookupError(f"there is no function {read_address(function)[0]} here")
        for name in bound.specs:
            if name not in states:
                return missing_states([spec for name, spec in bound.specs.items() if name not in states])
        if bound.takes_batches:
            return bound.answer(id, states, messages)
        if bound.is_async:
            return self._wait(bound, call)
        effects = Effects(bound, states)
        for message in messages:
            context: Context[Any] = Context(bound, id, effects, message)
            try:
                result = bound.call(context, bound.decode(message))
            except SystemExit as error:
                raise RuntimeError(f"{bound.name} called sys.exit({error.code})") from error
            finally:
                context._effects = None
            if result is not None and inspect.isawaitable(result):
                raise TypeError(f"{bound.name} returns something to wait for: declare it with async def")
        return effects.answer()

    async def _wait(self, bound: Bound, call: Call) -> bytes:
        _, id, states, messages = call
        effects = Effects(bound, states)
        for message in messages:
            context: Context[Any] = Context(bound, id, effects, message)
            try:
                result = bound.call(context, bound.decode(message))
                if result is not None:  # of a decorator that waits itself
                    await result
            except SystemExit as error:  # would end the server, and the next one with the same message
                raise RuntimeError(f"{bound.name} called sys.exit({error.code})") from error
            finally:
                context._effects = None
        return effects.answer()

    def _encode(self, message: Any) -> bytes:
        """A message as a TypedValue without headers."""
        cls = type(message)
        kind = self._types.get(cls)
        if kind is None:
            if cls is Value:
                return Type(message.typename, bytes, bytes).typed(message.data)
            if isinstance(message, dict | list) and not is_record(cls):
                raise TypeError(
                    f"a {cls.__name__} cannot be a message: use a dataclass, or answer a web client with ctx.reply(sf.Answer(json=…))"
                )
            kind = self._types[cls] = message_types(cls, self.namespace)[0]
        return kind.typed(kind.encode(message))

    def _head(self, to: Target[Any] | str) -> bytes:
        if isinstance(to, Function):
            return to.head
        if not isinstance(to, str):
            raise TypeError(f"{to!r} is no function that messages can be sent to: it needs the decorator @app.function")
        head = self._heads.get(to)
        if head is None:
            check_name(to)
            if len(self._heads) >= _KEPT:
                self._heads.clear()
            head = self._heads[to] = function_head(to)
        return head

    def _output_to(self, egress: str) -> Nest:
        """How records are sent to an egress."""
        return Nest(b"\x1a", (b"\x1a", _RECORD), (b"\x22", self._head(egress)))

    def _topic(self, name: str) -> bytes:
        """The field of a record with its topic."""
        encoded = self._topics.get(name)
        if encoded is None:
            if not name:
                raise ValueError("a record needs a topic")
            if len(self._topics) >= _KEPT:  # of a function that makes up names
                self._topics.clear()
            encoded = self._topics[name] = text(b"\x1a", name)
        return encoded

    def _service_name(self, service: Service | str) -> str:
        if isinstance(service, Service):
            return service.name
        return service if "/" in service else f"{self.namespace}/{service}"


def hints_in(what: Any, scope: Mapping[str, Any]) -> dict[str, Any]:
    """The annotations of a function or a class, which may name what is local to where it is declared."""
    if "<locals>" not in what.__qualname__:
        return typing.get_type_hints(what, include_extras=True)
    hints = typing.get_type_hints(what, localns=scope, include_extras=True)
    for hint in hints.values():
        _settle(hint, scope)
    return hints


def _settle(annotation: Any, scope: Mapping[str, Any]) -> None:
    """Replaces annotations that are texts in local classes: msgspec would look for their names in the module alone."""
    for part in get_args(annotation):
        _settle(part, scope)
    if is_record(annotation) and "<locals>" in annotation.__qualname__:
        own = inspect.get_annotations(annotation)
        if any(isinstance(each, str) for each in own.values()):
            hints = typing.get_type_hints(annotation, localns=scope, include_extras=True)
            annotation.__annotations__ = {name: hints[name] for name in own}
            hints_in(annotation, scope)


def _annotations(call: Callable[..., Any], scope: Mapping[str, Any]) -> tuple[Any, Any]:
    """The types of the state, None if it has none, and of the messages."""
    parameters = list(inspect.signature(call).parameters.values())
    if isinstance(call, partial):
        call = call.func
    if len(parameters) != 2:
        raise TypeError("it must take a context and a message: async def NAME(ctx: Context[…], message: …)")
    hints = hints_in(call, scope)
    context, message = (hints.get(parameter.name) for parameter in parameters)
    origin = get_origin(context) or context
    if origin is not Context:
        raise TypeError(f"its first parameter needs the annotation Context[…], not {context!r}")
    if message is None:
        raise TypeError("its message needs an annotation with the types that it takes")
    state = next(iter(get_args(context)), None)
    return (None if state is type(None) else state), message
