"""Replays the journals of a state export against the code of an application, without any effect."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

import msgspec

from .._app.app import App
from .._app.log import log
from .._codec.invalid import short
from ._definition import Definition
from ._messages import Misfit
from ._states import read_journal
from ._versions import ADVICE, resume

# Further groups of one workflow and version are counted together.
_MOST_GROUPS = 1000

# The id in the name of a call, and the number of a repeat, would make a group of each run.
_PARTICULAR = re.compile(r'(?:(?<=call )|(?<=send ))([^/ ]+/[^/ ]+)/[^"]*?(?= \w+(?: #\d+)?(?:"|$))| #\d+')


class _Line(msgspec.Struct):
    export: msgspec.Raw = msgspec.Raw()
    function: str = ""
    id: str = ""
    type: str = ""
    data: bytes = msgspec.field(default=b"", name="bytes")


@dataclass
class Group:
    """Runs that stand at the same place."""

    function: str
    version: str | None  # None: no version fits
    detail: str  # what they wait for, or why they do not fit
    example: str
    runs: int = 0


def check(app: App, lines: Iterable[bytes]) -> list[Group]:
    """The groups of the runs in an export. A ValueError says that the lines are no export: no runs would be taken for runs that fit."""
    workflows = {each.name: each for each in app.functions() if isinstance(each, Definition)}
    namespaces = {app.namespace, *(name.rpartition("/")[0] for name in app.names())}
    groups: dict[tuple[str, str | None, str], Group] = {}
    foreign: set[str] = set()
    decode, begun = msgspec.json.Decoder(_Line).decode, False
    for number, text in enumerate(lines, 1):
        try:
            line = decode(text.removeprefix(b"\xef\xbb\xbf").strip() or b"{}")
        except ValueError as error:
            if text.startswith(b"PAR1"):
                raise ValueError("the export is Parquet, and check reads JSON: export to a file that ends in .jsonl") from None
            raise ValueError(f"line {number} is no line of 'state export' in JSON: {error}") from None
        begun = begun or bool(line.export)
        if line.type != "statefun.workflow/Journal":
            continue
        if line.function.rpartition("/")[0] not in namespaces:  # of another program, or of this one before it was renamed
            foreign.add(line.function)
            continue
        version, detail = _place(workflows.get(line.function), line)
        key = line.function, version, detail
        if key not in groups and len(groups) >= _MOST_GROUPS:
            key = line.function, version, "(others)"
        groups.setdefault(key, Group(*key, line.id)).runs += 1
    if not begun:
        raise ValueError("the export lacks its first line, so it is empty or no export: make one with 'statefun-kafka state export'")
    if foreign:
        unchecked = f"the runs of {short(', '.join(sorted(foreign)))} were not checked, because the application lacks their namespace"
        if not groups:
            raise ValueError(f"{unchecked}: check the file that has them, or leave them out with 'state export --function'")
        log.warning("%s", unchecked)
    return sorted(groups.values(), key=lambda each: (each.function, each.version or "", -each.runs))


def _place(workflow: Definition | None, line: _Line) -> tuple[str | None, str]:
    if workflow is None:
        return None, "the application has no such workflow"
    try:
        with workflow.watched():
            run = resume(workflow, line.id, read_journal(line.data))
    except (Misfit, msgspec.DecodeError) as error:
        return None, _PARTICULAR.sub(r"\1", str(error).removesuffix(ADVICE).removeprefix("the run fits no version of the code: "))
    waits = dict.fromkeys(_PARTICULAR.sub(r"\1", name) for name in run.awaited())
    run.tasks.close()
    return run.version.name, ", ".join(list(waits)[:3])


def table(groups: list[Group]) -> str:
    """The groups for a person."""
    rows = [("FUNCTION", "VERSION", "RUNS", "EXAMPLE", "WAITS FOR, OR CAUSE")]
    rows += [(each.function, each.version or "NONE", str(each.runs), short(each.example, 40), short(each.detail, 1000)) for each in groups]
    widths = [max(len(row[column]) for row in rows) for column in range(4)]
    return "".join("  ".join([*map(str.ljust, row, widths), row[4]]) + "\n" for row in rows)
