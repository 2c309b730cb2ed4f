"""Finds the functions of a program by the name of its file."""

from __future__ import annotations

import importlib
import importlib.util
import re
import sys
from pathlib import Path
from types import ModuleType

from .._app.app import App
from .._app.log import log
from .._app.uses_of_time import missing_order
from .calls import Handler


class NotFound(Exception):
    """The file, or functions in it, do not exist or cannot be used. The text is for the user."""


def load(target: str) -> Handler:
    """The functions of ``cart.py``, ``cart.py:app`` or ``shop.cart:app``."""
    path, name = target, ""
    if match := re.fullmatch(r"(.+):(\w+)", target):  # and not the colon of a drive
        path, name = match.groups()
    module = _import_file(Path(path)) if path.endswith(".py") else _import_module(path)
    if name and not hasattr(module, name):
        raise NotFound(f"{module.__name__} has no variable {name}")
    values = {name: getattr(module, name)} if name else vars(module)
    found = {key: value for key, value in values.items() if _is_handler(value)}
    handlers = {id(handler): handler for handler in found.values()}
    if not handlers and any(type(value).__name__ == "StatefulFunctions" for value in values.values()):
        raise NotFound(f"{module.__name__} uses the official SDK: import StatefulFunctions and the rest from statefun_kafka.official")
    if not handlers and name:
        raise NotFound(f"{name} of {module.__name__} is no statefun_kafka.App, but of the type {type(values[name]).__name__}")
    if not handlers:
        raise NotFound(f"{module.__name__} has no functions: it needs app = statefun_kafka.App(…), outside any def or if __name__ == …")
    if len(handlers) > 1:
        raise NotFound(f"{module.__name__} has several applications, choose one: {', '.join(f'{target}:{key}' for key in found)}")
    handler = next(iter(handlers.values()))
    if not handler.names():  # this also finds a wrong declaration now
        log.warning("the application of %s has no functions: if they are in other files, import those", module.__name__)
    if isinstance(handler, App) and (missing := missing_order(handler)):
        raise NotFound(missing)
    return handler  # type: ignore[no-any-return]


def _is_handler(value: object) -> bool:
    return callable(getattr(type(value), "call", None)) and callable(getattr(type(value), "names", None))


def _import_module(name: str) -> ModuleType:
    """Imports a module by a name such as shop.cart."""
    sys.path.insert(0, str(Path.cwd()))
    if not re.fullmatch(r"[\w-]+(\.[\w-]+)*", name):
        if Path(name).is_dir():
            raise NotFound(f"{name} is a folder: name the file with the functions")
        raise NotFound(f"{name} is no file that ends with .py" + (f": write {name}.py" if Path(f"{name}.py").is_file() else ""))
    file = Path(*name.split(".")).absolute().with_suffix(".py")
    try:
        module = importlib.import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        _refuse_clash(name, file)
        raise NotFound(f"there is no module {name}") from None
    if not any(map(_is_handler, vars(module).values())):
        _refuse_clash(name, file)
        if Path(name).is_dir():
            raise NotFound(f"{name} is a folder: name the file with the functions")
    return module


def _import_file(given: Path) -> ModuleType:
    """Imports a file, from the folder above its packages."""
    if not given.is_file():
        raise NotFound(f"there is no file {given}")
    file = given.resolve()
    names, folder = [file.stem], file.parent
    if "." in file.stem:
        raise NotFound(f"{file.name} cannot be imported, because its name has a second dot: rename it")
    while (folder / "__init__.py").is_file() and folder != folder.parent:
        if "." in folder.name:
            raise NotFound(f"the folder {folder.name} cannot be imported, because its name has a dot: rename it, or remove its __init__.py")
        names.insert(0, folder.name)
        folder = folder.parent
    sys.path.insert(0, str(folder))
    _refuse_clash(".".join(names), file)
    try:
        return importlib.import_module(".".join(names))
    except ImportError as error:
        if cause := _why_not_imported(error, file, in_package=len(names) > 1):
            raise NotFound(cause) from None
        raise


def _refuse_clash(name: str, file: Path) -> None:
    """Refuses a file in whose place Python would import something else."""
    if not file.is_file():
        return
    first, *others = name.split(".")
    own = file.parents[len(others) - 1] if others else file
    if (file.with_suffix("") / "__init__.py").is_file():
        raise NotFound(f"Python would import the folder {file.stem} in place of {file.name}: rename one of them")
    spec = None if first == "__main__" else importlib.util.find_spec(first)
    places = [spec.origin or "", *(spec.submodule_search_locations or ())] if spec else []
    if not any(Path(place).resolve() == own.resolve() for place in places):
        raise NotFound(f"{own.name} has the name of the module {first}, which Python would import in its place: rename it")


def _why_not_imported(error: ImportError, file: Path, *, in_package: bool) -> str | None:
    """Explains an import that fails only because the folder of the file is a package, or is none."""
    folder = file.parent
    missing = error.name if isinstance(error, ModuleNotFoundError) else None
    if in_package and missing and ((folder / f"{missing}.py").is_file() or (folder / missing).is_dir()):
        return (
            f"'import {missing}' fails because the folder {folder.name} has an __init__.py, which makes it a package: "
            f"write 'from . import {missing}', or remove the __init__.py"
        )
    if not in_package and (missing == folder.name or "no known parent package" in str(error)):
        return f"{file.name} imports from its folder {folder.name} as from a package ({error}): add an empty __init__.py to the folder"
    return None
