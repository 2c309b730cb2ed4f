"""All that a program could name in the package of a release is still there, and takes the same arguments."""

import importlib
import inspect
import pkgutil
from collections.abc import Iterator
from types import ModuleType
from typing import Any

import pytest
import released

POSITIONAL = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
VARIABLE = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)

# Programs get these classes from the package and cannot make one: the constructor needs private objects.
PRIVATE_CONSTRUCTORS = {(".workflow", "Step"), (".client", "WorkflowHandle"), (".client", "AsyncWorkflowHandle")}


def public(module: ModuleType) -> list[str]:
    """The names in __all__, or else the classes and functions that the module defines."""
    own = [name for name, value in vars(module).items() if getattr(value, "__module__", None) == module.__name__]
    return getattr(module, "__all__", [name for name in own if not name.startswith("_")])


def names() -> Iterator[tuple[str, str]]:
    """Each public name of the release with its module, and each member of a class as Class.member."""
    modules = [each.name.removeprefix("released") for each in pkgutil.walk_packages(released.__path__, "released.")]
    for suffix in ("", *(each for each in modules if "._" not in each and each != ".command")):  # the entry point of the program
        module = importlib.import_module("released" + suffix)
        assert public(module)
        for name in public(module):
            yield suffix, name
            own = [cls for cls in getattr(getattr(module, name), "__mro__", ()) if cls.__module__.startswith("released")]
            members = {member for cls in own for member in vars(cls) if not member.startswith("_")}
            yield from ((suffix, f"{name}.{member}") for member in sorted(members))


def find(module: str, name: str) -> Any:
    found: Any = importlib.import_module(module)
    for part in name.split("."):
        found = getattr(found, part)
    return found


@pytest.mark.parametrize(("module", "name"), list(names()))
def test_a_name_stays(module: str, name: str) -> None:
    then, now = find("released" + module, name), find("statefun_kafka" + module, name)
    assert inspect.isclass(now) == inspect.isclass(then)
    assert inspect.isroutine(now) == inspect.isroutine(then)
    assert inspect.iscoroutinefunction(now) == inspect.iscoroutinefunction(then)
    if inspect.isclass(then) and issubclass(then, BaseException):
        # The same except blocks catch it. An exception without an __init__ of its own has no signature.
        assert {base.__name__ for base in then.__mro__} <= {base.__name__ for base in now.__mro__}
        assert issubclass(now, Exception) == issubclass(then, Exception)
        then, now = then.__init__, now.__init__
    is_function = inspect.isroutine(then) and callable(then)  # A cached_property counts as a routine too.
    if (inspect.isclass(then) or is_function) and (module, name) not in PRIVATE_CONSTRUCTORS:
        check_parameters(inspect.signature(then), inspect.signature(now))


def check_parameters(then: inspect.Signature, now: inspect.Signature) -> None:
    """Each call that was right is still right: parameters keep their names, places and defaults, and new ones are optional."""
    for place, old in enumerate(then.parameters.values()):
        assert old.name in now.parameters
        new = now.parameters[old.name]
        assert new.kind in (old.kind, inspect.Parameter.POSITIONAL_OR_KEYWORD)
        if old.kind in POSITIONAL:
            assert list(now.parameters).index(old.name) == place
        if type(old.default) is object:  # A sentinel for "not given", whose repr is its address.
            assert type(new.default) is object
        elif old.default is not old.empty:
            assert repr(new.default) == repr(old.default)
    added = [new for new in now.parameters.values() if new.name not in then.parameters]
    assert [new.name for new in added if new.default is new.empty and new.kind not in VARIABLE] == []
