"""Finds the functions and the features that a handler names, without running any code of the program.

The search follows what the handler's code refers to: globals, closures, defaults, imports and containers. Of a module, a class or an
object, it follows the attributes whose names appear in the code that it has seen. It does not enter the code of libraries.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property, partial
from importlib.util import resolve_name
from inspect import getattr_static, unwrap
from itertools import pairwise
from pathlib import PurePath
from types import CodeType, FunctionType, MappingProxyType, MemberDescriptorType, MethodType, ModuleType
from typing import Any

from .features import FORGET, TOMBSTONE, TOMBSTONES
from .functions import Function

_ATTRIBUTE_LOADS = ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR", "IMPORT_FROM")
_CALLED_WITHOUT_A_NAME = ("__call__", "__init__", "__post_init__", "__getitem__", "__wrapped__")

# The attributes in which Python's own wrappers keep what they wrap.
_WRAPPERS: dict[type, tuple[str, ...]] = {
    partial: ("func", "args", "keywords"),
    MethodType: ("__func__", "__self__"),
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    property: ("fget",),
    cached_property: ("func",),
}


class References:
    """What the code that begins at the roots refers to."""

    def __init__(self, function: str, roots: Iterable[object], packages: Collection[str]) -> None:
        """The roots belong to the function. The packages are the program's own, even if they are installed like libraries."""
        self.names: set[str] = set()
        """The names of functions, and all texts that may be one."""
        self.sends_to_other_ids = False
        """Whether the function sends to other addresses of itself."""
        self.features: set[str] = set()
        """What the function needs of a worker."""
        self._function, self._packages = function, packages
        self._attributes = set(_CALLED_WITHOUT_A_NAME)
        self._owners: list[object] = []  # of attributes
        seen: dict[int, object] = {}  # It keeps the values alive, so that no id is used twice.
        waiting = list(roots)
        self._contexts = {"ctx", "context", *(name for root in waiting for name in _first_parameter(root))}
        while waiting:
            value = waiting.pop()
            if id(value) not in seen:
                seen[id(value)] = value
                waiting += self._parts(value)
            if not waiting:
                waiting = [each for each in self._named_attributes() if id(each) not in seen]

    def _parts(self, value: Any) -> Iterable[object]:
        kind = type(value)  # isinstance would wake a lazy object, such as Django's settings
        if issubclass(kind, Function):
            self.names.add(value.name)
        elif value is TOMBSTONE:
            self.features.add(TOMBSTONES)
        elif issubclass(kind, str):
            self.names.add(value)
        elif kind is FunctionType:
            return self._parts_of_function(value)
        elif kind in _WRAPPERS:
            return [getattr(value, name) for name in _WRAPPERS[kind]]
        elif issubclass(kind, dict | MappingProxyType):
            return list(value.values())
        elif issubclass(kind, list | tuple | set | frozenset):
            return list(value)
        elif self._has_own_attributes(value):
            self._owners.append(value)
            return value.__bases__ if issubclass(kind, type) else [kind]
        return ()

    def _has_own_attributes(self, value: Any) -> bool:
        kind = type(value)
        if kind is ModuleType:
            return self._is_own(value.__name__)
        if issubclass(kind, type):
            return self._is_own(value.__module__)
        return kind.__module__ in ("types", "functools") or self._is_own(kind.__module__)  # SimpleNamespace, and functions with a cache

    def _is_own(self, module: object) -> bool:
        package = str(module).partition(".")[0]
        if package in self._packages:
            return True
        if package in sys.stdlib_module_names or package == __name__.partition(".")[0]:
            return False
        file = getattr_static(sys.modules.get(str(module)), "__file__", None) or ""
        return {"site-packages", "dist-packages"}.isdisjoint(PurePath(file).parts)

    def _named_attributes(self) -> Iterator[object]:
        for owner in self._owners:
            for name in self._attributes:
                value = getattr_static(owner, name, None)
                if type(value) is MemberDescriptorType:
                    with suppress(AttributeError, TypeError):  # an empty slot, or the slot of a class
                        value = value.__get__(owner)
                if value is not None and type(value) not in (int, float):
                    yield value

    def _parts_of_function(self, function: FunctionType) -> Iterator[object]:
        closure = {}
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):  # a variable without a value
                closure[name] = cell.cell_contents
        yield from (closure, vars(function))  # The decorator of a library keeps the program's function there.
        if self._is_own(function.__globals__.get("__name__")):
            yield from (function.__defaults__, function.__kwdefaults__)
            yield from self._parts_of_code(function.__code__, function.__globals__ | closure)

    def _parts_of_code(self, code: CodeType, scope: Mapping[str, object]) -> Iterator[object]:
        operands: list[Any] = []
        for each in dis.get_instructions(code):
            if each.opname in ("LOAD_GLOBAL", "LOAD_NAME"):
                yield scope.get(each.argval)
            elif each.opname in _ATTRIBUTE_LOADS:
                self._attributes.add(each.argval)
            elif each.opname == "IMPORT_NAME":
                yield from _imported(each.argval, operands[-2], str(scope.get("__package__") or ""))
            if "LOAD" in each.opname:  # One instruction can load two variables.
                operands += each.argval if "FAST" in each.opname and isinstance(each.argval, tuple) else [each.argval]
        for i in range(len(operands) - 3):
            self.sends_to_other_ids |= self._is_send_to_other_id(operands[i : i + 6], scope)
        self.features.update(_features(operands, scope, self._contexts))
        for constant in code.co_consts:
            yield from self._parts_of_code(constant, scope) if isinstance(constant, CodeType) else [constant]

    def _is_send_to_other_id(self, operands: list[Any], scope: Mapping[str, Any]) -> bool:
        """Whether the operands begin ctx.send(THIS_FUNCTION, ID, …) with another id than ctx.id, to which timers go."""
        ctx, method, to, *rest = operands
        if method not in ("send", "forward") or not isinstance(to, str):
            return False
        if [to, rest[0]] == [ctx, "function"]:
            to, rest = self._function, rest[1:]
        elif issubclass(type(scope.get(to)), Function):
            to = scope[to].name
        return bool(to == self._function) and rest[:2] != [ctx, "id"]


def _first_parameter(handler: Any) -> tuple[str, ...]:
    function = unwrap(handler) if type(handler) is FunctionType else None
    return function.__code__.co_varnames[:1] if type(function) is FunctionType else ()


def _features(operands: list[Any], scope: Mapping[str, object], contexts: Collection[str]) -> Iterator[str]:
    """Other objects have these attributes too, such as a result of Celery. A feature that is found by mistake would stop older workers."""
    for owner, attribute in pairwise(each if isinstance(each, str) else "" for each in operands):
        if attribute == "forget" and (owner in contexts or owner.lstrip("_") in contexts):
            yield FORGET
        elif attribute == "TOMBSTONE" and getattr_static(scope.get(owner), attribute, None) is TOMBSTONE:
            yield TOMBSTONES


def _imported(name: str, level: object, package: str) -> Iterator[object]:
    """The modules of an import within a function. One that is not loaded yet has no function of the application."""
    with suppress(ImportError):
        name = resolve_name("." * level + name, package) if isinstance(level, int) else name
        yield from (sys.modules.get(name), sys.modules.get(name.partition(".")[0]))
