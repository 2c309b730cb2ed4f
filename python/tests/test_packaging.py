"""What other programs expect of the package: installers of its wheels, and web frameworks of its ASGI application."""

import ast
import inspect
from pathlib import Path

import statefun_kafka as sf


def test_the_tags_of_a_wheel_are_sorted():
    """PEP 425 asks for it. The hook is read and not imported, because it needs hatchling."""
    hook = ast.parse((Path(__file__).parent.parent / "hatch_build.py").read_text())
    (tags,) = (ast.literal_eval(s.value) for s in hook.body if isinstance(s, ast.Assign) and ast.unparse(s.targets[0]) == "TAGS")
    for tag in tags.values():
        assert tag.split(".") == sorted(tag.split("."))


def test_the_application_can_be_a_route():
    """Starlette calls a function or a method with a request, and any other object by ASGI. Servers look at its __call__."""
    application = sf.asgi(sf.App("test"), open=True)
    assert not inspect.isroutine(application)
    assert inspect.iscoroutinefunction(type(application).__call__)
