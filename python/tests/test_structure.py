"""The order of the package's parts, and the names that programs rely on."""

import ast
import pickle
from importlib.util import resolve_name
from pathlib import Path

import pytest

import statefun_kafka as sf

PACKAGE = Path(sf.__file__).parent

ORDER = ["_wire", "_codec", "_app", "_serve", "workflow", "asgi", "official", "testing", "command", "__init__", "__main__"]


def imported_parts(file):
    """The parts that a file imports, also within functions and for type checkers."""
    package = ".".join(file.relative_to(PACKAGE.parent).parts[:-1])
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import | ast.ImportFrom):
            origin = resolve_name("." * node.level + (node.module or ""), package) + "." if isinstance(node, ast.ImportFrom) else ""
            paths = [f"{origin}{each.name}.".split(".") for each in node.names]
            yield from (path[1] if path[1] in ORDER else "__init__" for path in paths if path[0] == PACKAGE.name)


def test_a_part_imports_only_those_before_it():
    against = set()
    for file in PACKAGE.rglob("*.py"):
        name = file.relative_to(PACKAGE)
        part = name.parts[0].removesuffix(".py")
        assert part in ORDER, f"move {name} into one of the folders"
        against |= {(name.as_posix(), each) for each in imported_parts(file) if ORDER.index(each) > ORDER.index(part)}
    assert against == {("_app/app.py", "workflow")}  # for App.workflow


@pytest.mark.parametrize("name", ["Address", "Answer", "Request", "Tick", "WebRequest", "Value"])
def test_a_pickle_names_a_class_as_released_versions_do(name):
    released = f"cstatefun_kafka.{'_types' if name == 'Value' else '_messages'}\n{name}\np0\n.".encode()
    assert pickle.loads(released) is getattr(sf, name)
    assert pickle.dumps(getattr(sf, name), 0) == released
