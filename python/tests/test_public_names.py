"""Editors offer each public name to users, so a change of them is a decision: it has to be made in public_names.txt too."""

import importlib
import inspect
import pkgutil
from pathlib import Path

import statefun_kafka as sf


def public(names):
    return {name for name in names if not name.startswith("_")}


def names_of(module):
    """The names in __all__, or else the classes and functions that the module defines, and the members that those classes declare."""
    own = public(name for name, value in vars(module).items() if getattr(value, "__module__", None) == module.__name__)
    for name in getattr(module, "__all__", own):
        yield name
        for cls in getattr(getattr(module, name), "__mro__", ()):
            if cls.__module__.startswith(sf.__name__):
                yield from (f"{name}.{member}" for member in public([*vars(cls), *inspect.get_annotations(cls)]))


def public_names():
    found = [each.name for each in pkgutil.walk_packages(sf.__path__, f"{sf.__name__}.") if "._" not in each.name]
    return {f"{module}.{name}" for module in [sf.__name__, *found] for name in names_of(importlib.import_module(module))}


def test_the_public_names_are_those_of_the_list():
    listed, found = set(Path(__file__).with_name("public_names.txt").read_text().split()), public_names()
    assert not listed - found, "keep these names if the manual of the last release shows them, or else remove them from public_names.txt"
    assert not found - listed, "begin these names with an underscore, or add them to public_names.txt"
