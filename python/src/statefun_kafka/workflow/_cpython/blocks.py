"""Finds out within which try, except and finally blocks the code stands.

It reads the compiled code, because the source can be missing, or newer than what runs. The answers decide cancellation and keys, so they
must be the same in each version of Python: tests/test_workflow_blocks.py compares them with the syntax.
"""

import dis
import sys
from bisect import bisect_right
from collections import ChainMap, defaultdict
from collections.abc import Iterable, Iterator
from functools import cache, reduce
from inspect import CO_ASYNC_GENERATOR
from traceback import walk_tb
from types import CodeType, FrameType
from typing import Any, NamedTuple

from ..._codec.invalid import PACKAGE, package_of
from .frames import enter

_MOST_FUNCTIONS = 4096
_LOADS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF", "LOAD_FAST")
_known: dict[int, "Blocks"] = {}  # by id, because the hash of code is worked out anew each time


class Handler(NamedTuple):
    """What an exception leads to: the except clauses of a try, a finally, or the end of a with."""

    is_finally: bool
    names: list[str]  # in the except clauses, such as json.JSONDecodeError
    runs: bool = False  # the code stands within the handler, and not within the block that the handler guards


class Blocks:
    """The handlers of a function.

    The table of exceptions leads from a guarded block to its handler, which begins with PUSH_EXC_INFO. It leads from the handler to a
    few instructions that tidy up, and from those to the next handler further out.
    """

    def __init__(self, code: CodeType) -> None:
        self.code = code  # keeps its id from being used again
        compiled: Any = dis.Bytecode(code)
        self._entries = compiled.exception_entries
        self._starts = [each.start for each in self._entries]
        by_target: dict[int, list[dis.Instruction]] = defaultdict(list)
        for each in compiled:
            by_target[self._target(each.offset)].append(each)
        self._handlers: dict[int, Handler] = {}
        for target, own in by_target.items():
            if own[0].opname == "PUSH_EXC_INFO":
                handler = self._handlers[own[0].offset] = self._read(own)
                self._handlers[target] = handler._replace(runs=True)
        # A finally is compiled once as a handler, and once for each other way into it. All of these copies have the same lines.
        self.finallies: dict[int | None, int] = {}
        for own in by_target.values():
            if depth := sum(each.runs and each.is_finally for each in self.around(own[0].offset)):
                for line in {each.positions.lineno for each in own if each.positions and each.opname != "PUSH_EXC_INFO"}:
                    self.finallies[line] = max(depth, self.finallies.get(line, 0))

    def _target(self, offset: int) -> int:
        at = bisect_right(self._starts, offset) - 1
        return self._entries[at].target if at >= 0 and offset < self._entries[at].end else -1

    def _read(self, own: list[dis.Instruction]) -> Handler:
        operations = {each.opname for each in own}
        is_bare_except = dis.opname[self.code.co_code[own[0].offset + 2]] == "POP_TOP"
        is_finally = not is_bare_except and operations.isdisjoint(("CHECK_EXC_MATCH", "CHECK_EG_MATCH", "WITH_EXCEPT_START"))
        return Handler(is_finally, list(_names_in_clauses(own)))

    def around(self, offset: int) -> Iterator[Handler]:
        """The handlers around an instruction, from the inside out."""
        while (offset := self._target(offset)) >= 0:
            if offset in self._handlers:
                yield self._handlers[offset]
                if not self._handlers[offset].runs:
                    offset = self._target(offset)


def _names_in_clauses(own: list[dis.Instruction]) -> Iterator[str]:
    """A clause loads its classes, compares, and jumps to the next clause if the exception is of none of them."""
    names: list[str] = []
    clause, compared = 0, False
    for each in own:
        if each.offset < clause:
            continue
        if each.opname.startswith(_LOADS):
            names += each.argval if isinstance(each.argval, tuple) else [each.argval]
        elif each.opname == "LOAD_ATTR" and names:
            names[-1] += f".{each.argval}"
        elif each.opname == "CHECK_EXC_MATCH":
            compared = True
        elif compared and each.opname.startswith("POP_JUMP"):
            yield from names
            names, clause, compared = [], each.argval, False


def _blocks_of(code: CodeType) -> Blocks:
    blocks = _known.get(id(code))
    if blocks is None:
        _check_python()
        if len(_known) >= _MOST_FUNCTIONS:
            _known.clear()
        blocks = _known[id(code)] = Blocks(code)
    return blocks


def _sample() -> None:
    try:
        print()
    except (KeyError, OSError):
        print()
    finally:
        print()


@cache
def _check_python() -> None:
    """A later Python may compile in another way. Then runs must wait, and not go another way."""
    blocks = Blocks(code := _sample.__code__)
    names = {name for offset in range(len(code.co_code)) for each in blocks.around(offset) for name in each.names}
    if names != {"KeyError", "OSError"} or set(blocks.finallies) - {None} != {code.co_firstlineno + 6}:
        raise RuntimeError(f"workflows cannot read the code of Python {sys.version.split()[0]}: upgrade the package statefun-kafka")


def finally_depth() -> int:
    """Within how many finally blocks, and ends of with blocks, the running branch stands. Most steps ask, so it builds no list."""
    count, bottom = 0, enter.__code__
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and (code := frame.f_code) is not bottom:
        if code.co_name in ("__exit__", "__aexit__"):
            count += 1
        if code.co_exceptiontable and (lines := _blocks_of(code).finallies):
            count += lines.get(frame.f_lineno, 0)
        frame = frame.f_back
    return count


def is_expected(error: BaseException, frames: Iterable[FrameType], handled: bool) -> bool:
    """Whether an except clause on the way of the exception names a class of it that is narrower than Exception.

    The frames go from the inside out. The way of an exception that is being handled begins at the innermost handler that runs.
    """
    on_its_way = not handled
    for frame in frames:
        if package_of(frame) in (PACKAGE, "contextlib"):
            continue
        for handler in _blocks_of(frame.f_code).around(frame.f_lasti):
            if handler.runs != on_its_way:  # the first one that runs, and then those that guard it
                on_its_way = True
                if any(_is_narrow(_value_of(name, frame), error) for name in handler.names):
                    return True
    return False


def _value_of(name: str, frame: FrameType) -> Any:
    first, *attributes = name.split(".")
    value = ChainMap(frame.f_locals, frame.f_globals, frame.f_builtins).get(first)
    return reduce(lambda owner, attribute: getattr(owner, attribute, None), attributes, value)


def _is_narrow(named: Any, error: BaseException) -> bool:
    if isinstance(named, tuple):
        return any(_is_narrow(each, error) for each in named)
    return isinstance(named, type) and named in type(error).__mro__ and named not in Exception.__mro__


def closes_generator(error: GeneratorExit) -> bool:
    """Whether it was raised in an async generator, or by contextlib.closing."""
    *_, (frame, _) = walk_tb(error.__traceback__)
    return bool(frame.f_code.co_flags & CO_ASYNC_GENERATOR) or (frame.f_back is not None and package_of(frame.f_back) == "contextlib")
