"""Finds all that a program's code refers to, without running any of that code.

The walk follows globals, closures, defaults, imports and containers. Of a module, a class or an
object, it follows the attributes whose names appear in the code that it has seen. It does not enter the code of libraries.
"""

from __future__ import annotations

import dis
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property, lru_cache, partial
from importlib.util import resolve_name
from inspect import getattr_static
from itertools import islice
from pathlib import Path
from types import CodeType, FunctionType, MappingProxyType, MemberDescriptorType, MethodType, ModuleType
from typing import Any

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


class Walk:
    """What the code that begins at the roots refers to."""

    most_members: int | None = None
    """How many members of one container are followed."""

    def __init__(self, roots: Iterable[object], packages: Collection[str]) -> None:
        """The packages are the program's own, even if they are installed like libraries."""
        self.functions: list[FunctionType] = []
        """The program's own functions among the values."""
        self._packages = packages
        self._attributes = set(_CALLED_WITHOUT_A_NAME)
        self._owners: list[object] = []  # of attributes
        self._tried_owners = 0
        self._tried_names: set[str] = set()
        seen: dict[int, object] = {}  # It keeps the values alive, so that no id is used twice.
        waiting = list(roots)
        while waiting:
            value = waiting.pop()
            if id(value) not in seen:
                seen[id(value)] = value
                waiting += self.parts(value)
            if not waiting:
                waiting = [each for each in self._named_attributes() if id(each) not in seen]
        self.values: list[Any] = list(seen.values())

    def parts(self, value: Any) -> Iterable[object]:
        """What the walk comes to from a value."""
        kind = type(value)  # isinstance would wake a lazy object, such as Django's settings
        if kind is FunctionType:
            return self._parts_of_function(value)
        if kind in _WRAPPERS:
            return [getattr(value, name) for name in _WRAPPERS[kind]]
        if issubclass(kind, dict | MappingProxyType):
            return islice(value.values() if kind is MappingProxyType else dict.values(value), self.most_members)
        if issubclass(kind, list | tuple | set | frozenset):
            return islice(value, self.most_members)
        if not issubclass(kind, str) and self._has_own_attributes(value):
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
        return not file or not _is_installed(str(file), package)

    def _named_attributes(self) -> Iterator[object]:
        """Each pair of an owner and a name is tried once, so a further round costs only what is new."""
        names, fresh = list(self._attributes), list(self._attributes - self._tried_names)
        tried, self._tried_owners, self._tried_names = self._tried_owners, len(self._owners), set(names)
        for index, owner in enumerate(self._owners):
            for name in fresh if index < tried else names:
                value = getattr_static(owner, name, None)
                if type(value) is MemberDescriptorType:
                    with suppress(AttributeError, TypeError):  # an empty slot, or the slot of a class
                        value = value.__get__(owner)
                if value is not None and type(value) not in (int, float):
                    yield value

    def _parts_of_function(self, function: FunctionType) -> Iterator[object]:
        yield from (closure_of(function), vars(function))  # The decorator of a library keeps the program's function there.
        if self._is_own(function.__globals__.get("__name__")):
            self.functions.append(function)
            yield from (function.__defaults__, function.__kwdefaults__)
            for code in nested(function.__code__):
                yield from self._parts_of_code(code, function.__globals__)

    def _parts_of_code(self, code: CodeType, scope: Mapping[str, object]) -> Iterator[object]:
        yield from code.co_consts
        for index, (operation, operand) in enumerate(found := loads(code)):
            if operation in ("LOAD_GLOBAL", "LOAD_NAME"):
                yield scope.get(operand)
            elif operation in _ATTRIBUTE_LOADS:
                self._attributes.add(operand)
            elif operation == "IMPORT_NAME":
                yield from _imported(operand, found[index - 2][1], str(scope.get("__package__") or ""))


@lru_cache(maxsize=4096)
def _is_installed(file: str, package: str) -> bool:
    """Whether an installer has put the file of a package there. With pip install --target, only its record tells."""
    path = Path(file).resolve()
    if not {"site-packages", "dist-packages"}.isdisjoint((*path.parts, *Path(file).parts)):
        return True
    top = next((each for each in (path, *path.parents) if each.stem == package), None)
    return top is not None and top.name in _installed_in(top.parent)


@lru_cache(maxsize=256)
def _installed_in(folder: Path) -> set[str]:
    """The files and folders at the top of a folder that the records of its distributions name."""
    records = (each.read_text("utf-8", "replace") for each in folder.glob("*.dist-info/RECORD"))
    return {re.split("[/,]", line)[0] for record in records for line in record.splitlines()}


def closure_of(function: FunctionType) -> dict[str, object]:
    closure = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # a variable without a value
            closure[name] = cell.cell_contents
    return closure


def nested(code: CodeType) -> Iterator[CodeType]:
    """The code, and that of the functions and classes within it."""
    yield code
    yield from (inner for each in code.co_consts if isinstance(each, CodeType) for inner in nested(each))


@lru_cache(maxsize=1024)
def loads(code: CodeType) -> list[tuple[str, Any]]:
    """The operations that load or import something, each with its operand."""
    found: list[tuple[str, Any]] = []
    for each in dis.get_instructions(code):
        if "LOAD" in each.opname or "IMPORT" in each.opname:  # One instruction can load two variables.
            operands = each.argval if "FAST" in each.opname and isinstance(each.argval, tuple) else [each.argval]
            found += [(each.opname, operand) for operand in operands]
    return found


def _imported(name: str, level: object, package: str) -> Iterator[object]:
    """The modules of an import within a function. One that is not loaded yet has no function of the application."""
    with suppress(ImportError):
        name = resolve_name("." * level + name, package) if isinstance(level, int) else name
        yield from (sys.modules.get(name), sys.modules.get(name.partition(".")[0]))
