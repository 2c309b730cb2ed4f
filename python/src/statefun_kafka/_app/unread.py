"""Lets a large field of a state stay encoded until the function uses it.

Such a field holds an Unread, and the state is an object of a subclass that reads the field when somebody asks for it. The state gets its
own class back when all is read, or when it is used as a whole.
"""

from __future__ import annotations

import dataclasses
import dis
import inspect
import threading
from collections.abc import Callable
from functools import cache
from types import CodeType, FunctionType, MemberDescriptorType
from typing import Any, NamedTuple

LARGE = 4096
"""From so many bytes on, a stored value waits. The subclass makes each use of a field slower, which a small value does not pay for."""


class Unread(NamedTuple):
    """Stands for the value of a field."""

    data: bytes
    read: Callable[[bytes], Any]


peek = object.__getattribute__
"""The value of a field, or its Unread."""

# If two threads read the same field, each would get a value of its own, and the changes of one would be lost.
_reading = threading.RLock()

_HOOKS = ("__new__", "__init_subclass__", "__getattribute__", "__setattr__")


def can_wait(cls: Any) -> bool:
    """Whether the class would notice neither an Unread nor the subclass. Structs and models read their fields without asking Python."""
    if type(cls) is not type or not dataclasses.is_dataclass(cls):
        return False
    attributes = [vars(base).get(each.name) for base in cls.__mro__ for each in dataclasses.fields(cls)]
    if any(hasattr(each, "__set__") and not isinstance(each, MemberDescriptorType) for each in attributes):
        return False
    return not any(name in _HOOKS or _uses_type(member) for base in cls.__mro__[:-1] for name, member in vars(base).items())


def _uses_type(member: Any) -> bool:
    """Whether a method may ask for type(self). That would give the subclass, so that two equal states would differ once one is large."""
    if isinstance(member, property):
        return _uses_type(member.fget) or _uses_type(member.fset)
    code = getattr(inspect.unwrap(member), "__code__", None) if isinstance(member, FunctionType) else member
    if not isinstance(code, CodeType):
        return False
    names = [each.argval for each in dis.get_instructions(code) if each.opname == "LOAD_GLOBAL"]
    return "type" in names or any(map(_uses_type, code.co_consts))


@cache
def waiting_class(cls: Any) -> type:
    """The class of a state while one of its fields holds an Unread."""
    fields = [each.name for each in dataclasses.fields(cls) if each.init]

    def unread(state: Any, name: str) -> Unread | None:
        try:
            value = peek(state, name)
        except AttributeError:
            return None
        return value if type(value) is Unread else None

    def read(state: Any, names: list[str]) -> None:
        with _reading:
            for name in names:
                if value := unread(state, name):
                    object.__setattr__(state, name, value.read(value.data))
            if not any(unread(state, name) for name in fields):
                object.__setattr__(state, "__class__", cls)

    def get(state: Any, name: str) -> Any:
        if name.startswith("__"):  # whatever copies, compares or encodes an object asks for __class__, __dict__ or the like
            read(state, fields)
        elif unread(state, name):
            read(state, [name])
        return peek(state, name)

    def assign(state: Any, name: str, value: Any) -> None:
        if unread(state, name):  # a stored value that does not fit is refused, not overwritten
            read(state, [name])
        object.__setattr__(state, name, value)

    def new(_: type, /, *values: Any, **named: Any) -> Any:  # for type(state)()
        return cls(*values, **named)

    same = {name: getattr(cls, name) for name in ("__module__", "__qualname__", "__dataclass_fields__")}
    return type(cls.__name__, (cls,), {**same, "__slots__": (), "__new__": new, "__getattribute__": get, "__setattr__": assign})
