"""Gives a workflow back the signals that have expired with its states, as a worker does."""

import msgspec

from .._wire.protobuf import Stored, typed_value

KEEPERS = (b"early", b"history")
_TYPES = (b"statefun.workflow/Inbox", b"statefun.workflow/History")


class _Kept(msgspec.Struct):
    signals: list[msgspec.Raw] = []
    unread: list[msgspec.Raw] = []


def keeps_signals(state: Stored) -> bool:
    return state[0] in _TYPES


def _signals(state: Stored | None) -> list[bytes]:
    kept = msgspec.json.decode(state[1], type=_Kept) if state and keeps_signals(state) else _Kept()
    return [bytes(each) for each in kept.signals + kept.unread]


def notices(name: bytes, expired: Stored, other: Stored | None) -> list[bytes]:
    """A signal can wait both for a start and for a retry. It is given back with the last of the two states."""
    kept = set(_signals(other))
    wakes = (b'{"inbox":"%s","signal":%s}' % (name, each) for each in _signals(expired) if each not in kept)
    return [typed_value(b"statefun.workflow/Wake", each) for each in wakes]
