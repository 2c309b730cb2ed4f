"""Converts between values and the bodies of the HTTP ingress, in which texts and numbers are not Protobuf."""

import base64
from typing import Any

import msgspec

from .._app.app import App, Bound
from .._app.encoding import encode_message
from .._app.messages import Answer
from .._app.state import Cell, Layout
from .._app.types import DOUBLE, FLOAT, STRING, Type, Value
from .._codec.invalid import InvalidMessage
from .._codec.write import with_sorted_sets
from .._wire.protobuf import Stored, fields
from ..workflow._format.journal import RETURNED
from ..workflow._format.values import WIRE, kinds_of
from ._exchange import Response

ANSWER = "statefun.http/Answer"
_DONE = "statefun.workflow/Done"


def body_of(message: object, app: App, receiver: Bound | None) -> tuple[str, bytes]:
    """The type name and the body of a message."""
    parts = {key: value for key, value in fields(encode_message(message, app, receiver)) if isinstance(value, bytes)}
    typename, data = parts[0x0A].decode(), parts.get(0x1A, b"")
    if typename not in WIRE:
        # A key is bound to the bytes of its message, and each process has another order for a set.
        return typename, data if isinstance(message, Value) else with_sorted_sets(message, data)
    value = WIRE[typename].decode(data)
    return typename, (value if isinstance(value, str) else str(value).lower()).encode()


def reply_of(got: Response, expected: list[Any], namespace: str) -> Any:
    """The answer of a function as the first of the classes that has its type name. A ValueError says why it is none of them."""
    if got.type == ANSWER and Answer in expected:
        return _whole_answer(got)
    if got.type == ANSWER and got.status != 204:
        raise ValueError("it is an sf.Answer: name that class as the reply")
    typename, data = (_DONE, b"{}") if got.type == ANSWER else (got.type, got.body)
    simple = WIRE.get(typename)
    if simple:
        data = simple.encode(data.decode()) if simple is STRING else _from_json(simple, data)
    known = [kinds_of(each, namespace, of_workflow=True) for each in expected if each is not Any or typename == RETURNED]
    unfit: list[InvalidMessage] = []
    for kinds in sorted(known, key=lambda each: typename not in each.names):  # float also takes an int
        if typename in kinds.names or kinds.takes_values or (simple and kinds.takes(typename)):
            try:
                return None if typename == _DONE else kinds.read(typename, data)
            except InvalidMessage as error:  # The result may be that of an earlier version.
                unfit.append(error)
    if unfit:
        raise unfit[0]
    if Any not in expected:
        raise ValueError(f"it is a {typename}, and not {' or '.join(each.label for each in known)}")
    return None if typename == _DONE else simple.decode(data) if simple else msgspec.json.decode(data)


def _whole_answer(got: Response) -> Answer:
    answer, kind = Answer(status=got.status, headers=dict(got.headers)), got.headers.get("content-type", "")
    if got.body and kind.partition(";")[0].endswith("json"):
        answer.json = msgspec.json.decode(got.body)
    elif kind.startswith("text/"):
        answer.text = got.body.decode()
    elif got.body:
        answer.base64 = got.body
    return answer


def _from_json(simple: Type, data: bytes) -> bytes:
    value = msgspec.json.decode(data)
    return simple.encode(float(value) if simple in (DOUBLE, FLOAT) else value)  # "NaN" and "+Inf" come as texts


def states_in(got: Response) -> dict[str, msgspec.Raw]:
    """The answer to a read. With 404, no state has a value."""
    return {} if got.status == 404 else msgspec.json.decode(got.body, type=dict[str, msgspec.Raw])


def state_of(got: Response, layout: Layout) -> Any:
    """The object that the function itself would get."""
    states = states_in(got)
    return layout.for_clients.load({cell.name: _stored(cell, states.get(cell.name.decode())) for cell in layout.cells})


def _stored(cell: Cell, value: msgspec.Raw | None) -> Stored | None:
    if value is None:
        return None
    typename, data = cell.type.name, bytes(value)
    if typename in WIRE:
        data = _from_json(WIRE[typename], data)
    elif typename.endswith("/bytes") or typename.startswith("type.googleapis.com/"):
        data = base64.b64decode(msgspec.json.decode(data, type=str))
    elif cell.type.decode is bytes:
        raise ValueError(f"a read does not give the exact bytes of the state {cell.attribute}, which has the type {typename}")
    return cell.typename, data
