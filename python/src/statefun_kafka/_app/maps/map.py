"""A map as a function sees it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Generic, NoReturn, TypeVar, final, overload

from ..._codec.classes import MapBase
from .entries import NewEntries, StoredEntries
from .keys import Range

K = TypeVar("K")
V = TypeVar("V")
D = TypeVar("D")

_NO_DEFAULT: Any = object()
_READ_A_RANGE = "a call gets only the entries that it reads: write for key, value in MAP.range(limit=100)"


@final
class Map(MapBase, Generic[K, V]):
    """A sorted map in the state, with one row for each entry: ``orders: Map[str, int] = field(default_factory=Map)``.

    A call gets only the entries that it reads. A read of other entries ends the call without effect, and the worker calls again
    with them. So read first, before the function does anything outside of ctx. A value that is changed in place is saved.
    """

    __slots__ = ("_entries",)

    def __init__(self, entries: Mapping[K, V] | Iterable[tuple[K, V]] = (), /) -> None:
        """A new Map that is assigned to a field replaces all entries of that field."""
        self._entries: NewEntries | StoredEntries = NewEntries()
        self.update(entries)

    def _open(self) -> NewEntries | StoredEntries:
        entries = self._entries
        if isinstance(entries, StoredEntries) and not entries.is_open:
            raise RuntimeError(f"the map {entries.cell.attribute} belongs to a call that has ended: take it from ctx.state in each call")
        return entries

    def __contains__(self, key: K) -> bool:
        entries = self._open()
        return entries.has(entries.keys.encode(key))

    def __getitem__(self, key: K) -> V:
        value: V = self.get(key, _NO_DEFAULT)
        if value is _NO_DEFAULT:
            raise KeyError(key)
        return value

    @overload
    def get(self, key: K) -> V | None: ...

    @overload
    def get(self, key: K, default: V) -> V: ...

    @overload
    def get(self, key: K, default: D) -> V | D: ...

    def get(self, key: K, default: Any = None) -> Any:
        """The value of a key, or the default."""
        entries = self._open()
        encoded = entries.keys.encode(key)
        return entries.value(encoded) if entries.has(encoded) else default

    def get_many(self, keys: Iterable[K]) -> dict[K, V]:
        """The entries that the map has of these keys. One further request brings them all."""
        if isinstance(keys, str):
            raise TypeError("get_many takes several keys, and has got one text: write get_many([key]) or get(key)")
        entries = self._open()
        encoded = {entries.keys.encode(key): key for key in keys}
        entries.need(encoded)
        return {key: entries.value(each) for each, key in encoded.items() if entries.has(each)}

    def range(
        self,
        start: K | tuple[object, ...] | None = None,
        stop: K | tuple[object, ...] | None = None,
        *,
        limit: int,
        reverse: bool = False,
        prefix: str | tuple[object, ...] | None = None,
    ) -> list[tuple[K, V]]:
        """The first entries with start <= key < stop, or in reverse the last ones, the highest key first.

        If keys are tuples, a bound may be a shorter tuple. With a prefix, keys also begin with that text, or with those parts.
        """
        entries = self._open()
        return entries.scan(entries.keys.scan(Range(start, stop, limit=limit, reverse=reverse, prefix=prefix)))

    def __setitem__(self, key: K, value: V) -> None:
        self._open().put(key, value)

    def update(self, entries: Mapping[K, V] | Iterable[tuple[K, V]], /) -> None:
        """Writes several entries, without a read."""
        for key, value in entries.items() if isinstance(entries, Mapping) else entries:
            self[key] = value

    def setdefault(self, key: K, default: V) -> V:
        """The value of a key. If there is none, the default is written first."""
        if key not in self:
            self[key] = default
        return self[key]

    def discard(self, key: K) -> None:
        """Deletes the entry, if there is one. Unlike del and pop, it needs no read."""
        entries = self._open()
        entries.discard(entries.keys.encode(key))

    def __delitem__(self, key: K) -> None:
        if key not in self:
            raise KeyError(key)
        self.discard(key)

    @overload
    def pop(self, key: K) -> V: ...

    @overload
    def pop(self, key: K, default: V) -> V: ...

    @overload
    def pop(self, key: K, default: D) -> V | D: ...

    def pop(self, key: K, default: Any = _NO_DEFAULT) -> Any:
        """Deletes the entry, and returns its value. If there is none, it returns the default or raises a KeyError."""
        if default is not _NO_DEFAULT and key not in self:
            return default
        value = self[key]
        self.discard(key)
        return value

    def clear(self) -> None:
        """Deletes all entries, without a read."""
        self._open().clear()

    def _all(self, use: str) -> dict[K, V]:
        if isinstance(self._entries, StoredEntries):
            raise TypeError(f"the map {self._entries.cell.attribute} cannot be {use}, because {_READ_A_RANGE}")
        return dict(self._entries.items())

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Map | dict):
            return NotImplemented
        return self is other or self._all("compared") == (other._all("compared") if isinstance(other, Map) else other)

    def __reduce__(self) -> tuple[Any, ...]:
        return Map, (self._all("copied"),)

    def __repr__(self) -> str:
        entries = self._entries
        return f"<Map {entries.cell.attribute}>" if isinstance(entries, StoredEntries) else f"Map({dict(entries.items())!r})"

    @classmethod
    def __get_pydantic_core_schema__(cls, source: Any, handler: Any) -> Any:
        """Lets a pydantic model have a Map without arbitrary_types_allowed."""
        return {"type": "is-instance", "cls": cls}

    if not TYPE_CHECKING:  # so that type checkers report these uses too

        def __bool__(self) -> NoReturn:
            raise TypeError("a Map has no truth value: to see whether it has entries, write if MAP.range(limit=1)")

        def __len__(self) -> NoReturn:
            raise TypeError("a Map has no len: count its entries in another field, or read some with MAP.range(limit=100)")

        def __iter__(self) -> NoReturn:
            raise TypeError(f"a Map cannot be iterated, because {_READ_A_RANGE}")

        def __getattr__(self, name: str) -> NoReturn:
            reason = f", because {_READ_A_RANGE}" if name in ("keys", "values", "items", "copy", "popitem") else ""
            raise AttributeError(f"a Map has no attribute {name!r}{reason}")
