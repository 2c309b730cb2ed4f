"""The test kit, which does the work of a worker: it keeps states, delivers messages, and lets time pass."""

from __future__ import annotations

import asyncio
from bisect import bisect_left, insort
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, timezone
from itertools import takewhile
from types import SimpleNamespace
from typing import Any, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

import msgspec

from .. import official
from .._app.app import App, Bound, Function, Target
from .._app.context import encode_headers
from .._app.messages import (
    EPOCH,
    FIRED,
    ID,
    MILLISECOND,
    OFFSET,
    PARTITION,
    REPLY_TO,
    RESERVED,
    SENT,
    TIMESTAMP,
    TOPIC,
    Address,
    Answer,
    Headers,
    MessageInfo,
    Request,
    Tick,
    WebRequest,
    exact_time,
    microseconds,
    milliseconds,
)
from .._app.service import Service
from .._app.steps import StepFunction
from .._app.topics import TOMBSTONE, ingress_topics
from .._app.types import Type, Value
from .._codec.invalid import InvalidMessage, complaint
from .._codec.write import exact_json
from .._wire.protobuf import Stored, address, function_head, header, read_address, read_headers, typed_value
from ..workflow._definition import Definition
from ..workflow._journal import Ended
from ..workflow._states import status_of_end
from . import _records, _web
from ._answer import Answer as CallAnswer
from ._answer import Delayed, Expiration, Sent, read_answer, read_value, write_call
from ._queues import Queued, Queues, Way, head_of
from ._refusals import (
    WEB_CLIENTS,
    Deployment,
    Refused,
    check_answer,
    check_answer_size,
    check_message,
    check_states,
    record_parts,
    request_in,
    within,
)
from ._steps import run_of, run_step, withdrawn_runs
from ._web import Response

M = TypeVar("M")

# Functions that send to each other for ever end a test after so many calls.
_MOST_CALLS = 100_000

# The type of the timers of workflows.
_WAKE = b"statefun.workflow/Wake"

# Stands before the request for a step, which waits among the messages. No message begins so.
_STEP = b"step"

# The topic of a record for which the test names none.
_TOPIC = "test"


@dataclass
class Record:
    """A record that a function has written. A value that is no text is bytes."""

    key: str
    value: str | bytes
    headers: list[tuple[str, bytes | None]] = field(default_factory=list)
    timestamp: datetime | None = None

    def json(self) -> Any:
        """The value, read as JSON."""
        return msgspec.json.decode(self.value)


@dataclass
class SentMessage:
    """A message to a function that the test does not run, or holds."""

    id: str
    message: Any
    sender: Address


@dataclass
class SentRequest:
    """A request to a service."""

    request: Request
    sender: Address


@dataclass
class DeadLetter:
    """An invalid record. If it could not become a message, its address has no id."""

    to: Address
    reason: str


class _Waiting(NamedTuple):
    """A delayed message. The least one is due first."""

    due: datetime
    order: int
    sender: bytes
    message: Delayed


@dataclass
class _State:
    value: Stored
    expires: datetime | None


class TestKit:
    """Functions with all that a worker does for them: state, messages, timers and output.

    As with a worker, messages keep their order from one sender or topic to one receiver only, and a delayed message does not overtake an
    earlier record. Functions with the same id share their tokens, and state expires. An answer that a worker would refuse has no effect,
    and raises an AssertionError.
    """

    __test__ = False  # it is no test of pytest's

    def __init__(
        self,
        app: App | official.StatefulFunctions,
        *,
        seed: int | None = None,
        repeat: bool = False,
        now: datetime = datetime(2000, 1, 1, tzinfo=UTC),
        deployment: Deployment | None = None,
        keep_dead_letters: bool = False,
    ) -> None:
        """A seed chooses by chance what is delivered next, and how many messages are in a call: a test with a hundred seeds finds what
        depends on the order. Repeat makes each call twice, and fails if the answers differ. It also runs each attempt of a step twice
        under one key, as after a crash, and the second outcome counts.

        The deployment has the limits that depend on the module and the cluster. With keep_dead_letters, an invalid record does not raise,
        and is found in dead_letters().

        Functions of statefun_kafka.official are named by texts. Their messages are those of message_builder, in both directions."""
        # In a zone such as Europe/Berlin, Python adds to the wall clock, and a delay of 24 hours would have 23 in spring.
        self.now = now if (offset := now.utcoffset()) is None else now.astimezone(timezone(offset))
        self._serve(app)
        self._repeat = repeat
        self._deployment = deployment or Deployment()
        self._keeps_dead_letters = keep_dead_letters
        self._dead_letters: list[DeadLetter] = []
        self._held: set[bytes] = set()
        self._fakes: dict[str, Callable[..., Any]] = {}  # by the name of the step
        self._withdrawn: dict[tuple[bytes, bytes], int] = {}  # by address and run, the order up to which steps do not begin
        self._queues = Queues(seed)
        self._waiting: list[_Waiting] = []  # sorted
        self._specs: dict[bytes, dict[bytes, tuple[str, Expiration]]] = {}
        self._states: dict[tuple[bytes, bytes], _State] = {}
        self._records: dict[str, list[Record]] = {}
        self._requests: dict[str, list[SentRequest]] = {}
        self._outside: list[tuple[bytes, SentMessage]] = []
        self._responses: dict[bytes, Response] = {}  # by the address of the request, until it is answered
        self._count = 0

    def _serve(self, app: App | official.StatefulFunctions) -> None:
        self._handler = app
        self._app = app if isinstance(app, App) else App("test")  # encodes names and messages
        self._app.names_mistakes = True
        self._names = frozenset(app.names())
        self._own = {function_head(name) for name in self._names}
        self._steps = {each.egress for each in self._app.steps.values()}

    def deploy(self, app: App) -> None:
        """Puts another version of the application in the place of this one. States, messages and timers stay."""
        self._serve(app)

    def send(
        self,
        to: Target[M] | str,
        id: str,
        message: M,
        *,
        headers: Headers | None = None,
        sender: Address | None = None,
        topic: str | None = None,
    ) -> None:
        """Sends a message, as a record of a topic or from another function, and delivers it and all that comes of it.

        The function sees the topic as ctx.message.topic. With a seed, the records of different topics have no order.
        If a function raises, so does this, and the call has no effect. An invalid message fails alone, not with its batch.
        """
        if sender and topic:
            raise ValueError("a message comes from a function (sender=…) or from a topic (topic=…): leave one of them out")
        self._put(to, id, message, headers, sender, topic=topic or _TOPIC)
        self._deliver()

    def send_all(self, to: Function[M] | str, id: str, *messages: M) -> None:
        """Sends records that are all there before the first is delivered."""
        for message in messages:
            self._put(to, id, message, None, None)
        self._deliver()

    def produce(self, topic: str, value: Any, *, key: Any = None, headers: Headers | None = None) -> None:
        """Plays a producer. As a worker does, the kit finds the id and the type of the record, and delivers it to the topic's functions.

        Bytes and texts are written as they are, None makes a tombstone or a record without a key, and all else becomes JSON. For the format
        registry, give the JSON that a worker makes. An invalid record raises an InvalidMessage, or is found in dead_letters().
        """
        keys, headers = ingress_topics(self._app).get(topic), _records.forwarded(headers)
        if keys is None:
            raise LookupError(f"no function reads the topic {topic!r}: name it in topic= of a function")
        try:
            message = _records.decode(keys, _records.RawRecord(_records.bytes_of(key), _records.bytes_of(value), dict(headers)))
        except _records.Invalid as error:
            if not self._keeps_dead_letters:
                raise InvalidMessage(f"a worker refuses the record of {topic}: {error}") from None
            self._dead_letters.append(DeadLetter(Address(keys["targets"][0], ""), str(error)))
            return
        if message is not None:
            for function in keys["targets"]:
                self._put(function, *message, headers, None, topic=topic)
            self._deliver()

    def post(self, to: Function[Any] | str, id: str, message: Any) -> Response:
        """Plays a web client that sends a message, to a function with web=.

        The message is an object, or else a body in JSON, as a dict or as bytes. A function with web=WebRequest gets these as the body of
        its request. A function that raises makes this raise.
        """
        bound = self._bound(to)
        if not bound.web:
            return _web.problem(405 if bound.inputs.read else 404, f"web clients cannot send messages to {bound.name}: give it web=[…]")
        if isinstance(message, dict | bytes):
            body = message if isinstance(message, bytes) else exact_json(message)
            if WebRequest in bound.inputs.web:
                message = WebRequest(headers={"content-type": "application/json"} if isinstance(message, dict) else {}, body=body)
            elif _web.is_json(body):
                message = Value(bound.web[0], body)
            else:
                return _web.problem(400, "the body is not JSON in UTF-8")
        typename, body = read_value(self._app._encode(message))
        if typename.decode() not in bound.web:
            return _web.problem(415, f"web clients cannot send a value of type {typename.decode()} to {bound.name}: add it to web=[…]")
        if len(message.body if isinstance(message, WebRequest) else body) > self._deployment.web_body_bytes:
            return _web.problem(413, f"the body has more than {self._deployment.web_body_bytes} bytes")
        client = Address(f"{WEB_CLIENTS}/request-{self._count}", id)
        response = self._responses[address(function_head(client.function), id)] = Response(202)
        self.send(bound.name, id, message, sender=client)
        return response

    def get(self, function: Function[Any] | str, id: str) -> Response:
        """Plays a web client that reads the states in read= of a function. States that have had only their default are missing."""
        bound = self._bound(function)
        if not bound.inputs.read:
            return _web.problem(404, f"web clients cannot read states of {bound.name}: allow it with read=[…]")
        target = address(function_head(bound.name), id)
        values = {name: stored for name in bound.inputs.read if (stored := self._stored(target, name.encode()))}
        if not values and isinstance(bound, Definition) and (ended := self._stored(target, b"ended")):
            values["status"] = (b"statefun.workflow/Status", status_of_end(msgspec.json.decode(ended[1], type=Ended)))
        return _web.states(values)

    def tick(self, to: Function[Any] | str, id: str | None = None, *, missed: int = 0) -> None:
        """Sends the tick of a function's schedule, for the time now. It goes to the id that a worker chooses, the function's name."""
        bound = self._bound(to)
        zone = ZoneInfo(bound.inputs.zone) if bound.inputs.zone else UTC
        tick = Tick(schedule=bound.name, time=self.now.astimezone(zone), missed=missed)
        message_id = f"{bound.name}@{self.now.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
        self._put(bound.name, bound.name.rpartition("/")[2] if id is None else id, tick, None, None, message_id)
        self._deliver()

    def advance(self, time: timedelta) -> None:
        """Lets time pass. Delayed messages arrive on the way, each at its time."""
        if time < timedelta():
            raise ValueError("the clock does not go back")
        end = self.now + time
        while self._waiting and (first := self._waiting[0]).due <= end:
            self.now = max(self.now, first.due)
            self._release(first)
            if not self._waiting or self._waiting[0].due > self.now:
                self._deliver()
        self.now = end

    @contextmanager
    def hold(self, function: Function[Any] | StepFunction[..., Any] | str) -> Iterator[None]:
        """Within it, the function gets no messages, or the step does not begin, as if its server was down. They go on at the end."""
        head = function.declaration.head if isinstance(function, StepFunction) else self._app._head(function)
        self._held.add(head)
        try:
            yield
        finally:
            self._held.discard(head)
        self._deliver()

    def mock(self, step: StepFunction[..., Any], fake: Callable[..., Any]) -> None:
        """Runs the fake, a def or an async def, in place of a step. It gets all arguments of the step, also those with defaults.

        An exception of the fake fails the attempt, and the next attempt needs an advance. Only an AssertionError is raised in the test.
        """
        if not isinstance(step, StepFunction) or step.declaration.name not in self._app.steps:
            raise LookupError(f"{step!r} is no step of the App that the test runs: it needs the decorator @app.step")
        if not callable(fake):
            raise TypeError(f"the fake of {step.label} is no function: write, for example, kit.mock({step.label}, lambda *_: RESULT)")
        self._fakes[step.declaration.name] = fake

    def retry(
        self, workflow: Function[Any] | str, id: str, *, step: str | None = None, new_key: bool = False, force: bool = False, run: str = ""
    ) -> None:
        """Runs a failed or cancelled run again, as the command workflows retry does. If the workflow refuses, this raises a ValueError.

        With queue=True it takes the latest such run, unless run names one of state(…).history.earlier.
        """
        name = self._bound(workflow).name
        history = self._stored(address(function_head(name), id), b"history")
        if history is None:
            raise LookupError(f"{name} has no history for {id!r}: no run has failed or was cancelled there, or keep_failed is over")
        head = msgspec.json.decode(history[1])
        end = next((each for each in head.get("earlier", ()) if each["run"] == run), head)["end"]
        retry = {"run": run or end["run"], "epoch": end.get("epoch", 0), "step": step or "", "new_key": new_key, "force": force}
        self.send(name, id, Value("statefun.workflow/Retry", exact_json(retry)))
        if self._stored(address(function_head(name), id), b"history") == history:
            raise ValueError(f"{name} has refused to run {id!r} again: its log says why")

    def published(self, topic: str) -> list[Record]:
        """The records that functions have written to a topic since the last look.

        Values for an egress that is not Kafka's are under the name of the egress."""
        return self._records.pop(topic, [])

    def sent(self, to: Function[Any] | str) -> list[SentMessage]:
        """The messages to a function of another program since the last look."""
        head = self._app._head(to)
        found = [message for function, message in self._outside if function == head]
        self._outside = [each for each in self._outside if each[0] != head]
        return found

    def requests(self, service: Service | str) -> list[SentRequest]:
        """The requests to a service, an HTTP egress, since the last look."""
        return self._requests.pop(self._app._service_name(service), [])

    def dead_letters(self) -> list[DeadLetter]:
        """The invalid records since the last look, with keep_dead_letters.

        An invalid message of a function, a timer, a service or a web client still raises, because a worker makes no dead letter of it."""
        letters, self._dead_letters = self._dead_letters, []
        return letters

    def answer(self, request: SentRequest, answer: Answer) -> None:
        """Answers a request, as the worker does: with its tag, and without a body that is too large.

        If the request has answer=False, the function gets nothing."""
        if not request.request.answer:
            return
        answer = msgspec.structs.replace(answer, tag=request.request.tag)
        try:
            check_message(self._deployment, request.sender.id, self._app._encode(answer))
        except Refused:
            answer = Answer(status=answer.status, headers=answer.headers, tag=answer.tag, error="too-large")
        self._put(request.sender.function, request.sender.id, answer, None, None, f"test/{self._count + 1}")
        self._deliver()

    def state(self, function: Function[Any] | str, id: str) -> Any:
        """The state of an address: that of a new one if it has none."""
        head = self._app._head(function)
        if not isinstance(self._handler, App):
            return self._storage(self._handler, head, id)
        bound = self._app._functions.get(head)
        if bound is None or bound.layout is None:
            raise LookupError(f"{function} has no state here")
        target = address(head, id)
        return bound.layout.load({cell.name: self._stored(target, cell.name) for cell in bound.layout.cells})

    def _bound(self, function: Function[Any] | str) -> Bound:
        bound = self._app._functions.get(self._app._head(function))
        if bound is None:
            raise LookupError(f"{function!r} is no function of an App that the test runs")
        return bound

    def _storage(self, functions: official.StatefulFunctions, head: bytes, id: str) -> SimpleNamespace:
        """The states as context.storage has them: None for one without a value."""
        target, values = address(head, id), {}
        for spec in functions.for_typename(read_address(target)[0]).specs:
            stored = self._stored(target, spec.name.encode())
            values[spec.name] = None if stored is None else spec.type.serializer().deserialize(stored[1])
        return SimpleNamespace(**values)

    def _put(
        self,
        to: Target[Any] | str,
        id: str,
        message: Any,
        headers: Headers | None,
        sender: Address | None,
        message_id: str | None = None,
        topic: str = _TOPIC,
    ) -> None:
        """Queues a message. One without a sender and without an id of its own is a record."""
        head = self._app._head(to)
        if head not in self._own:
            raise LookupError(f"the test does not run {to!r}")
        if not id:
            raise ValueError("a message needs an id to go to")
        if message is None and not sender:
            if (bound := self._app._functions.get(head)) is None or not bound.takes_none:
                raise TypeError(f"{to!r} takes no tombstones: add None to the annotation of its message")
            message = Value(TOMBSTONE, b"null")
        if isinstance(message, official.Message):
            message = Value(message.typed_value.typename, message.typed_value.value)
        value = self._app._encode(message) + (encode_headers(headers) if headers else b"")
        with within("a worker refuses the message"):
            check_message(self._deployment, id, value)
        self._count += 1
        moment = str(milliseconds(self.now))
        place = {TOPIC: topic, PARTITION: "0", OFFSET: str(self._count - 1), TIMESTAMP: moment}
        if sender or message_id:
            place = {ID: message_id or f"test/{self._count}", SENT: moment}
        value += b"".join(header(name, text.encode()) for name, text in place.items()) + exact_time(microseconds(self.now))
        target = address(head, id)
        self._queue(Way(target, address(function_head(sender.function), sender.id)) if sender else Way(target, topic=topic), value)

    def _queue(self, way: Way, value: bytes, timer: _Waiting | None = None) -> None:
        self._count += 1
        token = timer.message.token if timer and read_address(way.sender)[1] == read_address(way.target)[1] else ""
        self._queues.put(way, Queued(self._count, way.sender, value, timer.due if timer else None, token))

    def _release(self, waiting: _Waiting) -> None:
        self._waiting.remove(waiting)
        self._route(waiting.sender, waiting.message.target, waiting.message.value, waiting)

    def _route(self, sender: bytes, target: bytes, value: bytes, timer: _Waiting | None = None) -> None:
        """Queues a message, or keeps it for the test if the function is somebody else's."""
        function, id = read_address(target)
        head = function_head(function)
        if head in self._own:
            self._queue(Way(target, sender), value, timer)
        elif function.startswith(f"{WEB_CLIENTS}/request-"):
            self._respond(target, _web.reply(*read_value(value)))
        else:
            self._outside.append((head, SentMessage(id, self._decode(function, id, value), Address(*read_address(sender)))))

    def _respond(self, client: bytes, response: Response) -> None:
        """Answers a request of post. The first answer counts."""
        if (waiting := self._responses.pop(client, None)) is not None:
            vars(waiting).update(vars(response))

    def _decode(self, function: str, id: str, value: bytes) -> Any:
        """The object that a function has sent."""
        typename, data = read_value(value)
        if not isinstance(self._handler, App):
            return official.Message(function, id, official.TypedValue(typename.decode(), True, data))
        kind: Type
        for kind in self._app._types.values():
            if kind.name.encode() == typename:
                return kind.decode(data)
        return Value(typename.decode(), data)

    def _deliver(self) -> None:
        """Calls functions until there is nothing to deliver at this time."""
        for _ in range(_MOST_CALLS):
            taken = self._queues.take(self._held)
            if taken is None:
                return
            target, batch = taken
            if batch[0].value.startswith(_STEP):
                self._run_step(batch[0])
            elif errors := self._process(target, [(each.sender, self._delivered(each)) for each in batch]):
                raise errors[0]
        raise RecursionError(f"after {_MOST_CALLS} calls there are still messages: functions send to each other for ever")

    def _run_step(self, request: Queued) -> None:
        output = request.value.removeprefix(_STEP)
        if request.order <= self._withdrawn.get((request.sender, run_of(output)), -1):
            return
        if self._repeat:
            run_step(self._app, output, self._fakes)
        answer, id = run_step(self._app, output, self._fakes), f"test/{self._count + 1}"
        self._put(*read_address(request.sender), answer, None, None, id, topic=id)  # The answers of steps have no order.

    def _delivered(self, message: Queued) -> bytes:
        """The value of a message. As a worker does, the kit tells a workflow when its timer was due and when it fired."""
        if message.due is None or read_value(message.value)[0] != _WAKE:
            return message.value
        return message.value + header(FIRED, b"%d %d" % (milliseconds(message.due), milliseconds(self.now)))

    def _process(self, target: bytes, batch: list[tuple[bytes, bytes]]) -> list[Exception]:
        """Delivers a batch, and returns the errors of its invalid messages. As a worker does, it halves the batch to find them."""
        try:
            self._call(target, batch)
        except Exception as error:
            reason = complaint(error)
            if reason is None:
                raise
            if half := len(batch) // 2:
                return self._process(target, batch[:half]) + self._process(target, batch[half:])
            sender, value = batch[0]
            to = Address(*read_address(target))
            if sender in self._responses:
                self._respond(sender, _web.problem(400, f"function {to.function} does not take the message: {reason}"))
                return []
            if not self._keeps_dead_letters or sender or MessageInfo(to.function, value).topic is None:
                return [error]
            self._dead_letters.append(DeadLetter(to, reason))
        return []

    def _call(self, target: bytes, batch: list[tuple[bytes, bytes]]) -> None:
        """Delivers a batch, as often as the function asks for further states, and applies the answer."""
        specs = self._specs.setdefault(head_of(target), {})
        refusal = f"a worker refuses the answer of {read_address(target)[0]}"
        while True:
            body = write_call(target, {name: self._stored(target, name) for name in specs}, batch)
            data = self._run(body)
            answer = read_answer(data)
            if self._repeat and read_answer(self._run(body)) != answer:
                raise AssertionError(
                    f"{read_address(target)[0]} answers the same call differently when it is repeated: "
                    "use ctx.now() and ctx.random() in place of the time and of random numbers or ids"
                )
            if not answer.missing:
                break
            with within(refusal):
                check_states(specs | answer.missing)
            specs.update(answer.missing)
        with within(refusal):
            check_answer_size(self._deployment, data, len(batch))
            outputs = [each for each in answer.outputs if each[0] not in self._steps]  # The request for a step need not fit a record.
            check_answer(self._deployment, self._names, self._app.services, target, answer._replace(outputs=outputs))
        if not isinstance(self._handler, App):
            answer = _identified(answer, MessageInfo(read_address(target)[0], batch[0][1]))
        self._apply(target, specs, answer)

    def _run(self, body: bytes) -> bytes:
        result = self._handler.call(body)
        if isinstance(result, bytes):
            return result

        async def wait(result: Awaitable[bytes] = result) -> bytes:
            return await result

        return _complete(wait)

    def _stored(self, target: bytes, name: bytes) -> Stored | None:
        state = self._states.get((target, name))
        if state is None or (state.expires is not None and state.expires <= self.now):
            return None
        return state.value

    def _apply(self, target: bytes, specs: dict[bytes, tuple[str, Expiration]], answer: CallAnswer) -> None:
        """Does what an answer asks for. The tokens are looked at first, because a worker rejects the whole answer."""
        waiting = self._timers(target, answer)
        self._waiting = waiting
        for delayed in answer.delayed:
            if not delayed.target:
                self._queues.cancel(target, delayed.token)
        for name, (_, expiration) in specs.items():
            state = self._states.get((target, name))
            if expiration.mode == 2 and state is not None and self._stored(target, name) is not None:
                state.expires = self.now + expiration.milliseconds * MILLISECOND
        for name, value in answer.states.items():
            expiration = specs[name][1]
            if value is None:
                self._states.pop((target, name), None)
            else:
                expires = self.now + expiration.milliseconds * MILLISECOND if expiration.mode else None
                self._states[target, name] = _State(value, expires)
        message: Sent
        for message in answer.messages:
            self._route(target, message.target, message.value)
        for past in [each for each in takewhile(lambda each: each.due <= self.now, waiting) if _needs_no_advance(each.message)]:
            self._release(past)
        for egress, output in answer.outputs:
            self._write(target, egress, output)
        self._withdrawn |= {(target, run): self._count for run in withdrawn_runs(answer.states.get(b"ended"))}

    def _timers(self, target: bytes, answer: CallAnswer) -> list[_Waiting]:
        """The delayed messages after an answer."""
        if not answer.delayed:
            return self._waiting
        waiting, id, named = list(self._waiting), read_address(target)[1], {each.token for each in answer.delayed if each.token}
        tokens = {each.message.token: each for each in waiting if each.message.token in named and read_address(each.sender)[1] == id}
        for delayed in answer.delayed:
            if not delayed.target:
                if delayed.token in tokens:
                    del waiting[bisect_left(waiting, tokens.pop(delayed.token))]
                continue
            if delayed.token and delayed.token in tokens:
                raise AssertionError(
                    f"{read_address(target)[0]} sends a delayed message with the token {delayed.token!r}, and one with this token still "
                    "waits: a worker rejects the call. Cancel the token first"
                )
            self._count += 1
            due = self.now + delayed.milliseconds * MILLISECOND if delayed.due is None else _date(delayed.due, delayed.value)
            tokens[delayed.token] = _Waiting(due, self._count, target, delayed)
            insort(waiting, tokens[delayed.token])
        return waiting

    def _write(self, sender: bytes, egress: str, output: bytes) -> None:
        typename, value = read_value(output)
        if egress in self._steps:  # Each request has an address of its own, because steps run side by side.
            self._queue(Way(address(function_head(egress), str(self._count)), sender), _STEP + output)
            return
        if (content := request_in(self._deployment, egress, output)) is not None:
            members = msgspec.json.decode(content, type=dict[str, msgspec.Raw])
            given = {key: member for key, member in members.items() if bytes(member) != b"null"}  # which a worker takes for absent
            request = msgspec.json.decode(msgspec.json.encode(given), type=Request)
            self._requests.setdefault(egress, []).append(SentRequest(request, Address(*read_address(sender))))
            return
        if not typename.endswith(b".KafkaProducerRecord"):
            self._records.setdefault(egress, []).append(Record("", _text_or_bytes(value)))
            return
        topic, key, content = record_parts(value)
        headers = read_headers(value)
        moment = next((data for name, data in headers if name == TIMESTAMP and data), None)
        record = Record(
            key.decode(),
            _text_or_bytes(content),
            [each for each in headers if not each[0].startswith(RESERVED)],
            EPOCH + int(moment) * MILLISECOND if moment else None,
        )
        self._records.setdefault(topic, []).append(record)


def _date(due: int, value: bytes) -> datetime:
    """The date of a message with its microseconds, so that a test which advances to that date gets the message."""
    return MessageInfo("", b"", [(SENT, b"%d" % due), *read_headers(value)]).timestamp


def _needs_no_advance(message: Delayed) -> bool:
    """Whether a message that is due when it is sent comes at once. That holds for a date, and for the probe of a workflow."""
    return message.due is not None or REPLY_TO in dict(read_headers(message.value))


def _identified(answer: CallAnswer, first: MessageInfo) -> CallAnswer:
    """The answer of an SDK that gives no ids, with those of a worker, which come of the call's first message."""

    def identified(value: bytes, delay: int) -> bytes:
        kept = b"".join(header(*each) for each in read_headers(value) if each[0] != ID)
        return typed_value(*read_value(value)) + kept + first.next_message(delay * 1000)

    return answer._replace(
        messages=[each._replace(value=identified(each.value, 0)) for each in answer.messages],
        delayed=[each._replace(value=identified(each.value, each.milliseconds)) if each.target else each for each in answer.delayed],
    )


def _text_or_bytes(data: bytes) -> str | bytes:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data


def _complete(work: Callable[[], Awaitable[bytes]]) -> bytes:
    """Runs an async function to its end, also within a test that is async itself."""

    async def run() -> bytes:
        return await work()

    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return asyncio.run(run())
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, run()).result()
