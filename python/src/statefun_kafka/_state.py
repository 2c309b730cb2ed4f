"""The state of an address as a Python object, of which each field is a state of its own."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from datetime import timedelta
from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin, get_type_hints

import msgspec

from ._types import Type, is_record, members, state_type
from ._wire import Nest, Stored, field, state_spec, text


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """How a field is stored, as an annotation: ``visits: Annotated[int, State(expire_after_write=timedelta(days=30))]``."""

    name: str | None = None
    """The name of an older state, if the field has another one."""
    type: str | None = None
    """The type name of an older state, such as that of ``make_json_type`` in the official SDK."""
    expire_after_write: timedelta | None = None
    """The value expires so long after it last changed. The same value again is no change."""
    expire_after_call: timedelta | None = None
    """The value expires so long after the last call of the address."""


_DEFAULT = State()


def _how(annotation: Any) -> State | None:
    """What the annotation of a field says, also within a union or behind the name of a type."""
    if isinstance(annotation, State):
        return annotation
    parts = get_args(annotation) if get_origin(annotation) in (Annotated, Union, UnionType) else ()
    if hasattr(annotation, "__value__"):  # type Name = …
        parts = (*parts[1:], annotation.__value__)
    return next(filter(None, map(_how, parts)), None)


class Cell:
    """One field."""

    __slots__ = ("_delete", "_empty", "_nest", "attribute", "default", "name", "optional", "spec", "type", "typename")

    def __init__(self, attribute: str, annotation: Any, namespace: str) -> None:
        how = _how(annotation) or _DEFAULT
        if get_origin(annotation) is Annotated:
            annotation = get_args(annotation)[0]
        mode, after = 0, how.expire_after_write
        if how.expire_after_write is not None:
            mode = 1
        if how.expire_after_call is not None:
            if mode:
                raise TypeError(f"the state {attribute} expires after a write and after a call: choose one")
            mode, after = 2, how.expire_after_call
        milliseconds = after // timedelta(milliseconds=1) if after is not None else 0
        if mode and milliseconds <= 0:
            raise ValueError(f"the state {attribute} expires after {after}, which is no time")
        present = [member for member in members(annotation) if member is not type(None)]
        self.attribute = attribute
        self.type: Type = state_type(present[0] if len(present) == 1 else annotation, namespace, how.type)
        self.optional = len(present) < len(members(annotation))
        name = how.name or attribute
        self.name = name.encode()
        self.typename = self.type.name.encode()
        self.spec = state_spec(name, self.type.name, mode, milliseconds)
        begin = b"\x08\x01" + text(b"\x12", name)
        self._empty = field(b"\x0a", begin + field(b"\x1a", self.type.head))
        self._nest = Nest(b"\x1a", (b"\x1a", self.type.head), (b"\x0a", begin))
        self._delete = field(b"\x0a", text(b"\x12", name))
        self.default: bytes | None = None  # what the field of a new address is encoded as

    def change(self, data: bytes | None) -> bytes:
        """The field of the answer that writes or deletes the state."""
        if data is None:
            return self._delete
        return self._nest(data) if data else self._empty


class Layout:
    """The states of a function."""

    def __init__(self, cls: Any, namespace: str, hints: Callable[[Any], dict[str, Any]] | None = None) -> None:
        if not is_record(cls):
            raise TypeError(f"{cls!r} cannot be a state: use a dataclass, and a default for each field")
        self.cls = cls
        # A pydantic model takes its fields by their names only so, if they have others in JSON.
        self._make: Callable[..., Any] = getattr(cls, "model_construct", cls)
        annotations = hints(cls) if hints else get_type_hints(cls, include_extras=True)
        self.cells = [Cell(name, annotations[name], namespace) for name in _fields(cls)]
        self.specs = {cell.name: cell.spec for cell in self.cells}
        if len(self.specs) < len(self.cells):
            raise TypeError(f"two fields of {cls.__name__} have the same name as states")
        try:
            new = cls()
        except Exception as error:
            raise TypeError(f"{cls.__name__} needs a default for each field, which a new address has: {error}") from error
        for cell in self.cells:
            cell.default = self._encode(cell, getattr(new, cell.attribute))
            if cell.optional and cell.default is not None:
                raise TypeError(f"the state {cell.attribute} may be None, which is stored as no value: let None be its default")

    def _encode(self, cell: Cell, value: Any) -> bytes | None:
        """The bytes of a value, or nothing for None, which means that there is none."""
        try:
            return None if value is None else cell.type.encode(value)
        except (TypeError, ValueError) as error:
            raise ValueError(f"the state {cell.attribute} cannot be saved: {error}") from error

    def load(self, states: dict[bytes, Stored | None]) -> Any:
        """The object with the values that came with the call."""
        values = {}
        for cell in self.cells:
            stored = states[cell.name]
            if stored is None:
                continue
            typename, data = stored
            if typename != cell.typename:
                raise TypeError(
                    f"the state {cell.attribute} holds a value of the type {typename.decode()}, and is declared as {cell.type.name}: "
                    f"declare it as Annotated[…, State(type={typename.decode()!r})], or give the new state another name"
                )
            try:
                values[cell.attribute] = cell.type.decode(data)
            except ValueError as error:
                raise ValueError(f"the state {cell.attribute} cannot be read: {error}") from error
        return self._make(**values)

    def changes(self, value: Any, states: dict[bytes, Stored | None]) -> list[bytes]:
        """What has to be written."""
        changes = []
        for cell in self.cells:
            data = self._encode(cell, getattr(value, cell.attribute))
            stored = states[cell.name]
            if data != (cell.default if stored is None else stored[1]):
                if data is not None and cell.type.loose:
                    self._check(cell, data)
                changes.append(cell.change(data))
        return changes

    def _check(self, cell: Cell, data: bytes) -> None:
        """Refuses what could not be read again, because all later calls of the address would fail."""
        try:
            cell.type.decode(data)
        except ValueError as error:
            raise ValueError(f"the state {cell.attribute} cannot be saved, because it could not be read again: {error}") from error


def _fields(cls: Any) -> list[str]:
    """The names of the fields that the class is made with."""
    if dataclasses.is_dataclass(cls):
        return [each.name for each in dataclasses.fields(cls) if each.init]
    if issubclass(cls, msgspec.Struct):
        return [each.name for each in msgspec.structs.fields(cls)]
    return list(cls.model_fields)
