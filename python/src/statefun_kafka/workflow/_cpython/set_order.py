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
from functools import lru_cache
from threading import RLock
from types import CodeType, ModuleType
from typing import Any
from uuid import UUID

from ..._app.walk import Walk, nested
from ..._codec.classes import hints_of
from ..._codec.invalid import PACKAGE
from .frames import running_place

# The functions and methods that iterate their arguments. With a key, the order decides ties in the last ones.
_ITERATING = {"list", "tuple", "dict", "deque", "iter", "enumerate", "zip", "map", "filter", "join", "extend", "fromkeys", "Counter"}
_ITERATING |= {"chain", "islice", "batched", "product", "combinations", "permutations", "pairwise", "zip_longest"}
_WITH_KEY = {"sorted", "min", "max"}
_MAKING_SETS = {"set", "frozenset", "keys", "union", "intersection", "difference", "symmetric_difference"}
_NEVER_OWN = {PACKAGE, *sys.stdlib_module_names}  # although a run may start with one of their classes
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

    def __init__(self, roots: list[Any]) -> None:
        walk = _WalkForSets(roots, {str(getattr(each, "__module__", "")).partition(".")[0] for each in roots} - _NEVER_OWN)
        has_sets = any(type(each) in (set, frozenset) and has_unstable_order(each) for each in walk.values)
        self.functions = walk.functions if has_sets or any(_makes_sets(each.__code__) for each in walk.functions) else []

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


class _WalkForSets(Walk):
    """It also follows what no code names, such as validators and the classes of fields."""

    most_members = 100  # Each kit walks anew, and a table may be large.

    def parts(self, value: Any) -> Iterable[object]:
        kind = type(value)
        if kind is ModuleType:  # A library can have a set too.
            self._owners.append(value)
            return ()
        parts = list(super().parts(value))
        if not self._has_own_attributes(value):
            return parts
        if issubclass(kind, type):
            return [*parts, *vars(value).values(), *hints_of(value).values()]
        with suppress(Exception):  # it has slots, or is a proxy
            parts.append(object.__getattribute__(value, "__dict__"))
        return [*parts, kind]


def _makes_sets(code: CodeType) -> bool:
    return any(dis.opmap["BUILD_SET"] in each.co_code[::2] or not _MAKING_SETS.isdisjoint(each.co_names) for each in nested(code))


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
    return {_identity(each): each for each in nested(_linked(module))}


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
