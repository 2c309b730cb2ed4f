"""What each method of a client sends, and what it makes of the answer."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import lru_cache
from hashlib import sha256
from typing import Any
from urllib.parse import quote, unquote
from uuid import UUID, uuid4

import msgspec

from .._app.app import App, Bound, Function
from .._app.messages import Answer
from .._app.state import Layout
from .._app.types import as_message, members, message_types
from ..workflow._address.replies import ACCEPTED, FAILED, OUTCOME, STATE, TOO_MANY_CALLERS, Purpose
from ..workflow._definition import Definition
from ..workflow._format.failures import error_for_client
from ..workflow._format.rules import FORMAT, RULES
from ..workflow._format.values import kinds_of
from ..workflow._messages import Cancel, Failure, Restart, Result, Status
from . import _values
from ._errors import ClientError, Pending, Refused, RunCancelled
from ._exchange import VERSION_HEADER, Deadline, Exchange, GivenKey, Plan, Response, Workers, header_value
from ._runs import RunInfo, RunState, RunStatus, list_runs

Duration = timedelta | float
Id = str | int | UUID

_FIRST_CANCEL = b'{"number":1}'  # A run that has had a Cancel ignores this one.

_layout_of = lru_cache(maxsize=256)(Layout)


class Operations:
    """The plans for one application."""

    def __init__(self, app: App, web: Workers, admin: Workers | None, timeout: Duration) -> None:
        if not isinstance(app, App):
            raise TypeError('a client needs the application first: write Client(app, "http://127.0.0.1:8080")')
        self.app, self._web, self._admin, self._timeout = app, web, admin, _seconds(timeout)
        self._functions = {each.name: each for each in app.functions()}

    def send(self, to: object, id: Id, message: object, key: Id | None) -> Plan[None]:
        name = _name_of(to)
        purpose = Purpose.START.value if isinstance(self._bound(name), Definition) else "function"  # nobody waits for the result
        exchange = self.message(name, id, message, purpose, _key(key), self.deadline())
        exchange.waits = False
        _raise_failure(exchange, (yield from exchange.run()))

    def call(self, to: object, id: Id, message: object, reply: Any, key: Id | None, timeout: Duration | None) -> Plan[Any]:
        name, expected = _name_of(to), members(reply)
        for each in expected:  # A class that cannot be a reply is refused before the message has an effect.
            if each is not Any:
                kinds_of(each, self.app.namespace)
        if isinstance(self._bound(name), Definition):
            raise TypeError(f"{name} is a workflow: write client.workflow(…).call(start)")
        exchange = self.message(name, id, message, "function", _key(key), self.deadline(timeout))
        return self.reply(exchange, (yield from exchange.run()), expected)

    def state(self, function: object, id: Id, cls: Any) -> Plan[Any]:
        name = _name_of(function)
        bound = self._bound(name)
        layout = bound.layout if bound and bound.layout and bound.layout.cls is cls else _layout_of(cls, self.app.namespace)
        if layout.maps:
            raise TypeError(f"clients cannot read the Map {layout.maps[0].attribute} of {name}: give a class without this field")
        closed = [each.decode() for each in layout.specs if bound and each.decode() not in bound.inputs.read]
        if closed:  # They would seem to have their defaults.
            raise TypeError(f"clients cannot read {closed} of {name}: add them to read=[…], or give a class without these fields")
        exchange = self.read(name, id, "read")
        got = yield from exchange.run()
        _check_readable(exchange, got, [each.decode() for each in layout.specs])
        with _reading(exchange):
            return _values.state_of(got, layout)

    def runs(self, workflow: object, state: RunState | None, prefix: str, limit: int) -> Plan[list[RunInfo]]:
        if self._admin is None:
            raise ValueError('the admin API lists runs: give the client admin_url="http://127.0.0.1:9090", and admin_token if it needs one')
        if limit < 1:
            raise ValueError(f"limit={limit} would list no run: give 1 or more")
        return list_runs(self._admin, {"function": _name_of(workflow), "state": state or "", "prefix": prefix}, limit, self.deadline())

    def workflow(self, workflow: object, id: Id) -> "RunOperations":
        definition = self._bound(_name_of(workflow))
        if not isinstance(definition, Definition):
            raise TypeError(f"{workflow!r} is no workflow of the client's App: use send or call")
        return RunOperations(self, definition, id)

    def deadline(self, timeout: Duration | None = None) -> Deadline:
        return Deadline(self._timeout if timeout is None else _seconds(timeout))

    def read(self, name: str, id: Id, purpose: str) -> Exchange:
        path, headers = _target(name, _text(id), purpose)
        return Exchange(self._web, f"the state of {name}/{id}", path, self.deadline(), headers)

    def message(self, name: str, id: Id, message: object, purpose: str, key: str | None, deadline: Deadline) -> Exchange:
        bound = self._bound(name)
        typename, body = _values.body_of(message, self.app, bound)
        path, headers = _target(name, _text(id), purpose)
        headers["Content-Type"] = f"application/vnd.{typename}"
        if isinstance(bound, Definition) and bound.is_numbered and typename in bound.starts:
            headers[VERSION_HEADER] = str(bound.version)
        return Exchange(self._web, f"{type(message).__name__} for {name}/{id}", path, deadline, headers, body, key)

    def reply(self, exchange: Exchange, got: Response, expected: list[Any]) -> Any:
        if got.status >= 400 and Answer not in expected:
            raise exchange.error(ClientError, got.reason(), got.status)
        with _reading(exchange):
            return _values.reply_of(got, expected, self.app.namespace)

    def _bound(self, name: str) -> Bound | None:
        if name not in self._functions and name in self.app.places:  # It was declared after the client was made.
            self._functions = {each.name: each for each in self.app.functions()}
        return self._functions.get(name)


class RunOperations:
    """The plans for one id of a workflow."""

    def __init__(self, client: Operations, definition: Definition, id: Id) -> None:
        self._client, self._definition, self.id = client, definition, _text(id)
        self._results = [each for version in definition.versions for each in version.results]

    def start(self, start: object, key: Id | None) -> Plan[None]:
        self._check(start, "start", self._definition.starts)
        yield from self._ask(start, Purpose.START, _key(key), self._client.deadline(), None)

    def call(self, start: object, key: Id | None, timeout: Duration | None) -> Plan[Any]:
        self._check(start, "start", self._definition.starts)
        return self._ask(start, Purpose.OTHER, _key(key), self._client.deadline(timeout), self._results)

    def signal(self, signal: object, key: Id | None, before_start: bool) -> Plan[None]:
        self._check(signal, "signal", self._definition.signals)
        yield from self._ask(signal, Purpose.OTHER if before_start else Purpose.SIGNAL, _key(key), self._client.deadline(), None)

    def cancel(self, key: Id | None, again: bool) -> Plan[None]:
        if not again and key is None and self._definition.queue:
            raise TypeError(f"{self._definition.name} has queue=True, so a repeat could cancel the next run: give cancel a key=")
        exchange = self._client.message(self._definition.name, self.id, Cancel(), Purpose.OTHER.value, _key(key), self._client.deadline())
        if not again:
            exchange.body = _FIRST_CANCEL
        yield from self._outcome(exchange, None)

    def restart(self, key: Id | None) -> Plan[None]:
        exchange = self._client.message(self._definition.name, self.id, Restart(), Purpose.OTHER.value, _key(key), self._client.deadline())
        yield from self._outcome(exchange, None)

    def result(self, timeout: Duration | None) -> Plan[Any]:
        if self._definition.queue:
            raise TypeError(f"{self._definition.name} has queue=True, so the result might be that of another start: use call(start)")
        deadline = self._client.deadline(timeout)
        while True:
            try:
                return (yield from self._ask(Result(), Purpose.OTHER, None, deadline, self._results))
            except Pending:  # also if later callers have taken the place of this one
                if not deadline.left():
                    raise
            yield deadline.pause()

    def status(self) -> Plan[RunStatus]:
        if "status" not in self._definition.inputs.read:
            try:
                status: Status = yield from self._ask(Status(), Purpose.OTHER, None, self._client.deadline(), [Status])
            except Pending as error:
                error.add_note('The functions are down, or the run has a bug, which runs() names. With read=["status"], nothing waits.')
                raise
            return RunStatus(**msgspec.structs.asdict(status))
        # With "status", the worker also looks at the history. In a queue, that may be of an earlier run than the last.
        exchange = self._client.read(self._definition.name, self.id, "read" if self._definition.queue else "status")
        got = yield from exchange.run()
        _check_readable(exchange, got, ["status"])
        with _reading(exchange):
            stored = _values.states_in(got).get("status")
            return RunStatus("unknown") if stored is None else msgspec.json.decode(stored, type=RunStatus)

    def _check(self, message: object, role: str, names: set[str]) -> None:
        """The workflow goes by the type alone, so it would take a start in the place of a signal."""
        typename = message_types(as_message(message).__class__, self._client.app.namespace)[0].name
        if typename not in names:
            raise TypeError(f"{typename} is no {role} of {self._definition.name}, which takes {', '.join(sorted(names)) or 'none'}")

    def _ask(self, message: object, purpose: Purpose, key: str | None, deadline: Deadline, expected: list[Any] | None) -> Plan[Any]:
        return self._outcome(self._client.message(self._definition.name, self.id, message, purpose.value, key, deadline), expected)

    def _outcome(self, exchange: Exchange, expected: list[Any] | None) -> Plan[Any]:
        got = yield from exchange.run()
        _raise_failure(exchange, got)
        if expected is None and got.status < 400:
            return None
        if got.headers.get(OUTCOME) == ACCEPTED:  # The key is that of an earlier start, which did not wait for the result.
            return (yield from self.result(exchange.deadline.seconds))
        return self._client.reply(exchange, got, expected or [])


def _raise_failure(exchange: Exchange, got: Response) -> None:
    """Raises if a workflow has refused the message, or its run has failed."""
    if got.headers.get(OUTCOME) != FAILED:
        return
    failure = msgspec.json.decode(got.body, type=Failure)
    if got.status == 422:
        raise RunCancelled(failure.reason) if got.headers.get(STATE) == "cancelled" else error_for_client(failure, RULES[FORMAT])
    if failure.reason == TOO_MANY_CALLERS:  # The run goes on, so a start with a new key could begin a second one.
        raise exchange.error(Pending, failure.reason, got.status, "The run goes on: call result() instead of starting it again")
    advice = "The key keeps this answer, so a new attempt needs a new key" if isinstance(exchange.key, GivenKey) else ""
    raise exchange.error(Refused, failure.reason, got.status, advice)


def _check_readable(exchange: Exchange, got: Response, names: list[str]) -> None:
    """A state that the worker hides would seem to have its default. A proxy may drop the header that names the open states."""
    opened = got.headers.get("statefun-readable")
    if opened is None or not (hidden := sorted(set(names) - {unquote(each.strip()) for each in opened.split(",")})):
        return
    advice = "Generate the module again, and deploy the workers before this program. Or give a class without these fields"
    raise exchange.error(ClientError, f"the worker's module does not let clients read {hidden}", advice=advice)


@contextmanager
def _reading(exchange: Exchange) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise exchange.error(ClientError, f"the answer cannot be read: {error}") from error


def _name_of(function: object) -> str:
    if not isinstance(function, Function):
        raise TypeError(f'{function!r} is no function: give one with @app.function or @app.workflow, or sf.Function("NAMESPACE/NAME")')
    return function.name


def _text(id: Id) -> str:
    if isinstance(id, bool):
        raise ValueError(f"{id} is neither an id nor a key: give a str, an int or a UUID")
    return str(int(id)) if isinstance(id, int) else str(id) if isinstance(id, UUID) else id


def _target(name: str, id: str, purpose: str) -> tuple[str, dict[str, str]]:
    """The path and the headers for an address. A proxy may merge the slashes of a path, so the worker compares the id with a hash."""
    if not isinstance(id, str) or not id:
        raise ValueError(f"{id!r} is no id of {name}: give a str that is not empty, an int or a UUID")
    # The HTTP library would resolve an id such as "..".
    path = "".join("/" + quote(part, safe="") if part.strip(".") else "/" + "%2E" * len(part) for part in (*name.rsplit("/", 1), id))
    return path, {"Statefun-Client": purpose, "Statefun-Id-Sha256": sha256(id.encode()).hexdigest()}


def _key(given: Id | None) -> str:
    return uuid4().hex if given is None else GivenKey(header_value("the key", _text(given)))


def _seconds(timeout: Duration) -> float:
    seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
    if not seconds > 0:
        raise ValueError(f"timeout={timeout!r} leaves no time: give a positive timedelta or number of seconds")
    return seconds
