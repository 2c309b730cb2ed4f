"""Replies to those who have sent a message to a workflow, or wait for its result."""

from enum import StrEnum
from typing import Any

import msgspec

from ..._app.messages import REPLY_TO, Answer
from ..._app.messages import VERSION as VERSION
from ..._app.types import Value
from ..._codec.invalid import InvalidMessage
from ..._codec.write import to_json
from .._format import limits
from .._format.failures import without_values
from .._format.journal import FAILURE, Caller, Packed
from .._format.values import pack, wire
from .._messages import Done, Failure
from . import untaken
from .call import WEB, Call

PURPOSE = "statefun.workflow/client"  # the header in which the worker passes on a Purpose
_REFUSED = "statefun.workflow/refused"  # makes the worker keep the message as a dead letter, unless its web client still waits

# This HTTP header tells a typed client the answers of the SDK from the result of a run.
OUTCOME, ACCEPTED, FAILED = "statefun-workflow", "accepted", "failure"
STATE = "statefun-run-state"  # tells it that the failure is that of a cancelled run

TOO_MANY_CALLERS = "too many wait for the result: ask again later"


class Purpose(StrEnum):
    """What a typed client asks for. It is the Caller.call of such a client."""

    START = "start"  # is answered when it is accepted, and not when the run ends
    SIGNAL = "signal"  # is refused if there is no run
    OTHER = "workflow"


def tell(call: Call, caller: Caller | None, result: Packed | None, status: int = 200, *, is_refusal: bool = False, state: str = "") -> None:
    """Replies. The status, and the state in which the run has ended, are for web clients."""
    if caller is None:
        return
    reply: Any = Done() if result is None else Value(result.type, wire(result))
    headers = {REPLY_TO: caller.call} if caller.call else {}
    if caller.function.startswith(WEB) and result is None:
        reply = Answer(status=204, headers={OUTCOME: ACCEPTED} if caller.call == Purpose.START else {})
    elif caller.function.startswith(WEB) and result and result.type == FAILURE:
        failure = msgspec.json.decode(wire(result), type=Failure)
        reply = Answer(status=status, json={"reason": failure.reason})
        if caller.call:
            reply.json, reply.headers = without_values(failure), {OUTCOME: FAILED} | ({STATE: state} if state == "cancelled" else {})
        if is_refusal:
            headers[_REFUSED] = failure.reason
    call.context(caller.message).send(caller.function, caller.id, reply, headers=headers or None)


def fail(call: Call, caller: Caller | None, reason: str, status: int) -> None:
    tell(call, caller, pack(Failure(reason), call.namespace), status)


def refuse(call: Call, reason: str, status: int) -> None:
    """A record becomes a dead letter. A message of a function would hold up the run if it was called invalid."""
    if call.caller is None:
        raise InvalidMessage(reason)
    if call.asker() is None:
        untaken.give_up(call, Value(call.message[0].decode(), call.message[1]), reason)
    tell(call, call.asker(), pack(Failure(reason), call.namespace), status, is_refusal=True)


def join(call: Call, caller: Caller | None) -> None:
    """Gives the caller the result, now or at the end."""
    journal, ended = call.states.journal, call.states.ended or call.kept_failure()
    if ended:
        tell(call, caller, ended.failure or ended.result, 200 if ended.state == "done" else 422, state=ended.state)
    elif journal is None:
        fail(call, caller, "there is no such run, or its result is no longer kept", 404)
    elif caller and not is_deadlock(call, caller):
        journal.callers.append(caller)
        while (count := len(journal.callers)) > limits.CALLERS or (count > 1 and len(to_json(journal.callers)) > limits.CALLERS_BYTES):
            # A web client that has asked long ago has most likely gone.
            oldest = next((at for at, each in enumerate(journal.callers) if at and each.function.startswith(WEB)), -1)
            fail(call, journal.callers.pop(oldest), TOO_MANY_CALLERS, 429)


def is_deadlock(call: Call, caller: Caller | None) -> bool:
    """Whether the caller would wait for itself. If so, it is told."""
    found = caller is not None and call.definition.address(call.id) in caller.waiting
    if found:
        fail(call, caller, f"deadlock: {call.definition.name}/{call.id} would wait for itself", 409)
    return found
