"""What the SDK reads from compiled code is what the syntax says, and so is the same in each version of Python."""

import ast
import dis
import importlib
import inspect
from types import CodeType

import pytest
from test_workflow_like_asyncio import Program

from statefun_kafka.workflow._cpython.blocks import Blocks

ODD = """
async def odd(first, second):
    try: pass
    finally: await a()
    for each in b():
        try:
            with c():
                try:
                    if d(): continue
                    if e(): break
                    return await f()
                except (first, second, errors.Third) as error: await g(error)
                except Fourth: return h()
                except: await i()
                else: await j()
                finally:
                    try: await k()
                    except Fifth: await l()
                    finally:
                        async with m(): await n([o(each) for each in p()])
                    while q():
                        await (r
                            .s())
        finally:
            async for each in t(): u()
    try: v()
    except* Sixth: w()
    try: return 1
    finally: return await x()
"""


def by_syntax(node, found, depth=0, names=frozenset()):
    """For the end of each call: within how many finally blocks it is, and what the except clauses name that guard it."""
    if isinstance(node, ast.Lambda | ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp):
        return found
    if isinstance(node, ast.Call):
        found[node.end_lineno, node.end_col_offset] = depth, names
    for field, value in ast.iter_fields(node):
        inner = depth + (field == "finalbody"), names
        if field == "body" and isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            inner = 0, frozenset()
        elif field == "body" and isinstance(node, ast.Try):
            clauses = [getattr(each.type, "elts", [each.type]) for each in node.handlers if each.type]
            inner = depth, names | {ast.unparse(each) for clause in clauses for each in clause}
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST):
                by_syntax(child, found, *inner)
    return found


def compare(code, expected):
    blocks, compared = Blocks(code), 0
    for each in dis.get_instructions(code):
        place = each.positions.end_lineno, each.positions.end_col_offset
        if each.opname in ("CALL", "CALL_KW", "SEND") and place in expected and each.positions.lineno == place[0]:
            names = {name for handler in blocks.around(each.offset) if not handler.runs for name in handler.names}
            assert (blocks.finallies.get(each.positions.lineno, 0), names) == expected[place], (code.co_name, place)
            compared += 1
    return compared + sum(compare(each, expected) for each in code.co_consts if isinstance(each, CodeType))


@pytest.mark.filterwarnings("ignore:'return' in a 'finally'")
@pytest.mark.parametrize("what", ["odd", "random", "asyncio.tasks", "asyncio.base_events", "contextlib"])
def test_blocks_are_those_of_the_syntax(what):
    if what == "random":
        text = "\n".join(Program(seed).text for seed in range(20))
    else:
        text = ODD if what == "odd" else inspect.getsource(importlib.import_module(what))
    assert compare(compile(text, what, "exec"), by_syntax(ast.parse(text), {})) > 20
