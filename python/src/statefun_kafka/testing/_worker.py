"""Does the work of a worker for the test kit: it keeps states and timers, delivers messages, and applies answers."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from functools import cache, partial
from itertools import takewhile
from typing import Any, NamedTuple, TypeVar

from .. import official
from .._app.app import App, Target
from .._app.context import encode_headers
from .._app.features import FORGET
from .._app.messages import (
    FIRED,
    FROM_CLOCK,
    ID,
    KEY,
    MICROS,
    MILLISECOND,
    OFFSET,
    PARTITION,
    REPLY_TO,
    SENT,
    TIMESTAMP,
    TOPIC,
    UNTAKEN,
    Address,
    Answer,
    Headers,
    MessageInfo,
    exact_time,
    microseconds,
    milliseconds,
)
from .._app.module import required_features
from .._app.topics import TOMBSTONE
from .._app.types import Type, Value
from .._app.uses_of_time import missing_order
from .._codec.invalid import complaint
from .._wire.maps import CHANGES, MAP
from .._wire.protobuf import Stored, address, function_head, header, read_address, read_headers, typed_value
from ..workflow._definition import Definition
from . import _web
from ._answer import Answer as CallAnswer
from ._answer import Delayed, Expiration, Sent, read_answer, read_value, write_call
from ._batches import FOR_REPLIES, Partitions
from ._loops import complete, in_step_thread, refuse_other_loop
from ._maps import Maps, PastMapLimit, Rounds, check_changes
from ._order import OrderWarnings
from ._outputs import DeadLetter, Outputs, SentMessage
from ._queues import Queued, Queues, Way, head_of
from ._refusals import WEB_CLIENTS, Deployment, Refused, check_answer, check_answer_size, check_message, check_states, within
from ._rivals import Rivals
from ._runs import SetOrders
from ._steps import is_stop, read_request, run_of, run_step, withdrawn_answer, withdrawn_runs
from ._untaken import KEEPERS, keeps_signals, notices
from ._waits import LATE, Waits
from ._web import Response

T = TypeVar("T")

# Functions that send to each other for ever end a test after so many calls.
_MOST_CALLS = 100_000

# The type of the timers of workflows.
_WAKE = b"statefun.workflow/Wake"

# The type of the answers of services and steps.
_ANSWER = b"statefun.http/Answer"

# Stands before the request for a step, which waits among the messages. No message begins so.
_STEP = b"step"

_SAME_CALL = "use ctx.now() and ctx.random() in place of the time and of random numbers or ids"
_SAME_BATCH = "publish and send for all records, not only for those that once gives, and use neither the clock nor random numbers"

# The topic of a record for which the test names none.
DEFAULT_TOPIC = "test"


class Waiting(NamedTuple):
    """A delayed message. The least one is due first."""

    due: datetime
    order: int
    sender: bytes
    message: Delayed
    time: datetime  # its date, unless that had passed when it was sent
    is_from_clock: bool  # so it has had its delay, also in a backlog


class Unread(NamedTuple):
    """A message of a backlog, or one that waits for others."""

    time: datetime
    way: Way
    value: bytes
    is_answer: bool = False  # It has ended a wait of its receiver, and must not end another.


@dataclass
class _State:
    value: Stored
    expires: datetime | None


class Worker:
    """The base of TestKit. Its methods begin with an underscore, because tests must not rely on them."""

    def __init__(
        self,
        app: App | official.StatefulFunctions,
        seed: int | None,
        repeat: bool,
        now: datetime,
        deployment: Deployment,
        keep_dead_letters: bool,
        step_thread: bool,
    ) -> None:
        # In a zone such as Europe/Berlin, Python adds to the wall clock, and a delay of 24 hours would have 23 in spring.
        self.now = now if (offset := now.utcoffset()) is None else now.astimezone(timezone(offset))
        self._waits = Waits()
        self._serve(app)
        self._repeat = repeat
        self._step_thread = step_thread
        self._deployment = deployment
        self._keeps_dead_letters = keep_dead_letters
        self._dead_letters: list[DeadLetter] = []
        self._held: set[bytes] = set()
        self._workers_are_down = False
        self._unread: list[Unread] = []
        self._behind: set[bytes] = set()  # functions whose timers wait for a backlog by arrival
        self._has_answer = False  # whether _unread has an awaited answer, which goes before all that has waited for it
        self._next_held: datetime | None = None  # the time of the message behind a barrier that is next, while these are delivered
        self._time: datetime | None = None  # of the message at hand
        self._present: datetime | None = None  # the clock, while self.now goes through the times of a backlog
        self._fakes: dict[str, Callable[..., Any]] = {}  # by the name of the step
        self._withdrawn: dict[tuple[bytes, bytes], int] = {}  # by address and run or key, the order up to which steps do not begin
        self._queues = Queues(seed, cache(lambda: isinstance(app, App) and FORGET in required_features(app)))
        self._waiting: list[Waiting] = []  # sorted
        self._specs: dict[bytes, dict[bytes, tuple[str, Expiration]]] = {}
        self._rivals: defaultdict[bytes, Rivals] = defaultdict(Rivals)  # by the function
        self._states: dict[tuple[bytes, bytes], _State] = {}
        self._maps = Maps()
        self._partitions = Partitions()
        self._calls: Counter[bytes] = Counter()  # by the function
        self._outputs = Outputs(deployment)
        self._outside: list[tuple[bytes, SentMessage]] = []
        self._responses: dict[bytes, Response] = {}  # by the address of the request, until it is answered
        self._set_orders = SetOrders()
        self._count = 0

    def _serve(self, app: App | official.StatefulFunctions) -> None:
        if isinstance(app, App) and (missing := missing_order(app)):
            raise ValueError(missing)
        self._handler = app
        self._app = app if isinstance(app, App) else App("test")  # encodes names and messages
        self._app.names_mistakes = True
        self._names = frozenset(app.names())
        self._order_warnings = OrderWarnings(self._app)
        self._waits.serve(self._app)
        self._own = {function_head(name) for name in self._names}
        self._prefetching = {head for head, bound in self._app._functions.items() if bound.prefetch}
        self._batch_sizes = {head: bound.batch["size"] for head, bound in self._app._functions.items() if bound.batch}
        self._steps = {each.egress for each in self._app.steps.values()}

    @property
    def _clock(self) -> datetime:
        """The clock, also while self.now goes through the times of a backlog."""
        return self._present or self.now

    def _put(
        self,
        to: Target[Any] | str,
        id: str,
        message: Any,
        headers: Headers | None,
        sender: Address | None,
        message_id: str | None = None,
        topic: str = DEFAULT_TOPIC,
        added_headers: bytes = b"",
        written: datetime | None = None,
    ) -> None:
        """Queues a message. One without a sender and without an id of its own is a record."""
        head = self._app._head(to)
        if head not in self._own:
            raise LookupError(f"the test does not run {to!r}")
        if head in self._batch_sizes:
            id, added_headers = self._partitions.id(topic), added_headers or header(KEY, id.encode() or None)
        if not id:
            raise ValueError("a message needs an id to go to")
        if message is None and not sender:
            if (bound := self._app._functions.get(head)) is None or not bound.takes_none:
                raise TypeError(f"{to!r} takes no tombstones: add None to the annotation of its message")
            message = Value(TOMBSTONE, b"null")
        if isinstance(message, official.Message):
            message = Value(message.typed_value.typename, message.typed_value.value)
        value = self._app._encode(message) + (encode_headers(headers) if headers else b"") + added_headers
        with within("a worker refuses the message"):
            check_message(self._deployment, id, value)
        self._count += 1
        moment = str(milliseconds(written or self.now))
        place = {TOPIC: topic, PARTITION: "0", OFFSET: str(self._count - 1), TIMESTAMP: moment}
        if sender or message_id:
            place = {ID: message_id or f"test/{self._count}", SENT: moment}
        elif head in self._batch_sizes:
            place |= self._partitions.next_place(head, topic)
        value += b"".join(header(name, text.encode()) for name, text in place.items()) + exact_time(microseconds(written or self.now))
        target = address(head, id)
        self._queue(Way(target, address(function_head(sender.function), sender.id)) if sender else Way(target, topic=topic), value)

    def _queue(self, way: Way, value: bytes, timer: Waiting | None = None, is_answer: bool = False) -> None:
        time = self._time or self.now
        self._count += 1
        reached = None if timer or is_answer or self._workers_are_down else self._end_work(way, value)
        if reached and (reached < self.now or not self._present):
            # The address goes on from that time, with what has waited. A reply that a later record or timer has caused keeps that time.
            time = max(reached, self._time) if way.sender and self._time else reached
            self._unread.insert(0, Unread(time, way, value, is_answer=True))
            self._has_answer = True
            return
        if self._workers_are_down or (not timer and self._must_wait(way, value, time, is_answer)):
            self._unread.append(Unread(time, way, value, is_answer))
            self._waits.note_message(way.target, time)
            return
        if head_of(way.target) in self._waits.down:
            self._waits.note_message(way.target, timer.time if timer else time)
        token = timer.message.token if timer and read_address(way.sender)[1] == read_address(way.target)[1] else ""
        self._queues.put(way, Queued(self._count, way.sender, value, timer.due if timer else None, token, timer.time if timer else time))

    def _end_work(self, way: Way, value: bytes) -> datetime | None:
        """If a message answers what its receiver has asked in a backlog, this gives the time that the receiver has reached."""
        if not self._waits.is_asking(way.target) or not (way.sender or read_value(value)[0] == _ANSWER):
            return None
        return self._waits.end_work(way.target, way.sender, self._clock)

    def _must_wait(self, way: Way, value: bytes, time: datetime, is_answer: bool) -> bool:
        if not self._waits.is_active:
            return False
        _, timers = self._due_timers(time)
        if is_answer and timers.get(way.target, time) < time:  # The timer waits for another answer.
            return True
        if self._app.backlog_order == "time":
            is_record = not way.sender and MessageInfo("", value).topic is not None
            return self._waits.holds_by_time(way, time, is_record, timers, self._clock)
        return self._waits.holds_by_arrival(way.target, time, timers, partial(self._expiries, way.target))

    def _expiries(self, target: bytes, after: datetime) -> list[datetime]:
        """When the states and the maps of an address next lose a value."""
        states = (self._states.get((target, name)) for name in self._specs.get(head_of(target), ()))
        return [each.expires for each in states if each and each.expires and each.expires > after] + self._maps.next_expiries(target, after)

    def _due_timers(self, until: datetime) -> tuple[Waiting | None, dict[bytes, datetime]]:
        """The first timer up to a time that may fire, and the dates of the held timers before it, by their receivers."""
        held: dict[bytes, datetime] = {}
        for each in takewhile(lambda each: each.due <= until, () if self._workers_are_down or self._has_answer else self._waiting):
            if not self._holds_timer(each, held):
                return each, held
            held.setdefault(each.message.target, each.due)
        return None, held

    def _holds_timer(self, timer: Waiting, earlier: dict[bytes, datetime]) -> bool:
        target = timer.message.target
        if self._next_held and timer.due > self._next_held:
            return True
        return head_of(target) in self._behind or self._waits.holds_timer(target, timer.due, timer.is_from_clock, earlier, self._clock)

    @contextmanager
    def _at_time(self, time: datetime) -> Iterator[None]:
        """Within it, state expires by this time, and new messages inherit it."""
        self._time = time
        try:
            yield
        finally:
            self._time = None

    def _release(self, waiting: Waiting) -> None:
        self._waiting.remove(waiting)
        self._route(waiting.sender, waiting.message.target, waiting.message.value, waiting)

    def _route(self, sender: bytes, target: bytes, value: bytes, timer: Waiting | None = None) -> None:
        """Queues a message, or keeps it for the test if the function is somebody else's."""
        function, id = read_address(target)
        head = function_head(function)
        if head in self._own:
            self._queue(Way(address(head, FOR_REPLIES) if sender and head in self._batch_sizes else target, sender), value, timer)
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
            taken = self._queues.take(self._held, self._prefetching, self._batch_sizes)
            if taken is None:
                return
            target, batch = taken
            if batch[0].value.startswith(_STEP):
                self._run_step(batch[0])
            elif errors := self._process_queued(target, batch):
                raise errors[0]
        raise RecursionError(f"after {_MOST_CALLS} calls there are still messages: functions send to each other for ever")

    def _process_queued(self, target: bytes, batch: list[Queued]) -> list[Exception]:
        """As a worker does, the kit ends a call before the first message at whose time a state or an entry has expired."""
        errors: list[Exception] = []
        while batch:
            first = batch[0].time
            expiry = min(self._expiries(target, first), default=None)
            size = next((at for at, each in enumerate(batch) if expiry and each.time >= expiry), len(batch))
            if self._app.backlog_order == "time" and any(not each.sender and MessageInfo("", each.value).topic for each in batch[:size]):
                self._order_warnings.note_record(Address(*read_address(target)), first)
            with self._at_time(first):
                errors += self._process(target, [(each.sender, self._delivered(each)) for each in batch[:size]])
            batch = batch[size:]
        return errors

    def _run_step(self, request: Queued) -> None:
        output = request.value.removeprefix(_STEP)
        if request.order <= self._withdrawn.get((request.sender, run_of(output)), -1):
            return
        if request.order <= self._withdrawn.get((request.sender, read_request(output).key.encode()), -1):
            answer = withdrawn_answer(output)
        else:
            if self._repeat:
                self._complete(self._attempt(output))
            answer, error = self._complete(self._attempt(output))
            refuse_other_loop(error)
        id = f"test/{self._count + 1}"  # It is the topic too, because the answers of steps have no order.
        self._put(*read_address(request.sender), answer, None, None, id, topic=id, written=self._clock)

    async def _attempt(self, request: bytes) -> tuple[Answer, str]:
        work = run_step(self._app, request, self._fakes)
        return await (in_step_thread(work) if self._step_thread else work)

    def _delivered(self, message: Queued) -> bytes:
        """The value of a message. As a worker does, the kit tells a workflow when its timer was due and when it fired."""
        if message.due is None or read_value(message.value)[0] != _WAKE:
            return message.value
        return message.value + header(FIRED, b"%d %d" % (milliseconds(message.due), milliseconds(self._clock)))

    def _process(self, target: bytes, batch: list[tuple[bytes, bytes]]) -> list[Exception]:
        """Delivers a batch, and returns the errors of its invalid messages. After a read has cut the batch, the calls grow again."""
        errors: list[Exception] = []
        done, limit = 0, len(batch)
        while done < len(batch):
            call = batch[done : done + limit]
            try:
                self._call(target, call)
            except Exception as error:
                if complaint(error) is None and not isinstance(error, PastMapLimit):
                    raise
                errors += self._after_refusal(target, call, error)
            done, limit = done + len(call), 2 * len(call)
        return errors

    def _after_refusal(self, target: bytes, batch: list[tuple[bytes, bytes]], error: Exception) -> list[Exception]:
        """As a worker does, the kit halves a batch to find the message that is invalid or passes a limit of maps."""
        if half := len(batch) // 2:
            return self._process(target, batch[:half]) + self._process(target, batch[half:])
        sender, value = batch[0]
        to, reason = Address(*read_address(target)), complaint(error)
        if reason is None:
            raise Refused(f"a worker fails the call of {to.function}: {error}") from None
        if sender in self._responses:
            self._respond(sender, _web.problem(400, f"function {to.function} does not take the message: {reason}"))
            return []
        if not self._keeps_dead_letters or sender or MessageInfo(to.function, value).topic is None:
            return [error]
        self._dead_letters.append(DeadLetter(to, reason))
        return []

    def _call(self, target: bytes, batch: list[tuple[bytes, bytes]]) -> None:
        """Delivers a batch, as often as the function asks for further states or entries, and applies the answer.

        If a message asks for entries, the messages behind it are removed from the batch.
        """
        specs, rounds = self._specs.setdefault(head_of(target), {}), Rounds()
        refusal = f"a worker refuses the answer of {read_address(target)[0]}"
        is_batch = head_of(target) in self._batch_sizes
        if is_batch and self._repeat and (half := len(batch) // 2):  # After a crash, a worker may cut the records differently.
            self._run(write_call(target, {}, batch[:half]))
        while True:
            body = write_call(target, self._sent_states(target, rounds, len(batch)), batch)
            self._calls[head_of(target)] += 1
            data = self._run(body)
            answer = read_answer(data)
            if self._repeat and read_answer(self._run(body)) != answer:
                advice = _SAME_BATCH if is_batch else _SAME_CALL
                raise AssertionError(f"{read_address(target)[0]} answers the same call differently when it is repeated: {advice}")
            if answer.wanted:
                del batch[rounds.add(answer.wanted) or len(batch) :]
                continue
            if not answer.missing:
                break
            self._calls[head_of(target)] -= 1
            with within(refusal):
                check_states(specs | answer.missing)
            if answer.names:
                self._rivals[head_of(target)].note(answer.names, specs)
            specs.update(answer.missing)
        check_changes(target, answer.states)
        with within(refusal):
            check_answer_size(self._deployment, data, len(batch))
            outputs = [each for each in answer.outputs if each[0] not in self._steps]  # The request for a step need not fit a record.
            check_answer(self._deployment, self._names, self._app.services, target, answer._replace(outputs=outputs))
        if is_batch or not isinstance(self._handler, App):
            answer = _identified(answer, MessageInfo(read_address(target)[0], batch[0][1]))
        self._apply(target, specs, answer, any(not sender and read_value(value)[0] == _ANSWER for sender, value in batch))
        if answer.states.get(b"journal") and (workflow := self._workflow(target)):
            self._set_orders.check(workflow, read_address(target)[1], partial(self._stored, target))

    def _sent_states(self, target: bytes, rounds: Rounds, messages: int) -> dict[bytes, Stored | None]:
        """The states of a request. What is stored comes as it was written, whatever the function declares now."""
        specs, time = self._specs[head_of(target)], self._time or self.now
        states = {name: self._stored(target, name) for name in specs}
        names = [name for name in specs if states[name] is None and specs[name][0].startswith(MAP)] + self._maps.names(target, time)
        marks = self._rivals[head_of(target)].marks(lambda name: bool(states.get(name)) or name in self._maps.names(target, time))
        states |= dict.fromkeys(marks)
        return states | rounds.views({name: self._maps.read(target, name, specs[name][0], time) for name in names}, messages)

    def _workflow(self, target: bytes) -> Definition | None:
        name = read_address(target)[0]
        return next((each for each in self._app.functions() if each.name == name and isinstance(each, Definition)), None)

    def _run(self, body: bytes) -> bytes:
        result = self._handler.call(body)
        try:
            return result if isinstance(result, bytes) else self._complete(result)
        except RuntimeError as error:
            refuse_other_loop(str(error))
            raise

    def _complete(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs a call or an attempt in a task of its own."""
        return complete(work)

    def _stored(self, target: bytes, name: bytes) -> Stored | None:
        state = self._states.get((target, name))
        if state is None or (state.expires is not None and state.expires <= (self._time or self.now)):
            return None
        return state.value

    def _apply(self, target: bytes, specs: dict[bytes, tuple[str, Expiration]], answer: CallAnswer, is_answered: bool = False) -> None:
        """Does what an answer asks for. The tokens are looked at first, because a worker rejects the whole answer."""
        waiting = self._timers(target, answer, is_answered)
        written = self._clock if self._is_workflow(target) else self.now
        self._waiting = waiting
        self._watch_order(target, answer)
        for delayed in answer.delayed:
            if delayed.forgets:
                self._queues.forget(target)
                for name in specs:
                    self._delete(target, name)
            elif not delayed.target:
                self._queues.cancel(target, delayed.token)
        self._return_signals(target)
        for name, (_, expiration) in specs.items():
            state = self._states.get((target, name))
            if expiration.mode == 2 and state is not None and self._stored(target, name) is not None:
                state.expires = written + expiration.milliseconds * MILLISECOND
        for name, value in answer.states.items():
            expiration = specs[name][1]
            expires = written + expiration.milliseconds * MILLISECOND if value and expiration.mode else None
            if value is None:
                self._delete(target, name)
            elif value[0].startswith(CHANGES.encode()):
                self._states.pop((target, name), None)
                self._maps.change(target, name, value, self.now, expires)
            else:
                self._maps.clear(target, name)
                self._states[target, name] = _State(value, expires)
        message: Sent
        for message in answer.messages:
            if message.target == target and (reason := dict(read_headers(message.value)).get(UNTAKEN)):
                self._dead_letters.append(DeadLetter(Address(*read_address(target)), reason.decode()))
            else:
                self._route(target, message.target, message.value)
        for past in [each for each in takewhile(lambda each: each.due <= self.now, waiting) if _needs_no_advance(each.message)]:
            if not self._holds_timer(past, self._due_timers(past.due)[1]):
                self._release(past)
        requests = sum(self._write(target, egress, output) for egress, output in answer.outputs)
        if self._clock - self.now > LATE:
            self._begin_work(target, answer, requests)
        self._withdrawn |= {(target, run): self._count for run in withdrawn_runs(answer.states.get(b"ended"))}

    def _return_signals(self, target: bytes) -> bool:
        """Gives a workflow back the signals of its expired states, and says whether there were any."""
        wakes: list[bytes] = []
        for name, other in (KEEPERS, KEEPERS[::-1]):
            if (state := self._states.get((target, name))) and keeps_signals(state.value) and not self._stored(target, name):
                kept = self._states.get((target, other))
                wakes += notices(name, self._states.pop((target, name)).value, kept.value if kept else None)
        for wake in wakes:
            self._route(target, target, wake)
        return bool(wakes)

    def _begin_work(self, target: bytes, answer: CallAnswer, requests: int) -> None:
        """Notes what a call in a backlog by time has asked of others."""
        delay = min((each.milliseconds for each in answer.delayed if each.target == target), default=0) * MILLISECOND
        others = [each.target for each in answer.messages if each.target != target and each.target not in self._responses]
        repliers = [head_of(each) for each in others if self._is_workflow(target) or self._waits.times_out(target, each)]
        for replier in [b""] * requests + repliers:
            self._waits.begin_work(target, replier, self.now, self._clock, delay)

    def _watch_order(self, sender: bytes, answer: CallAnswer) -> None:
        for delayed in answer.delayed:
            if delayed.target:
                self._order_warnings.note_timer(read_address(delayed.target)[0])
        for sent in answer.messages:
            timers = (each.due for each in self._waiting if each.sender == each.message.target == sent.target)
            self._order_warnings.note_message(Address(*read_address(sender)), Address(*read_address(sent.target)), self.now, timers)

    def _delete(self, target: bytes, name: bytes) -> None:
        self._states.pop((target, name), None)
        self._maps.clear(target, name)

    def _timers(self, target: bytes, answer: CallAnswer, is_answered: bool = False) -> list[Waiting]:
        """The delayed messages after an answer. Is_answered says that a message of its call was the answer of a service."""
        if not answer.delayed:
            return self._waiting
        waiting, id, named = list(self._waiting), read_address(target)[1], {each.token for each in answer.delayed if each.token}
        tokens = {each.message.token: each for each in waiting if each.message.token in named and read_address(each.sender)[1] == id}
        for delayed in answer.delayed:
            if delayed.forgets:
                waiting = [each for each in waiting if not each.sender == each.message.target == target]
                tokens = {token: each for token, each in tokens.items() if not each.sender == each.message.target == target}
                continue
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
            tokens[delayed.token] = self._timer(target, delayed, answer, is_answered)
            insort(waiting, tokens[delayed.token])
        return waiting

    def _timer(self, sender: bytes, delayed: Delayed, answer: CallAnswer, is_answered: bool) -> Waiting:
        """In a backlog by time, a delay counts from the time of the message at hand, unless it awaits what happens outside only now."""
        delay, start = delayed.milliseconds * MILLISECOND, self.now
        if delayed.due is not None:
            due = _date(delayed.due, delayed.value)
            return Waiting(due, self._count, sender, delayed, max(due, self._time or self.now), is_from_clock=False)
        if self._app.backlog_order == "time" and FROM_CLOCK in dict(read_headers(delayed.value)):
            start = self._clock
            delayed = delayed._replace(value=_sent_for(delayed.value, start + delay))
        elif self._present and self._is_workflow(sender):
            start = self._clock
            if delayed.token and delay and not answer.messages and not answer.outputs:
                start = min(start, max(self.now, _time_of_run(delayed.value, delay)))
        elif is_answered:
            start = self._clock
        return Waiting(start + delay, self._count, sender, delayed, start + delay, is_from_clock=self._clock - start <= LATE)

    def _write(self, sender: bytes, egress: str, output: bytes) -> bool:
        """Returns whether the sender will get an answer."""
        if egress in self._steps and is_stop(output):
            self._withdrawn[sender, read_request(output).key.encode()] = self._count
            return False
        if egress in self._steps:  # Each request has an address of its own, because steps run side by side.
            self._queue(Way(address(function_head(egress), str(self._count)), sender), _STEP + output)
            return True
        keeps_time = self._app.backlog_order == "time" and not self._is_workflow(sender)
        request = self._outputs.write(sender, egress, output, self.now if keeps_time else None)
        return request is not None and request.answer

    def _is_workflow(self, target: bytes) -> bool:
        bound = self._app._functions.get(head_of(target))
        return bound is not None and bound.is_workflow


def _date(due: int, value: bytes) -> datetime:
    """The date of a message with its microseconds, so that a test which advances to that date gets the message."""
    return MessageInfo("", b"", [(SENT, b"%d" % due), *read_headers(value)]).timestamp


def _time_of_run(wake: bytes, delay: timedelta) -> datetime:
    """The wf.now() at which a workflow has set a timer."""
    return MessageInfo("", b"", read_headers(wake)).timestamp - delay


def _sent_for(value: bytes, due: datetime) -> bytes:
    """A message whose delay counts from the clock, as a worker delivers it: with its date as its time, in whole milliseconds."""
    kept = b"".join(header(*each) for each in read_headers(value) if each[0] not in (FROM_CLOCK, SENT, MICROS))
    return typed_value(*read_value(value)) + kept + header(SENT, b"%d" % milliseconds(due))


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
