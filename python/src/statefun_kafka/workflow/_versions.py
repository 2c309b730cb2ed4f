"""The versions of a workflow's code, and which of them a run takes."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePath
from typing import TYPE_CHECKING, Any

from .._app.app import hints_in
from .._app.context import Effects
from .._app.types import members
from .._serve.place import place_of
from ._api import Workflow
from ._journal import Journal, Packed
from ._messages import Misfit
from ._order import Repeats, warn
from ._run import Run
from ._values import FORCE, Kinds, ValueMisfit, for_journal, kinds_of

if TYPE_CHECKING:
    from ._definition import Definition

Code = Callable[..., Coroutine[Any, Any, Any]]

_NO_VERSION = "the run fits no version of the code: "
ADVICE = (
    "Keep the code and the classes that began this run, as earlier=[…]. If only values differ, as after a change of a setting or of "
    f"Python, accept them with earlier=[same_steps(…)]. Or {FORCE}"
)


def _no_version(causes: list[str]) -> Misfit:
    return Misfit(f"{_NO_VERSION}{'; '.join(dict.fromkeys(causes))}. {ADVICE}")


def without_advice(error: Exception) -> str:
    """Why something does not fit, for a table."""
    return error.cause if isinstance(error, ValueMisfit) else str(error).removeprefix(_NO_VERSION).removesuffix(f". {ADVICE}")


@dataclass(frozen=True)
class _SameSteps:
    code: Code | None

    def __call__(self, wf: Workflow, start: Any) -> Awaitable[object]:
        raise TypeError("same_steps(…) belongs into earlier=[…]: call the code itself")


def same_steps(code: Code | None = None) -> Callable[[Workflow, Any], Awaitable[object]]:
    """For ``earlier``: the code fits a run that has taken the same steps, even if they have sent other values.

    Without an argument, the code is that of the workflow itself. A run takes it only if no other version fits. The run goes on with the
    values that the code computes now, so a refund can differ from its charge.
    """
    return _SameSteps(code)


class Version:
    """One version of the code."""

    def __init__(self, code: Code, namespace: str, scope: Mapping[str, Any], *, compares_values: bool = True) -> None:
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
        self.compares_values = compares_values  # whether a step fits only if it sends what the run has sent
        self.name: str = code.__name__ if compares_values else f"same_steps({code.__name__})"
        self.place = f"{PurePath(inner.__code__.co_filename).name}:{inner.__code__.co_firstlineno}"
        self.classes = members(hints[parameters[1]])
        self.start: Kinds = kinds_of(hints[parameters[1]], namespace)


def versions_of(code: Code, earlier: Sequence[Any], namespace: str, scope: Mapping[str, Any]) -> list[Version]:
    """The versions in the order in which a run tries them."""
    exact = [Version(each, namespace, scope) for each in (code, *earlier) if not isinstance(each, _SameSteps)]
    return exact + [Version(each.code or code, namespace, scope, compares_values=False) for each in earlier if isinstance(each, _SameSteps)]


def start_classes(versions: list[Version], signals: Iterable[Any], namespace: str) -> list[Any]:
    """The classes that start a run, also those that only an earlier version takes. The first is that of a topic's records."""
    classes = list(versions[0].classes)
    taken = {name for each in (*classes, *signals) for name in kinds_of(each, namespace).names}
    for each in (each for version in versions[1:] for each in version.classes):
        if new := set(kinds_of(each, namespace).names) - taken:
            classes.append(each)
            taken |= new
    return classes


def version_for(definition: Definition, start: Packed) -> Version:
    """The first version that takes a start."""
    causes = []
    for version in definition.versions:
        try:
            version.start.unpack(start)
        except Exception as error:  # also of the program's validators
            causes.append(_cause(error, version))
        else:
            return version
    raise _no_version(causes)


def new_run(definition: Definition, id: str, journal: Journal, effects: Effects) -> Run:
    """A run in the newest version that takes its start, which has taken its first steps."""
    try:
        return _begin(definition, id, journal, effects, definition.versions[0])
    except ValueMisfit:  # none of the code has run
        version = version_for(definition, journal.start)
    return _begin(definition, id, journal, effects, version)


def _begin(definition: Definition, id: str, journal: Journal, effects: Effects, version: Version) -> Run:
    journal.start = for_journal(journal.start, version.start, journal.rules or journal.format)
    run = Run(definition, id, journal, version)
    run.effects = effects
    try:
        run.replay(Workflow(run))
    except BaseException:
        run.tasks.close()
        raise
    return run


def resume(definition: Definition, id: str, journal: Journal, kind: type[Run] = Run, *, unfit: Sequence[Repeats] = ()) -> Run:
    """The run in the first version that fits its journal. A replay has no effect, so it is safe to try.

    A version with a doubt comes last, and those in unfit are left out: see _order.
    """
    causes = [str(each) for each in unfit]
    versions = [version for version in definition.versions if all(each.version is not version for each in unfit)]
    count = len(versions)
    stored = [journal.start, *(each.result for each in journal.steps if each.result)] if journal.pages or definition.versions[1:] else []
    before = [(each, each.value, each.data, each.added) for each in stored]
    for tried, version in enumerate(versions):
        run = kind(definition, id, journal, version)
        try:
            run.replay(Workflow(run))
        except Exception as error:
            causes.append(_cause(error, version))
        else:
            if not run.doubt or count == 1 or tried >= count:
                break
            versions.append(version)
        run.tasks.close()
        for each, value, data, added in before:  # the new fields of this version are not those of the next one
            each.value, each.data, each.added = value, data, added
    else:
        raise _no_version(causes)
    if run.doubt:
        warn(definition.name, id, run.doubt)
    if journal.pages and any(each.added != added for each, _, _, added in before):
        journal.pages, journal.sum, journal.lines = [], 0, 0  # so the pages are written anew, with the new fields
    return run


def _cause(error: Exception, version: Version) -> str:
    if isinstance(error, ValueMisfit):
        return f"{version.place}: {error.cause}"
    return str(error) if isinstance(error, Misfit) else f"{place_of(error) or version.place}: {error!r}"
