"""Makes a Run of a journal, in the version of the code that fits it."""

from collections.abc import Sequence

from ..._app.context import Effects
from .._definition import Definition, Version, cause_of, no_version, version_for
from .._format.journal import Journal
from .._format.values import ValueMisfit, for_journal
from .api import Workflow
from .determinism import WouldRepeat
from .run import Run


def new_run(definition: Definition, id: str, journal: Journal, effects: Effects) -> Run:
    """A run in the newest version that takes its start, which has taken its first steps."""
    try:
        return _begin(definition, id, journal, effects, definition.versions[0])
    except ValueMisfit:  # none of the code has run
        version = version_for(definition.versions, journal.start)
    return _begin(definition, id, journal, effects, version)


def _begin(definition: Definition, id: str, journal: Journal, effects: Effects, version: Version) -> Run:
    journal.start = for_journal(journal.start, version.start, journal.rules())
    run = Run(definition, id, journal, version)
    run.recorder.attach(effects)
    try:
        _start(run)
    except BaseException:
        run.scheduler.close()
        raise
    return run


def resume(definition: Definition, id: str, journal: Journal, *, resends: bool = False, unfit: Sequence[WouldRepeat] = ()) -> Run:
    """The run in the first version that fits its journal. A replay has no effect, so it is safe to try.

    A version with an ambiguity comes last, and those in unfit are left out: see determinism.py.
    """
    causes = [str(each) for each in unfit]
    versions = [version for version in definition.versions if all(each.version is not version for each in unfit)]
    count = len(versions)  # an ambiguous version is appended, to be tried again
    # Reading adds new fields to stored messages. That matters if another version is tried next, or if the messages are in pages.
    stored = [journal.start, *[each.result for each in journal.steps if each.result]] if journal.pages or definition.versions[1:] else []
    before = [(each.value, each.data, each.added) for each in stored]
    for tried, version in enumerate(versions):
        run = Run(definition, id, journal, version, resends)
        try:
            _start(run)
        except Exception as error:
            causes.append(cause_of(error, version))
        else:
            if not run.determinism.ambiguity or count == 1 or tried >= count:
                break
            versions.append(version)
        run.scheduler.close()
        for each, content in zip(stored, before, strict=True):
            each.value, each.data, each.added = content
    else:
        raise no_version(causes)
    run.determinism.warn_of_ambiguity()
    if journal.pages and [each.added for each in stored] != [added for _, _, added in before]:
        journal.pages, journal.sum, journal.lines = [], 0, 0  # so the pages are written anew, with the new fields
    return run


def _start(run: Run) -> None:
    run.start(run.version.code(Workflow(run), run.version.start.unpack(run.recorder.journal.start)))
