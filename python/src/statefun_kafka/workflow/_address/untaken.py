"""Gives the messages that no code takes to the worker, which keeps them as dead letters."""

from collections.abc import Iterable

from ..._app.messages import UNTAKEN
from ..._app.types import Value
from .._format.journal import CANCEL, Packed, Wake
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


def watch_early(call: Call) -> None:
    """A timer ends the signals that wait for a start, because no function learns that a state has expired."""
    states, definition = call.states, call.definition
    early = None if call.is_busy() else states.inbox
    if definition.drop_untaken or not states.changes_early(early):
        return
    ctx, token = call.context(f"{call.key}/early"), f"wf-early-{definition.address(call.id)}"
    ctx.cancel(token)
    if early and any(each.type != CANCEL for each in early.signals):
        ctx.send(definition.name, call.id, Wake(inbox=early.id, number=-1), after=definition.keep, token=token)


def expire_early(call: Call) -> None:
    """Takes the timer of watch_early. It is outdated if a message of the same call has changed the inbox."""
    states = call.states
    if states.inbox and not call.is_busy() and not states.changes_early(states.inbox):
        kept = history.unread if (history := states.head_of_history()) and history.end and history.end.state == "failed" else []
        give_up_signals(call, [each for each in states.inbox.signals if each not in kept], "no run has begun while the signal was kept")
        states.inbox = None


def give_up_kept(call: Call) -> None:
    """A new run is to replace the history of a failed one, whose signals would go with it."""
    states = call.states
    if history := states.head_of_history():
        give_up_signals(call, [each for each in history.unread if not states.inbox or each not in states.inbox.signals], ENDED)
