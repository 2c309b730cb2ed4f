"""Reads the annotations of functions."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, get_args, get_origin

from .context import Context
from .types import is_record


def hints_in(what: Any, scope: Mapping[str, Any]) -> dict[str, Any]:
    """The annotations of a function or a class, which may name what is local to where it is declared."""
    if "<locals>" not in what.__qualname__:
        return typing.get_type_hints(what, include_extras=True)
    hints = typing.get_type_hints(what, localns=scope, include_extras=True)
    for hint in hints.values():
        _settle(hint, scope)
    return hints


def _settle(annotation: Any, scope: Mapping[str, Any]) -> None:
    """Replaces annotations that are texts in local classes: msgspec would look for their names in the module alone."""
    for part in get_args(annotation):
        _settle(part, scope)
    if is_record(annotation) and "<locals>" in annotation.__qualname__:
        own = inspect.get_annotations(annotation)
        if any(isinstance(each, str) for each in own.values()):
            hints = typing.get_type_hints(annotation, localns=scope, include_extras=True)
            annotation.__annotations__ = {name: hints[name] for name in own}
            hints_in(annotation, scope)


def state_and_message(call: Callable[..., Any], scope: Mapping[str, Any]) -> tuple[Any, Any]:
    """The types of the state, None if it has none, and of the messages."""
    parameters = list(inspect.signature(call).parameters.values())
    if isinstance(call, partial):
        call = call.func
    if len(parameters) != 2:
        raise TypeError("it must take a context and a message: async def NAME(ctx: Context[…], message: …)")
    hints = hints_in(call, scope)
    context, message = (hints.get(parameter.name) for parameter in parameters)
    origin = get_origin(context) or context
    if origin is not Context:
        raise TypeError(f"its first parameter needs the annotation Context[…], not {context!r}")
    if message is None:
        raise TypeError("its message needs an annotation with the types that it takes")
    state = next(iter(get_args(context)), None)
    return (None if state is type(None) else state), message
