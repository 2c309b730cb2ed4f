"""A dict that can be scanned in the order of its keys."""

from __future__ import annotations

from bisect import bisect_left, insort
from typing import Generic, TypeVar

from ..._wire.maps import Scan

T = TypeVar("T")


class Sorted(Generic[T]):
    """The keys are sorted at the first scan, so a map that is never scanned does not pay for the order."""

    __slots__ = ("_inserted", "_keys", "values")

    def __init__(self, values: dict[bytes, T]) -> None:
        self.values = values
        self._keys: list[bytes] | None = None
        self._inserted = 0  # since the last scan

    def put(self, key: bytes, value: T) -> None:
        if self._keys is not None and key not in self.values:
            insort(self._keys, key)
            self._inserted += 1
            if self._inserted > len(self._keys) // 16:  # Each insertion moves keys, so sorting again costs less than many of them.
                self._keys = None
        self.values[key] = value

    def discard(self, key: bytes) -> None:
        if self._keys is not None and key in self.values:
            del self._keys[bisect_left(self._keys, key)]
        self.values.pop(key, None)

    def scan(self, scan: Scan) -> list[bytes]:
        """The keys that a scan finds, in its direction."""
        self._inserted = 0
        if self._keys is None:
            self._keys = sorted(self.values)
        low, high = bisect_left(self._keys, scan.start), bisect_left(self._keys, scan.stop)
        if scan.reverse:
            return self._keys[max(low, high - scan.limit) : high][::-1]
        return self._keys[low : min(high, low + scan.limit)]
