"""Keeps signals, and starts that wait for their turn, in their order.

A function cannot leave a message in its queue. So a signal that finds no room overflows: the
address sends it to itself as a numbered delayed message, again and again, until there is room.
"""

from collections.abc import Container, Iterable

import msgspec

from ..._codec.write import to_json
from .._format import limits
from .._format.journal import IN_VALUE, NO_JSON, Inbox, Packed, Wake, digest


def put(inbox: Inbox, signal: Packed, number: int | None, is_awaited: bool) -> Wake | None:
    """Adds a signal, or returns the delayed message for its overflow. A signal that comes back has a number."""
    left, back, size = inbox.left.get(signal.type, 0), inbox.back.get(signal.type, 0), _size(signal)
    if number is not None and inbox.unheard.get(signal.type) == number:
        del inbox.unheard[signal.type]
    if number is not None and number <= back:  # a dead letter of it was replayed
        return None
    is_next = left == back if number is None else number == back + 1
    # The first signal of each type has more room, or signals that nobody receives would keep out the awaited one.
    fits_as_first = is_awaited or inbox.size + size <= 4 * limits.INBOX_BYTES
    if is_next and (inbox.size + size <= limits.INBOX_BYTES or (fits_as_first and not oldest(inbox, {signal.type}))):
        inbox.signals.append(signal)
        inbox.size += size
        if number is not None:
            inbox.back[signal.type] = number
            inbox.away -= size
        return None
    if number is None:
        number = inbox.left[signal.type] = left + 1
        inbox.away += size
    return Wake("", inbox.id, number, signal)


def put_first(inbox: Inbox, signals: Iterable[Packed], awaited: Container[str]) -> list[Wake]:
    """Fills an inbox that has only signals in the overflow with earlier ones. So those without room can get numbers below zero."""
    first = Inbox(inbox.id)
    wakes = [(each.type, wake) for each in signals if (wake := put(first, each, None, each.type in awaited))]
    inbox.signals, inbox.size, inbox.away = first.signals, first.size, inbox.away + first.away
    for type, count in first.left.items():
        inbox.left.setdefault(type, 0)
        inbox.back[type] = inbox.back.get(type, 0) - count
    return [msgspec.structs.replace(wake, number=wake.number + inbox.back[type]) for type, wake in wakes]


def only_overflow(inbox: Inbox) -> Inbox | None:
    """What a history keeps of an inbox, so that a retry gets the signals that are in the overflow."""
    last = {type: inbox.left[type] for type in sorted(overflowing(inbox))}
    return msgspec.structs.replace(inbox, signals=[], size=0, probing=False, unheard=last | inbox.unheard) if last else None


def is_full(inbox: Inbox | None, type: str) -> bool:
    """Whether a further signal of the type would overflow, and too much does so already."""
    return inbox is not None and inbox.away >= limits.OVERFLOW_BYTES and type in overflowing(inbox)


def fits(inbox: Inbox, signal: Packed) -> bool:
    """Whether the inbox has room for the signal, whatever its type is."""
    return inbox.size + _size(signal) <= limits.INBOX_BYTES


def oldest(inbox: Inbox, types: Container[str]) -> Packed | None:
    return next((each for each in inbox.signals if each.type in types), None)


def oldest_start(inbox: Inbox) -> Packed | None:
    """The oldest start, also if the workflow no longer has its class."""
    return next((each for each in inbox.signals if each.run), None)


def redirect(inbox: Inbox | None, start: Packed) -> bool:
    """Whether the start of the same run waits already. If so, the result goes to the new caller."""
    if inbox is None or (old := next((each for each in inbox.signals if each.run == start.run), None)) is None:
        return False
    inbox.size -= _size(old)
    old.caller = start.caller
    inbox.size += _size(old)
    return True


def remove(inbox: Inbox, signal: Packed) -> Packed:
    """Takes a signal out, and gives it as the journal stores it."""
    inbox.signals.remove(signal)
    inbox.size -= _size(signal)
    return msgspec.structs.replace(signal, at=0, source="")


def take_all(inbox: Inbox | None) -> list[Packed]:
    """Takes all signals out that are not in the overflow."""
    if inbox is None:
        return []
    signals, inbox.signals, inbox.size = inbox.signals, [], 0
    return signals


def forget_overflow(inbox: Inbox) -> int:
    """Waits no longer for the probe and for the signals in the overflow, and counts these. One that does come back is taken as new."""
    count = inbox.count() - len(inbox.signals)
    inbox.former, inbox.id = inbox.id, digest(inbox.id.encode())
    inbox.left, inbox.back, inbox.unheard, inbox.away, inbox.probing = {}, {}, {}, 0, False
    return count


def _size(signal: Packed) -> int:
    """The small fields do not count, because the size in a stored inbox may have been added up without them."""
    return len(to_json(msgspec.structs.replace(signal, at=0, source="", seen=NO_JSON if signal.seen == IN_VALUE else signal.seen)))


def overflowing(inbox: Inbox | None) -> set[str]:
    """The types of which a signal is on its way as a delayed message."""
    return {name for name, left in inbox.left.items() if left > inbox.back.get(name, 0)} if inbox else set()
