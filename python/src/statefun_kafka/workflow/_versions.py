"""The versions of a workflow's code, and which of them a run takes."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine, Mapping
from pathlib import PurePath
from typing import TYPE_CHECKING, Any

from .._app.app import hints_in
from .._app.context import Effects
from .._app.types import members
from .._serve.place import place_of
from ._api import Workflow
from ._journal import Journal
from ._messages import Misfit
from ._run import Run
from ._values import Kinds, kinds_of

if TYPE_CHECKING:
    from ._definition import Definition

Code = Callable[..., Coroutine[Any, Any, Any]]

ADVICE = ". Keep the code that began this run, as earlier=[…]"


class Version:
    """One version of the code."""

    compares_values = True
    """Whether a step fits only if it sends what the run has sent."""

    def __init__(self, code: Code, namespace: str, scope: Mapping[str, Any]) -> None:
        inner = inspect.unwrap(code)
        parameters = list(inspect.signature(code).parameters)
        if not inspect.iscoroutinefunction(inner) or len(parameters) != 2:
            raise TypeError("it must be written as: async def NAME(wf: Workflow, start: …)")
        hints = hints_in(code, scope)
        if parameters[1] not in hints:
            raise TypeError(f"{parameters[1]} needs an annotation with the class that starts a run")
        if hints.get("return", Any) is not Any:
            kinds_of(hints["return"], namespace)  # refuses a result that cannot be a message now, and not at the end of a run
        self.code = code
        self.name: str = code.__name__
        self.place = f"{PurePath(inner.__code__.co_filename).name}:{inner.__code__.co_firstlineno}"
        self.classes = members(hints[parameters[1]])
        self.start: Kinds = kinds_of(hints[parameters[1]], namespace)


def start_classes(versions: list[Version]) -> list[Any]:
    """The classes that start a run. The first is that of a topic's records."""
    return versions[0].classes


def new_run(definition: Definition, id: str, journal: Journal, effects: Effects) -> Run:
    """A run in the newest version, which has taken its first steps."""
    run = Run(definition, id, journal, definition.versions[0])
    run.effects = effects
    try:
        run.replay(Workflow(run))
    except BaseException:
        run.tasks.close()
        raise
    return run


def resume(definition: Definition, id: str, journal: Journal, kind: type[Run] = Run) -> Run:
    """The run in the first version that fits its journal. A replay has no effect, so it is safe to try."""
    causes = []
    for version in definition.versions:
        run = kind(definition, id, journal, version)
        try:
            run.replay(Workflow(run))
        except Exception as error:
            run.tasks.close()
            causes.append(str(error) if isinstance(error, Misfit) else f"{place_of(error) or version.place}: {error!r}")
        else:
            return run
    raise Misfit(f"the run fits no version of the code: {'; '.join(causes)}{ADVICE}")
