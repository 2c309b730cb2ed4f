"""Gives the messages that no code takes to the worker, which keeps them as dead letters."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from ..._app.messages import UNTAKEN
from ..._app.types import Value
from .._definition import version_for
from .._format.journal import CANCEL, Journal, Packed
from .._format.values import pack, wire
from .._messages import Misfit
from .call import Call

ENDED = "its run has ended"


def give_up(call: Call, message: Value, reason: str) -> None:
    """The worker does not deliver a message with this header."""
    if not call.definition.drop_untaken:
        call.context(call.key).send(call.definition.name, call.id, message, headers={UNTAKEN: f"no code has taken the message: {reason}"})


def give_up_signals(call: Call, signals: Iterable[Packed], reason: str) -> None:
    for signal in signals:
        if signal.type != CANCEL:
            give_up(call, Value(signal.type, wire(signal)), reason)


def give_up_start(call: Call, history: Journal) -> None:
    """Keeps the job of a failed run whose history finds no room. A kept form is no message, so the start is written anew if it can be."""
    start = history.start
    with suppress(Misfit, ValueError):
        start = pack(version_for(call.definition.versions, start).start.unpack(start), call.namespace)
    reason = f"its run {history.run} has failed, and later failures leave no room for its steps: a replay takes all steps again"
    call.context(call.key).send(call.definition.name, call.id, Value(start.type, wire(start)), headers={UNTAKEN: reason})


def give_up_again(call: Call, message: Value, reason: str) -> None:
    """Takes a message of give_up that a worker of the last release has delivered. It goes round until a newer worker has the partition.

    A delay could count from the old time of the message.
    """
    again = datetime.now(UTC) + timedelta(minutes=1)
    call.context(call.key).send(call.definition.name, call.id, message, at=again, headers={UNTAKEN: reason})


def give_up_kept(call: Call) -> None:
    """A new run is to replace the history of a failed one, whose signals would go with it."""
    states = call.states
    if history := states.head_of_history():
        give_up_signals(call, [each for each in history.unread if not states.inbox or each not in states.inbox.signals], ENDED)
