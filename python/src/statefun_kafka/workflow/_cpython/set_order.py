"""Lets the code of a workflow see its sets in reverse, as it may in another process. Only the test kit uses this.

Python has no hook for list(set(…)), and another process could not build an application that a test
has made. So the functions are compiled again, with a call around each expression that they iterate.
"""

import ast
import dis
import linecache
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cached_property, lru_cache, partial
from itertools import islice
from threading import RLock
from types import CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any
from uuid import UUID

from ..._codec.classes import hints_of
from ..._codec.invalid import PACKAGE
from .frames import running_place

# The functions and methods that iterate their arguments. With a key, the order decides ties in the last ones.
_ITERATING = {"list", "tuple", "dict", "deque", "iter", "enumerate", "zip", "map", "filter", "join", "extend", "fromkeys", "Counter"}
_ITERATING |= {"chain", "islice", "batched", "product", "combinations", "permutations", "pairwise", "zip_longest"}
_WITH_KEY = {"sorted", "min", "max"}
_MAKING_SETS = {"set", "frozenset", "keys", "union", "intersection", "difference", "symmetric_difference"}
_MOST_MEMBERS = 100  # that are searched in one dict, list or tuple
_HOOK = f"<{__name__}>"  # a constant, which _reversed replaces after the compilation

_places: ContextVar[dict[str, None] | None] = ContextVar("places", default=None)
_lock = RLock()


def has_unstable_order(members: Any) -> bool:
    return len(members) > 1 and not all(isinstance(each, int | UUID) for each in members)


class _Reversed(set[Any]):
    def __init__(self, original: Any) -> None:
        super().__init__(original)
        self._original = original

    def __iter__(self) -> Iterator[Any]:
        return iter(list(self._original)[::-1])

    def pop(self) -> Any:
        self._original.remove(last := next(iter(self)))
        return last


def _reversed(value: Any) -> Any:
    if type(value) not in (set, frozenset) or (places := _places.get()) is None or not has_unstable_order(value):
        return value
    places[running_place()] = None
    return _Reversed(value)


class SetOrder:
    """The functions that a workflow names, directly or through others. It has none if they show no sign of a set."""

    def __init__(self, roots: Iterable[Any]) -> None:
        found = _reachable(list(roots))
        functions = [each for each in found if type(each) is FunctionType]
        has_sets = any(type(each) in (set, frozenset) and has_unstable_order(each) for each in found)
        self.functions = functions if has_sets or any(_makes_sets(each.__code__) for each in functions) else []

    @contextmanager
    def recompiled(self, *, reverse: bool) -> Iterator[dict[str, None]]:
        """Gives the places at which a set was reversed. A function whose source is unknown stays as it is."""
        places: dict[str, None] = {}
        with _lock:
            originals, token = [(each, each.__code__) for each in self.functions], _places.set(places if reverse else None)
            try:
                for function, code in originals:
                    function.__code__ = _compiled(code.co_filename).get(_identity(code), code)
                yield places
            finally:
                _places.reset(token)
                for function, code in originals:
                    function.__code__ = code


def _reachable(waiting: list[Any]) -> list[Any]:
    found, own = dict[int, Any](), {_package(each) for each in waiting}
    while waiting:
        each = waiting.pop()
        if id(each) not in found and not (issubclass(type(each), FunctionType | type) and _is_library(each, own)):
            found[id(each)] = each
            waiting += [*_named_by(each), *_held_by(each, own)]
    return list(found.values())


def _package(definition: Any) -> str:
    return str(getattr(definition, "__module__", "")).partition(".")[0]


def _is_library(definition: Any, own: set[str]) -> bool:
    package = _package(definition)
    is_installed = "-packages" in str(getattr(sys.modules.get(package), "__file__", ""))
    return package == PACKAGE or package in sys.stdlib_module_names or (is_installed and package not in own)


def _named_by(value: Any) -> list[Any]:
    """It asks no object of the program for an attribute, because a lazy proxy would run code."""
    cls = type(value)
    if cls is FunctionType:
        names = {name for code in _nested(value.__code__) for name in code.co_names}
        found = [value.__globals__[name] for name in names & value.__globals__.keys()]
        for cell in value.__closure__ or ():
            with suppress(ValueError):  # it is empty
                found.append(cell.cell_contents)
        return found + [vars(each)[name] for each in found if type(each) is ModuleType for name in names & vars(each).keys()]
    if issubclass(cls, type):
        return [*vars(value).values(), *value.__bases__, *hints_of(value).values()]
    if cls in (MethodType, staticmethod, classmethod):
        return [value.__func__]
    return [value.fget if cls is property else value.func if cls in (partial, cached_property) else cls]


def _held_by(value: Any, own: set[str]) -> Iterable[Any]:
    """Sets and helpers are also found in tables, in settings, and among the defaults and constants of a function."""
    cls = type(value)
    if cls is FunctionType:
        constants = (each for code in _nested(value.__code__) for each in code.co_consts if type(each) is frozenset)
        return [value.__defaults__, value.__kwdefaults__, *constants]
    if issubclass(cls, dict) or cls in (list, tuple):
        return islice(dict.values(value) if issubclass(cls, dict) else value, _MOST_MEMBERS)
    if cls is SimpleNamespace or not _is_library(cls, own):
        with suppress(Exception):  # it has slots, or is a proxy
            return [object.__getattribute__(value, "__dict__")]
    return ()


def _nested(code: CodeType) -> Iterator[CodeType]:
    yield code
    yield from (inner for each in code.co_consts if isinstance(each, CodeType) for inner in _nested(each))


def _makes_sets(code: CodeType) -> bool:
    return any(dis.opmap["BUILD_SET"] in each.co_code[::2] or not _MAKING_SETS.isdisjoint(each.co_names) for each in _nested(code))


def _identity(code: CodeType) -> tuple[object, ...]:
    return code.co_qualname, code.co_firstlineno, code.co_freevars


@lru_cache(maxsize=256)
def _compiled(file: str) -> dict[tuple[object, ...], CodeType]:
    try:
        tree = ast.parse("".join(linecache.getlines(file)))
        for node in list(ast.walk(tree)):
            _hook_iterations(node)
        module = compile(ast.fix_missing_locations(tree), file, "exec", dont_inherit=True)
    except SyntaxError:  # the file has changed since its import, or is the cell of a notebook
        return {}
    return {_identity(each): each for each in _nested(_linked(module))}


def _hook_iterations(node: ast.AST) -> None:
    match node:
        case ast.For() | ast.comprehension():
            node.iter = _hooked(node.iter)
        case ast.Starred(ctx=ast.Load()) | ast.YieldFrom() | ast.Assign(targets=[ast.Tuple()]) | ast.AugAssign(op=ast.Add()):
            node.value = _hooked(node.value)
        case ast.Call(func=ast.Attribute(attr="pop") as method, args=[]):
            method.value = _hooked(method.value)
        case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name in _ITERATING or (name in _WITH_KEY and node.keywords):
            node.args = [each if isinstance(each, ast.Starred) else _hooked(each) for each in node.args]


def _hooked(value: ast.expr) -> ast.expr:
    return ast.copy_location(ast.Call(ast.Attribute(ast.Constant(_HOOK), "__call__", ast.Load()), [value], []), value)


def _linked(constant: Any) -> Any:
    if isinstance(constant, CodeType):
        return constant.replace(co_consts=tuple(map(_linked, constant.co_consts)))
    return _reversed if type(constant) is str and constant == _HOOK else constant
