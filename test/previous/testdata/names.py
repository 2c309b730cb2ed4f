"""Prints the public names of the Python package, and the members of its classes."""

import dis
import importlib
import inspect
import pkgutil
import sys
from collections.abc import Iterator
from types import ModuleType

import statefun_kafka


def public_modules() -> Iterator[ModuleType]:
    yield statefun_kafka
    for found in pkgutil.walk_packages(statefun_kafka.__path__, "statefun_kafka."):
        if "._" not in found.name:
            yield importlib.import_module(found.name)


def members(cls: type) -> set[str]:
    """Has also the fields that are only annotated, or that __init__ sets."""
    names = set(dir(cls))
    for base in cls.__mro__:
        names.update(inspect.get_annotations(base))
        if inspect.isfunction(base.__init__):
            names.update(i.argval for i in dis.get_instructions(base.__init__) if i.opname == "STORE_ATTR")
    return {name for name in names if not name.startswith("_")}


def names() -> Iterator[str]:
    for module in public_modules():
        yield module.__name__
        for name in getattr(module, "__all__", ()):
            yield f"{module.__name__}.{name}"
            value = getattr(module, name)
            if inspect.isclass(value):
                yield from (f"{module.__name__}.{name}.{member}" for member in members(value))


sys.stdout.write("\n".join(names()))
