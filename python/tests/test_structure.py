"""The order of the package's parts, and the names that programs rely on."""

import ast
import pickle
import re
from functools import cache
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from pathlib import Path

import pytest

import statefun_kafka as sf
from statefun_kafka.workflow import Retry

PACKAGE = Path(sf.__file__).parent

ORDER = ["_wire", "_codec", "_app", "_serve", "workflow", "client", "asgi", "official", "testing"]
ORDER += ["pytest_plugin", "command", "__init__", "__main__"]

LAYERS = ["_messages", "_format", "_cpython", "_definition", "_replay", "_address", "_check", "__init__"]
WORKFLOW = {".".join(file.relative_to(PACKAGE).with_suffix("").parts[1:]): file for file in (PACKAGE / "workflow").rglob("*.py")}


def imported_names(file):
    """The full names that a file imports, also within functions and for type checkers."""
    package = ".".join(file.relative_to(PACKAGE.parent).parts[:-1])
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import | ast.ImportFrom):
            origin = resolve_name("." * node.level + (node.module or ""), package) + "." if isinstance(node, ast.ImportFrom) else ""
            yield from (origin + each.name for each in node.names)


def imported_parts(file):
    paths = [f"{name}.".split(".") for name in imported_names(file)]
    return [path[1] if path[1] in ORDER else "__init__" for path in paths if path[0] == PACKAGE.name]


def test_a_part_imports_only_those_before_it():
    against = set()
    for file in PACKAGE.rglob("*.py"):
        name = file.relative_to(PACKAGE)
        part = name.parts[0].removesuffix(".py")
        assert part in ORDER, f"move {name} into one of the folders"
        against |= {(name.as_posix(), each) for each in imported_parts(file) if ORDER.index(each) > ORDER.index(part)}
    assert against == {("_app/app.py", "workflow"), ("_app/workflows.py", "workflow")}  # for App.workflow


@pytest.mark.parametrize("name", ["Address", "Answer", "Request", "Tick", "WebRequest", "Value"])
def test_a_pickle_names_a_class_as_released_versions_do(name):
    released = f"cstatefun_kafka.{'_types' if name == 'Value' else '_messages'}\n{name}\np0\n.".encode()
    assert pickle.loads(released) is getattr(sf, name)
    assert pickle.dumps(getattr(sf, name), 0) == released


def test_a_pickle_names_retry_as_released_versions_do():
    released = b"cstatefun_kafka.workflow._journal\nRetry\np0\n."
    assert pickle.loads(released) is Retry
    assert pickle.dumps(Retry, 0) == released


@cache
def nodes_of(module: str) -> list[ast.AST]:
    return list(ast.walk(ast.parse(WORKFLOW[module].read_bytes())))


def expressions(kind: type[ast.AST], pattern: str, outside: str) -> set[tuple[str, str]]:
    """The expressions of the workflow package that match a pattern, each with its module."""
    modules = [each for each in WORKFLOW if not each.startswith(outside)]
    found = ((module, ast.unparse(node)) for module in modules for node in nodes_of(module) if isinstance(node, kind))
    return {(module, text) for module, text in found if re.search(pattern, text)}


def test_the_layers_of_workflows_import_only_downwards_and_without_cycles():
    prefix, graph = f"{PACKAGE.name}.workflow.", {}
    for module, file in WORKFLOW.items():
        names = [name.removeprefix(prefix) for name in imported_names(file) if name.startswith(prefix)]
        graph[module] = {name if name in WORKFLOW else name.rpartition(".")[0] or "__init__" for name in names}
        allowed = LAYERS[: LAYERS.index(module.partition(".")[0]) + 1]
        assert not [each for each in graph[module] if each.partition(".")[0] not in allowed], f"{module} imports a higher layer"
    TopologicalSorter(graph).prepare()  # raises CycleError


def test_only_the_format_knows_its_numbers_and_parses_its_texts():
    numbers = r"(?i)(rules|format)(\(\))? (\S+|not in) \(?\d|^\d \S+ .*(rules|format)\b"
    assert not expressions(ast.Compare, numbers, outside="_format"), "add a field to Rules"
    parsers = r"(\.(name|key|path|step|call|timer|lost)|\b(tag|key|path))\.(r?split|r?partition|(starts|ends)with|remove\w+fix)$"
    assert not expressions(ast.Attribute, parsers, outside="_format"), "use the types of _format/names.py"


def test_only_one_part_reads_frames_and_bytecode():
    assert not expressions(ast.Attribute, r"\.((f|co|cr|gi|ag|tb)_\w+|_getframe|currentframe|__code__)$|^(dis|gc)\.", outside="_cpython")


def test_a_run_has_few_attributes():
    (run,) = (node for node in nodes_of("_replay.run") if isinstance(node, ast.ClassDef) and node.name == "Run")
    written = [node for node in ast.walk(run) if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)]
    assert len({node.attr for node in written if ast.unparse(node.value) == "self"}) <= 22, "give new state to an owner"


def test_only_a_run_and_its_owners_change_their_own_state():
    state = r"\b_?(run|scheduler|cancellation|recorder|determinism|timers|attempts|reuse|failures|numbering)\.\w+(\[.*\])?$"
    mutators = {"add", "append", "clear", "discard", "extend", "insert", "pop", "popleft", "remove", "setdefault", "update"}
    for module in WORKFLOW:
        nodes = [node for node in nodes_of(module) if isinstance(node, ast.Attribute | ast.Subscript)]
        changed = [node for node in nodes if not isinstance(node.ctx, ast.Load)]
        changed += [node.value for node in nodes if isinstance(node, ast.Attribute) and node.attr in mutators]
        assert not [text for text in map(ast.unparse, changed) if re.search(state, text)], f"{module} must call a method of the owner"


def test_no_module_of_workflows_uses_the_private_fields_of_another():
    of_python = {"_getframe", "_replace"}
    hidden_from_users = {"_find_id", "_functions", "_info", "_moment", "_reserved", "_service_name", "_share", "_stated_time"}  # in _app
    for module in WORKFLOW:
        private = [node for node in nodes_of(module) if isinstance(node, ast.Attribute) and re.match("_[a-z]", node.attr)]
        foreign = {
            ast.unparse(node) for node in private if node.attr not in of_python | hidden_from_users and ast.unparse(node.value) != "self"
        }
        assert foreign == ({"step._record"} if module == "_replay.run" else set()), module  # which defines Step
