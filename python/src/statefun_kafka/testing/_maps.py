"""Keeps the maps of a test, and answers reads of them as internal/protocol/mapstate does."""

from __future__ import annotations

from bisect import bisect_right, insort
from datetime import datetime
from operator import itemgetter

from .._app.maps.sorted import Sorted
from .._wire.maps import ALL, CHANGES, END, MAP, VIEW, Scan, Span, View, after, read_changes, read_wanted, write_view
from .._wire.protobuf import Stored
from ._refusals import Refused

# The limits of one call, in all its maps together.
_MOST_BYTES = 4 << 20
_MOST_ROUNDS = 1000
_MANY_ROUNDS = 100  # also the limit of a call whose scans cannot be read ahead
_OVERHEAD = 8  # what each entry, absent key and range counts besides its bytes
_WIDE_FROM_ROUND = 2
_MOST_ROW_KEY_BYTES = 32 << 20
_ROW_KEY = 164  # the row key of an entry, without the encoded address and the name of the map


class StoredMap:
    """The entries of one map. Expired entries are only hidden, because a message of a backlog can have an earlier time."""

    def __init__(self, types: str, time: datetime) -> None:
        self.types = types  # the end of the map's type names
        self._time = time
        self._rows: dict[bytes, tuple[bytes, datetime | None]] = {}
        self._expiries: list[tuple[datetime, bytes]] = []  # sorted by time, also those of earlier writes
        self._live: Sorted[bytes] = Sorted({})

    def write(self, key: bytes, value: bytes | None, expires: datetime | None) -> None:
        if value is None:
            self._rows.pop(key, None)
        else:
            self._rows[key] = value, expires
            if expires is not None:
                insort(self._expiries, (expires, key), key=itemgetter(0))
        self._show(key)

    def at(self, time: datetime) -> Sorted[bytes]:
        """The entries that have not expired at a time."""
        low, high = sorted(bisect_right(self._expiries, each, key=itemgetter(0)) for each in (self._time, time))
        self._time = time
        for _, key in self._expiries[low:high]:
            self._show(key)
        return self._live

    def next_expiry(self, time: datetime) -> datetime | None:
        at = bisect_right(self._expiries, time, key=itemgetter(0))
        return self._expiries[at][0] if at < len(self._expiries) else None

    def _show(self, key: bytes) -> None:
        value, expires = self._rows.get(key, (None, None))
        if value is None or (expires is not None and expires <= self._time):
            self._live.discard(key)
        else:
            self._live.put(key, value)


class Maps:
    """The maps of all addresses."""

    def __init__(self) -> None:
        self._maps: dict[bytes, dict[bytes, StoredMap]] = {}

    def read(self, target: bytes, name: bytes, declared: str, time: datetime) -> tuple[bytes, Sorted[bytes]]:
        """The type name of the map's view, and its entries. A map with entries has the types with which they were written."""
        stored = self._maps.get(target, {}).get(name)
        if stored is None or not stored.at(time).values:
            return declared.replace(MAP, VIEW, 1).encode(), Sorted({})
        return (VIEW + stored.types).encode(), stored.at(time)

    def names(self, target: bytes, time: datetime) -> list[bytes]:
        """The maps of an address that have entries."""
        return [name for name, stored in self._maps.get(target, {}).items() if stored.at(time).values]

    def next_expiries(self, target: bytes, time: datetime) -> list[datetime]:
        """For each map of an address, the first later time at which an entry may expire."""
        return list(filter(None, (stored.next_expiry(time) for stored in self._maps.get(target, {}).values())))

    def change(self, target: bytes, name: bytes, changes: Stored, now: datetime, expires: datetime | None) -> None:
        maps, types = self._maps.setdefault(target, {}), changes[0].decode().removeprefix(CHANGES)
        clear, entries = read_changes(changes[1])
        if clear or name not in maps or maps[name].types != types:
            maps[name] = StoredMap(types, now)
        for key, value in entries.items():
            maps[name].write(key, value, expires)

    def clear(self, target: bytes, name: bytes) -> None:
        self._maps.get(target, {}).pop(name, None)


class PastMapLimit(Refused):
    """A call reads or changes too many entries. One with fewer messages may not."""


def check_changes(target: bytes, states: dict[bytes, Stored | None]) -> None:
    """Refuses an answer that changes too many entries."""
    maps = {name: read_changes(stored[1])[1] for name, stored in states.items() if stored and stored[0].startswith(CHANGES.encode())}
    if sum(len(entries) * (_ROW_KEY + len(target) + len(name)) for name, entries in maps.items()) > _MOST_ROW_KEY_BYTES:
        raise PastMapLimit(
            f"one message changes so many entries that their rows have more than {_MOST_ROW_KEY_BYTES >> 20} MiB of keys: "
            "change fewer, and go on in a message to the same address"
        )


class Rounds:
    """What one call has asked for so far.

    A scan that begins where a widened span of the last view ends is read ahead, by as many bytes as that span has.
    After many rounds a map is sent whole, if it fits.
    """

    def __init__(self) -> None:
        self._begin(may_prefetch=True, may_read_ahead=True)

    def _begin(self, *, may_prefetch: bool, may_read_ahead: bool, may_send_whole: bool = True) -> None:
        self._may_prefetch, self._may_read_ahead = may_prefetch, may_read_ahead
        self._may_send_whole = may_send_whole
        self._whole: dict[bytes, bool] = {}  # the maps that were asked for after many rounds, and whether they may fit
        self._prefetched = self._sent_whole = False
        self._count = 0
        self._bytes = 0
        self._reads: dict[bytes, dict[bytes | Scan, int]] = {}  # with the bytes that each scan gets beyond its limit
        self._last: dict[bytes, View] = {}

    def add(self, wanted: bytes) -> int:
        """Notes an answer that asks for entries. It returns after how many messages the batch ends, or 0 for a prefetch."""
        reads, messages = read_wanted(wanted)
        room = (_MOST_BYTES - self._bytes) // 2 if self._may_read_ahead and self._count >= _WIDE_FROM_ROUND else 0
        for name, lacking in reads.items():
            noted = self._reads.setdefault(name, {})
            if self._count >= _MANY_ROUNDS and self._may_send_whole:
                self._whole.setdefault(name, True)
            for asked in lacking:
                ahead = min(_bytes_behind(asked, self._last[name]), room) if room and isinstance(asked, Scan) else 0
                room -= noted.setdefault(asked, ahead)
        self._prefetched |= not messages
        self._count += 1
        return messages

    def views(self, maps: dict[bytes, tuple[bytes, Sorted[bytes]]], messages: int) -> dict[bytes, Stored]:
        """The encoded views of the next request.

        Unlike a worker, the kit does not tell unasked that a map is empty. So the first read of the smallest test ends its call.
        """
        self._bytes = 0
        try:
            self._check_count()
            self._last = {name: self._whole_view(name, entries) or self._view(name, entries) for name, (_, entries) in maps.items()}
        except PastMapLimit:
            if messages > 1 or not self._shrink():
                raise
            return self.views(maps, messages)
        return {name: (typename, write_view(self._last[name])) for name, (typename, _) in maps.items()}

    def _check_count(self) -> None:
        most = _MOST_ROUNDS if self._may_read_ahead else _MANY_ROUNDS
        if self._count <= most:
            return
        text = (
            f"one message has asked for entries {most} times: read many entries at once with get_many or "
            "a range with a limit, and read no keys that come from the clock or from random numbers"
        )
        if not self._may_read_ahead:
            text += ". Reading ahead has made the request too large: take fewer entries, and go on in a message to the same address"
        raise PastMapLimit(text)

    def _shrink(self) -> bool:
        """Whether a single message begins anew: without whole maps, without reading ahead, without its prefetch, or without both."""
        if self._count > _MOST_ROUNDS and self._may_read_ahead:
            return False
        if self._sent_whole:
            self._begin(may_prefetch=self._may_prefetch, may_read_ahead=True, may_send_whole=False)
        elif any(any(noted.values()) for noted in self._reads.values()):
            self._begin(may_prefetch=self._may_prefetch, may_read_ahead=False)
        elif self._prefetched:
            self._begin(may_prefetch=False, may_read_ahead=True)
        else:
            return False
        return True

    def _whole_view(self, name: bytes, entries: Sorted[bytes]) -> View | None:
        """An empty map is not sent whole, so that code which reads random keys fails in the smallest test."""
        if not self._whole.get(name):
            return None
        size = sum(len(key) + len(value) + _OVERHEAD for key, value in entries.values.items())
        if not 0 < size <= (_MOST_BYTES - self._bytes) // 2:
            self._whole[name] = False
            return None
        self._bytes += size
        self._sent_whole = True
        return View(dict(entries.values), [ALL], asked=True)

    def _view(self, name: bytes, entries: Sorted[bytes]) -> View:
        found: dict[bytes, bytes] = {}
        covered: list[Span] = []
        for asked, ahead in self._reads.get(name, {}).items():
            keys = _scan_ahead(entries, asked, ahead) if isinstance(asked, Scan) else [asked]
            for key in keys:
                self._spend(len(key) + len(entries.values.get(key, b"")))
                if key in entries.values:
                    found[key] = entries.values[key]
                else:
                    covered.append((key, after(key)))
            if isinstance(asked, Scan):
                self._spend(len(asked.start) + len(asked.stop))
                covered.append(self._covered_by(asked, keys, entries))
        return View(found, _joined(covered), asked=self._count > 0 or not self._may_prefetch)

    def _spend(self, size: int) -> None:
        self._bytes += size + _OVERHEAD
        if self._bytes > _MOST_BYTES:
            raise PastMapLimit(
                f"one message reads more than {_MOST_BYTES >> 20} MiB of entries: give ranges a lower limit and get_many fewer keys, "
                "and go on in a message to the same address"
            )

    def _covered_by(self, scan: Scan, keys: list[bytes], entries: Sorted[bytes]) -> Span:
        """Later rounds also cover the gaps on both sides. A range that ends at the present time would otherwise never be covered."""
        start, stop = scan.start, scan.stop
        if len(keys) >= scan.limit:
            start, stop = (keys[-1], stop) if scan.reverse else (start, after(keys[-1]))
        if self._count < _WIDE_FROM_ROUND:
            return start, stop
        below, above = entries.scan(Scan(b"", start, 1, reverse=True)), entries.scan(Scan(stop, END, 1, reverse=False))
        return after(below[0]) if below else b"", above[0] if above else END


def _bytes_behind(scan: Scan, view: View) -> int:
    """The size of the covered span that a scan continues."""
    for start, stop in view.covered:
        if start == scan.stop if scan.reverse else stop == scan.start:
            return sum(len(key) + len(value) + _OVERHEAD for key, value in view.entries.items() if start <= key < stop)
    return 0


def _scan_ahead(entries: Sorted[bytes], scan: Scan, ahead: int) -> list[bytes]:
    """The keys that a scan finds, and those of up to so many bytes of entries beyond its limit."""
    keys = entries.scan(scan._replace(limit=scan.limit + ahead // _OVERHEAD))
    for at in range(scan.limit, len(keys)):
        ahead -= len(keys[at]) + len(entries.values[keys[at]]) + _OVERHEAD
        if ahead < 0:
            return keys[:at]
    return keys


def _joined(spans: list[Span]) -> list[Span]:
    joined: list[Span] = []
    for start, stop in sorted(spans):
        if joined and start <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(joined[-1][1], stop)
        else:
            joined.append((start, stop))
    return joined
