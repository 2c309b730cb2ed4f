"""Finds how a handler sends: to other ids of its own function, back to its caller, or with a delay."""

from __future__ import annotations

from typing import Any

from .dataflow import Call, Dataflow, Path
from .functions import Function
from .references import References

_METHODS = ("send", "forward")


class Sends:
    """What the calls of send, forward and reply in the code of a function tell."""

    def __init__(self, function: str, references: References) -> None:
        self._function, self._contexts = function, references.contexts
        self._flow = Dataflow(references.functions, references.contexts)
        self.to_other_ids = False
        """Whether the function sends to other addresses of itself."""
        self.to_computed = False
        """Whether it sends to a function that it takes from elsewhere, such as a state or a message."""
        self.to_computed_name = False
        """Whether such a function is no part of an address, and so may be another than a caller that was kept."""
        self.timers: set[str] = set()
        """The functions to which it sends delayed messages."""
        self.delays = False
        """Whether it sends a delayed message, also to a function that the code does not name."""
        self.replies = self._reads("reply")
        """Whether it sends to the caller of the message at hand."""
        self.reads_caller = self._reads("caller")
        """Whether it may keep its caller, or pass it on."""
        for call in self._flow.calls:
            # Only a bare name can stand for a method of another name.
            callees = self._flow.origins((call.callee,)) if len(call.callee.names) == 1 else [(call.callee,)]
            if any(callee.names[-1] in _METHODS for (callee,) in callees):
                self._read(call)
        self.is_incomplete = self._flow.gave_up
        """Whether the code may send in further ways."""

    def _reads(self, attribute: str) -> bool:
        paths = tuple(dict.fromkeys(each for each in self._flow.attributes if each.names[-1] == attribute))
        return any(self._is_of_context(path, attribute) for (path,) in self._flow.origins(paths))

    def _is_of_context(self, path: Path, *attributes: str) -> bool:
        owner, *rest = path.names[-len(attributes) - 1 :]
        return tuple(rest) == attributes and (owner in self._contexts or owner.lstrip("_") in self._contexts)

    def _read(self, call: Call) -> None:
        for callee, to, id in self._flow.origins((call.callee,), call.argument(0, "to"), call.argument(1, "id")):
            method, owner = callee.names[-1], callee._replace(names=callee.names[:-1])
            if method not in _METHODS or not owner.names:
                continue
            name = self._function if to == owner.extended("function") or self._is_of_context(to, "function") else self._name(to)
            is_own_id = id == owner.extended("id") or self._is_of_context(id, "id")
            self.to_other_ids |= name == self._function and not is_own_id
            if not call.keywords.keys().isdisjoint(("after", "at", "**")):
                # Other objects have a method send too, such as the client of a mail server.
                self.delays |= self._is_of_context(callee, method) or is_own_id or "/" in (name or "")
                if name or is_own_id:
                    self.timers.add(name or self._function)
            if self._is_of_context(to, "caller", "function") or self._is_of_context(to, "caller", "[]"):
                self.replies = True
            elif name is None and self._is_of_context(callee, method):
                self.to_computed = True
                self.to_computed_name |= to.names[-1] != "function"

    def _name(self, path: Path) -> str | None:
        owner = self._flow.constant(path._replace(names=path.names[:-1])) if path.names[-1] == "name" else None
        value: Any = owner if issubclass(type(owner), Function) else self._flow.constant(path)
        if issubclass(type(value), Function):  # isinstance would wake a lazy object
            return str(value.name)
        return value if issubclass(type(value), str) else None
