"""Finds the entries that the messages of a batch will read, before the function runs."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from types import NoneType
from typing import TYPE_CHECKING, Any, NoReturn

from ..._wire.maps import Reads
from ..._wire.protobuf import Message
from ..context import Context
from ..log import is_new_failure, log, shortened
from ..types import members
from .entries import StoredEntries
from .keys import Range

if TYPE_CHECKING:
    from ..functions import Bound

Finder = Callable[..., Mapping[str, Iterable[object] | Range] | None]
"""Gets a message, or a context and a message, and returns keys and ranges by the names of fields."""

Prefetch = Finder | Mapping[Any, Finder]

_EXAMPLE = 'write, for example, prefetch=lambda order: {"orders": [order.id]}'


class _EarlyContext(Context[Any]):
    """The context of a message that has not run yet."""

    __slots__ = ()

    def _open(self) -> NoReturn:
        raise RuntimeError("prefetch runs before the function, and has neither state nor effects: use ctx.id, ctx.now() and ctx.message")


def _with_context(find: Finder) -> Finder:
    """The finder as one that takes a context and a message."""
    if not callable(find) or inspect.iscoroutinefunction(find):
        raise TypeError(f"prefetch takes a plain function of the message, or a dict of classes and such functions: {_EXAMPLE}")
    signature = inspect.signature(find)
    with suppress(TypeError):
        signature.bind("message")
        return lambda _, message: find(message)
    with suppress(TypeError):
        signature.bind("context", "message")
        return find
    raise TypeError(f"prefetch must take a message, or a context and a message: {_EXAMPLE}")


def finder_of(prefetch: Prefetch, taken: Collection[Any], has_maps: bool) -> Finder:
    """One finder for all the classes that a function takes. It gets a context and a message."""
    if not has_maps:
        raise TypeError("it has prefetch, but its state has no Map: remove prefetch, or declare a field as sf.Map[KEY, VALUE]")
    if not isinstance(prefetch, Mapping):
        return _with_context(prefetch)
    finders = {cls: _with_context(find) for classes, find in prefetch.items() for cls in members(classes or NoneType)}
    for cls in finders:
        if cls not in taken:
            raise TypeError(f"prefetch has {cls!r}, which the function does not take: its keys are the classes of messages")
    return lambda context, message: finders[type(message)](context, message) if type(message) in finders else None


def prefetched(bound: Bound, find: Finder, id: str, messages: list[Message], maps: Mapping[str, StoredEntries]) -> Reads:
    """What the finder names, and the request does not tell. A finder that fails only costs time."""
    reads: Reads = {}
    for message in messages:
        try:
            value = bound.decode(message)
        except Exception:  # The call fails at this message, so no later one runs.
            break
        try:
            _add_lacking(reads, find(_EarlyContext(bound, id, None, message), value) or {}, maps)
        except (Exception, SystemExit) as error:
            if is_new_failure(f"prefetch of {bound.name}", type(error).__name__):
                text = "the prefetch of %s failed, so its calls need more requests (repeats are hidden for up to a minute)"
                log.warning(text, bound.name, exc_info=shortened(error))
    return reads


def _add_lacking(reads: Reads, found: object, maps: Mapping[str, StoredEntries]) -> None:
    if type(found) is not dict and not isinstance(found, Mapping):
        raise TypeError(f"prefetch returns a {type(found).__name__}, and must return a dict: {_EXAMPLE}")
    for attribute, asked in found.items():
        if attribute not in maps:
            raise LookupError(f"prefetch names {attribute!r}, which is no Map of the state: choose from {list(maps)}")
        if type(asked) is not list and (isinstance(asked, str) or not isinstance(asked, Iterable | Range)):
            raise TypeError(f"prefetch needs a list of keys and ranges for {attribute}: {_EXAMPLE}")
        entries = maps[attribute]
        for each in [asked] if isinstance(asked, Range) else asked:
            lacking = entries.split(entries.keys.scan(each))[1] if isinstance(each, Range) else entries.keys.encode(each)
            if lacking is not None and (type(lacking) is not bytes or not entries.tells(lacking)):
                reads.setdefault(entries.cell.name, {})[lacking] = None
