"""Which functions the records of each topic reach through other functions. A worker lets their timers wait for the topic."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from .references import References

if TYPE_CHECKING:
    from .app import App
    from .functions import Bound


def reaches(app: App) -> dict[str, list[str]]:
    """The key reaches of each topic, with senders before their receivers.

    A function that reads the topic is listed only if the records also come to it as messages.
    """
    receivers = _receivers(app)
    # A signal can end the run of a workflow, whose result goes to its caller, and so on.
    callers = {
        bound.name: {caller for caller, called in receivers.items() if bound.takes_batches and bound.name in called}
        for bound in app.functions()
    }
    found: dict[str, dict[str, None]] = {}
    for bound in app.functions():
        derived = _along_the_ways(receivers[bound.name], receivers)
        derived += _along_the_ways(callers[bound.name], callers)
        for topic, subscription in bound.topics.items():
            given = subscription.reaches
            names = derived if given is None else [_full_name(app, topic, each) for each in given]
            # What this function reaches goes last, because the functions of other readers may send to it.
            found[topic] = dict.fromkeys([*(each for each in found.get(topic, ()) if each not in names), *names])
    return {topic: list(functions) for topic, functions in found.items()}


def _full_name(app: App, topic: str, name: str) -> str:
    if "/" in name:  # It may be a function of another program.
        return name
    if (full := f"{app.namespace}/{name}") not in app.places:
        raise ValueError(f"the topic {topic} reaches {name!r}, which is no function: choose from {', '.join(app.names())}")
    return full


def references_of(app: App) -> dict[Bound, References]:
    """What the code of each function refers to."""
    packages = {str(inspect.unwrap(bound.call).__module__).partition(".")[0] for bound in app.functions()}
    return {bound: References(bound.name, bound.code, packages) for bound in app.functions()}


def _receivers(app: App) -> dict[str, set[str]]:
    """The functions of the application that each function sends to."""
    return {bound.name: _named_by(bound, found) for bound, found in references_of(app).items()}


def _named_by(bound: Bound, found: References) -> set[str]:
    # Of f"{NAMESPACE}/order", the code has only the end.
    named = {name for name in bound.app.names() if name in found.names or name.removeprefix(bound.app.namespace) in found.names}
    return named | {bound.name} if found.sends_to_other_ids else named - {bound.name}


def _along_the_ways(first: Iterable[str], receivers: Mapping[str, set[str]]) -> list[str]:
    """The first functions and all that they lead to. Outside of cycles, each stands before its receivers."""
    seen: set[str] = set()
    finished: list[str] = []

    def visit(names: Iterable[str]) -> None:
        for name in sorted(names, reverse=True):
            if name not in seen:
                seen.add(name)
                visit(receivers[name])
                finished.append(name)

    visit(first)
    return finished[::-1]
