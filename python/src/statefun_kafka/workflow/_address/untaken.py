"""Gives the messages that no code takes to the worker, which keeps them as dead letters."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta

from ..._app.messages import UNTAKEN
from ..._app.types import Value
from .._format.journal import CANCEL, Packed
from .._format.values import wire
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
