"""Finds the calls in a program's code, and traces their arguments through variables and helpers.

It reads bytecode, because a program need not have its source. The order of statements plays no
part: a variable may have each value that is assigned to it anywhere.
"""

from __future__ import annotations

import dis
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import lru_cache
from inspect import getattr_static
from itertools import product
from types import CodeType, FunctionType
from typing import Literal, NamedTuple, cast

from .walk import closure_of

# These end the trace of a loop such as node = node.next.
_LONGEST_PATH = 6
_MOST_ORIGINS = 2000

_JUMPS = frozenset(getattr(dis, "hasjump", None) or dis.hasjrel)
_ENDS_OF_BLOCKS = ("JUMP_FORWARD", "JUMP_BACKWARD", "RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE")
_WITHOUT_RESULT = ("POP_", "STORE_", "DELETE_", "JUMP", "END_FOR", "NOP", "NOT_TAKEN", "EXTENDED_ARG", "LIST_TO_TUPLE")
_VARIABLE_ACCESS = re.compile("(LOAD|STORE)_(?:FAST|DEREF)")


class Path(NamedTuple):
    """A name with attributes, such as ctx.caller.id. The attribute [] stands for an item."""

    kind: Literal["variable", "parameter", "constant", "unknown"]
    owner: int  # the id of the code, or of the constant
    names: tuple[str, ...]

    def extended(self, *names: str) -> Path:
        return self._replace(names=self.names + names) if len(self.names) + len(names) <= _LONGEST_PATH else UNKNOWN[0]


Value = tuple[Path, ...]
"""All that an expression may be."""

UNKNOWN: Value = (Path("unknown", 0, ("",)),)

_Slot = Value | list[Value]  # A list has the items of a tuple or a list that the code builds.


class Call(NamedTuple):
    """A call in the code. Keywords that come from a dict have the name **."""

    callee: Path
    arguments: list[Value]
    keywords: dict[str, Value]

    def argument(self, position: int, name: str) -> Value:
        return self.arguments[position] if 0 <= position < len(self.arguments) else self.keywords.get(name, UNKNOWN)


class Dataflow:
    """The calls and assignments of some functions."""

    def __init__(self, functions: Iterable[FunctionType], known: Collection[str]) -> None:
        """Variables with the known names are not traced further."""
        self.calls: list[Call] = []
        self.attributes: list[Path] = []  # all that the code reads
        self.assigned: defaultdict[Path, list[Path]] = defaultdict(list)
        self.constants: dict[int, object] = {}
        self.gave_up = False
        """Whether a value had too many origins, so that some of them were not traced."""
        self._known = known
        self._codes: dict[int, CodeType] = {}
        for function in functions:
            self._read(function.__code__, {}, {"str": str} | function.__globals__ | closure_of(function))
        self._calls_by_name: defaultdict[str, list[Call]] = defaultdict(list)
        for call in self.calls:
            callee = self.constant(call.callee)
            self._calls_by_name[callee.__code__.co_name if type(callee) is FunctionType else call.callee.names[-1]].append(call)

    def _read(self, code: CodeType, outer: Mapping[str, Path], scope: Mapping[str, object]) -> None:
        self._codes[id(code)] = code
        variables = {**outer, **{name: Path("variable", id(code), (name,)) for name in code.co_varnames + code.co_cellvars}}
        for name in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]:
            self.assigned[variables[name]].append(Path("parameter", id(code), (name,)))
        _Reader(self, code, variables, scope).read()
        for inner in code.co_consts:
            if isinstance(inner, CodeType):
                self._read(inner, variables, scope)

    def constant(self, path: Path) -> object:
        """The value of a literal or a global, or of an attribute of one. It is None for other paths."""
        if path.kind != "constant":
            return None
        value = self.constants[path.owner]
        for name in path.names[1:]:
            value = getattr_static(value, name, None)
        return value

    def origins(self, *values: Value) -> Iterator[tuple[Path, ...]]:
        """Where the values may come from. The arguments of one call of a helper stay together."""
        waiting = list(product(*values))
        seen = set(waiting)
        while waiting:
            paths = waiting.pop()
            earlier = self._earlier(paths)
            if earlier and len(seen) >= _MOST_ORIGINS:
                earlier, self.gave_up = [], True
            if not earlier:
                yield paths
            waiting += [each for each in dict.fromkeys(earlier) if each not in seen]
            seen.update(earlier)

    def _earlier(self, paths: tuple[Path, ...]) -> list[tuple[Path, ...]]:
        """Replaces one variable by its values, or else the parameters of one helper by its arguments."""
        for at, path in enumerate(paths):
            if path.names[0] not in self._known and (values := self.assigned.get(path._replace(names=path.names[:1]))):
                return [(*paths[:at], each.extended(*path.names[1:]), *paths[at + 1 :]) for each in values]
        for code in (self._codes[path.owner] for path in paths if path.kind == "parameter"):
            if found := [each for call in self._calls_of(code) for each in product(*(_passed(call, code, path) for path in paths))]:
                return found
        return []

    def _calls_of(self, code: CodeType) -> Iterator[Call]:
        for call in self._calls_by_name[code.co_name]:
            names, callee = call.callee.names, self.constant(call.callee)
            if len(names) > 1 and code.co_varnames[0] in ("self", "cls"):
                if names[-2].lstrip("_") not in self._known:
                    yield call._replace(arguments=[UNKNOWN, *call.arguments])
            elif len(names) == 1 or type(callee) in (FunctionType, staticmethod):
                yield call


def _passed(call: Call, code: CodeType, path: Path) -> Value:
    """What a path within a helper stands for in one call of the helper."""
    if (path.kind, path.owner) != ("parameter", id(code)):
        return (path,)
    name, *attributes = path.names
    position = code.co_varnames.index(name)
    return _extended(call.argument(position if position < code.co_argcount else -1, name), *attributes)


def _value(slot: _Slot) -> Value:
    return UNKNOWN if isinstance(slot, list) else slot


def _extended(slot: _Slot, *names: str) -> Value:
    return tuple(path.extended(*names) for path in _value(slot))


def _items(slot: _Slot, count: int = 2) -> list[Value]:
    """The items of a sequence. By default, an unknown sequence has the length of an Address."""
    return slot if isinstance(slot, list) else [_extended(slot, "[]")] * count


def _merged(stacks: list[list[_Slot]]) -> list[_Slot]:
    """The stack where branches meet. A handler of exceptions begins with an empty one."""
    merged: list[_Slot] = []
    for slots in zip(*(stack[::-1] for stack in stacks), strict=False):
        is_same = all(each == slots[0] for each in slots)
        merged.append(slots[0] if is_same else tuple(dict.fromkeys(path for each in slots for path in _value(each))))
    return merged[::-1]


@lru_cache(maxsize=1024)
def _instructions(code: CodeType) -> list[dis.Instruction]:
    return list(dis.get_instructions(code))


class _Reader:
    """Follows the stack through one piece of code. An instruction that it does not know gives an unknown value."""

    def __init__(self, flow: Dataflow, code: CodeType, variables: Mapping[str, Path], scope: Mapping[str, object]) -> None:
        self._flow, self._code, self._variables, self._scope = flow, code, variables, scope
        self._stack: list[_Slot] = []
        self._keywords: tuple[str, ...] = ()  # of the next call

    def read(self) -> None:
        arriving: defaultdict[int, list[list[_Slot]]] = defaultdict(list)  # by the target of a jump
        goes_on = True
        for each in _instructions(self._code):
            if each.offset in arriving or not goes_on:
                self._stack = _merged(arriving[each.offset] + ([self._stack] if goes_on else []))
            if each.opcode in _JUMPS:
                before = list(self._stack)
                self._apply_effect(each, jump=True)
                arriving[each.argval].append(self._stack)
                self._stack = before
            if not (self._access(each) or self._rearrange(each) or self._call(each)):
                self._apply_effect(each, jump=False)
            goes_on = not each.opname.startswith(_ENDS_OF_BLOCKS)

    def _pop(self, count: int = 1) -> list[_Slot]:
        return [self._stack.pop() if self._stack else UNKNOWN for _ in range(count)][::-1]

    def _apply_effect(self, each: dis.Instruction, jump: bool) -> None:
        effect = dis.stack_effect(each.opcode, each.arg, jump=jump)
        has_result = not each.opname.startswith(_WITHOUT_RESULT) and each.argrepr != "INTRINSIC_LIST_TO_TUPLE"
        pushed = max(effect, int(has_result))
        self._pop(pushed - effect)
        self._stack += [UNKNOWN] * pushed

    def _constant(self, name: str, value: object) -> Value:
        self._flow.constants[id(value)] = value
        return (Path("constant", id(value), (name,)),)

    def _access(self, each: dis.Instruction) -> bool:
        """Follows a load or a store. A callee takes two slots, whose order depends on Python's version, so it is put into both."""
        if accesses := _VARIABLE_ACCESS.findall(each.opname):  # One instruction can have two.
            for access, name in zip(accesses, each.argval if isinstance(each.argval, tuple) else [each.argval], strict=False):
                variable = self._variables.get(name)
                if access == "LOAD":
                    self._stack.append((variable,) if variable else self._constant(name, self._scope.get(name)))
                elif (stored := _value(self._pop()[0])) and variable:
                    self._flow.assigned[variable] += stored
        elif each.opname == "LOAD_CONST":
            self._stack.append(self._constant("", each.argval))
        elif each.opname == "LOAD_GLOBAL":
            self._stack += [self._constant(each.argval, self._scope.get(each.argval))] * dis.stack_effect(each.opcode, each.arg)
        elif each.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            value = _extended(self._pop()[0], each.argval)
            self._flow.attributes += value
            self._stack += [value] * (1 + dis.stack_effect(each.opcode, each.arg))
        else:
            return False
        return True

    def _rearrange(self, each: dis.Instruction) -> bool:
        """Follows an instruction that moves values, or packs them into a sequence."""
        count = each.arg or 0
        if each.opname in ("COPY", "SWAP"):
            slots = self._pop(count)
            self._stack += [*slots, slots[0]] if each.opname == "COPY" else [slots[-1], *slots[1:-1], slots[0]]
        elif each.opname in ("BUILD_TUPLE", "BUILD_LIST"):
            self._stack.append([_value(slot) for slot in self._pop(count)])
        elif each.opname in ("LIST_APPEND", "LIST_EXTEND") and count == 1:
            sequence, more = self._pop(2)
            self._stack.append(_items(sequence) + (_items(more) if each.opname == "LIST_EXTEND" else [_value(more)]))
        elif each.opname == "UNPACK_SEQUENCE":
            items = _items(self._pop()[0], count)
            self._stack += items[::-1] if len(items) == count else [UNKNOWN] * count
        else:  # As with str, f"{text}" is that text.
            return each.opname == "FORMAT_SIMPLE" or (each.opname, count) == ("FORMAT_VALUE", 0)
        return True

    def _call(self, each: dis.Instruction) -> bool:
        """Follows a call, or an instruction that prepares one."""
        if each.opname == "PUSH_NULL":
            self._stack.append(())
        elif each.opname == "KW_NAMES":
            self._keywords = self._code.co_consts[each.arg or 0]
        elif each.opname in ("CALL", "CALL_KW"):
            given = self._flow.constant(_value(self._pop()[0])[0]) if each.opname == "CALL_KW" else self._keywords
            names, self._keywords = given if isinstance(given, tuple) else (), ()
            keywords = dict(zip(names, map(_value, self._pop(len(names))), strict=True))
            self._note_call([_value(slot) for slot in self._pop((each.arg or 0) - len(names))], keywords)
        elif each.opname == "CALL_FUNCTION_EX":
            arguments, *rest = self._pop(-1 - dis.stack_effect(each.opcode, each.arg))
            self._note_call(_items(arguments), {"**": UNKNOWN} if any(rest) else {})
        else:
            return each.opname == "PRECALL"  # Its stated effect belongs to the CALL behind it.
        return True

    def _note_call(self, arguments: list[Value], keywords: dict[str, Value]) -> None:
        first, second = self._pop(2)
        calls = [Call(callee, arguments, keywords) for callee in _value(second or first)]
        self._flow.calls += calls
        self._stack.append(arguments[-1] if len(calls) == 1 and self._returns_its_text(calls[0]) else UNKNOWN)

    def _returns_its_text(self, call: Call) -> bool:
        """Whether a call returns its last argument unchanged, if that is a text such as an id."""
        callee, count = self._flow.constant(call.callee), len(call.arguments)
        return not call.keywords and ((callee is str and count == 1) or (callee is cast and count == 2))
