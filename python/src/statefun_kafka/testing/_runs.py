"""Replays the runs of a test, to find what would go wrong only with several processes."""

from collections.abc import Callable
from contextlib import suppress

import msgspec

from .._wire.protobuf import Stored
from ..workflow._check import lacks_number, warn_of_number
from ..workflow._cpython.set_order import SetOrder
from ..workflow._definition import Definition, Version
from ..workflow._format.journal import Journal
from ..workflow._format.paging import read_head, whole
from ..workflow._messages import Misfit, Status
from ..workflow._replay.resume import best_version, start_code
from ..workflow._replay.run import Run

States = Callable[[bytes], Stored | None]

_SHORT_RUN = 32  # steps. A longer run is replayed whenever it has grown by a quarter.


def _value(states: States, name: bytes) -> bytes:
    return stored[1] if (stored := states(name)) else b""


def _journal(states: States) -> Journal:
    head = read_head(_value(states, b"journal"))
    return whole(head, [_value(states, b"journal_%d" % (number + 1)) for number in range(len(head.pages))])


def _status(states: States) -> Status:
    return msgspec.json.decode(_value(states, b"status") or b"{}", type=Status)


def check_number(workflow: Definition, id: str, states: States) -> None:
    """Warns if a deployment keeps old code for a run, and has not raised version=."""
    with suppress(Misfit, msgspec.DecodeError):  # the next call of the run says so
        if len(workflow.versions) > 1 and not workflow.is_numbered and (journal := _journal(states)).version == workflow.version:
            version = best_version(workflow, id, journal, (), ())
            if lacks_number(workflow, journal, version):
                warn_of_number(workflow, id, version.name, _status(states).version)


class SetOrders:
    """Fails a test in which the order of a set decides the steps of a run."""

    def __init__(self) -> None:
        self._orders: dict[Version, SetOrder] = {}
        self._checked: dict[tuple[str, str], int] = {}  # by address, the steps at the last replay

    def check(self, workflow: Definition, id: str, states: States) -> None:
        for version in workflow.versions:
            if version not in self._orders:
                self._orders[version] = SetOrder([version.code, *version.classes])
        if not any(self._orders[each].functions for each in workflow.versions):
            return
        status, checked = _status(states), self._checked.get((workflow.name, id), 0)
        if _SHORT_RUN <= checked <= status.steps < checked * 1.25:
            return
        self._checked[workflow.name, id] = status.steps
        for version in (each for each in workflow.versions if each.name == status.version):
            with self._orders[version].recompiled(reverse=True) as places:
                if _fits(workflow, id, states, version) or not places:
                    continue
            with self._orders[version].recompiled(reverse=False):
                if _fits(workflow, id, states, version):  # so the order alone is the cause
                    raise TypeError(f"{', '.join(places)}: in a workflow, a set has another order in a replay: write sorted(…)")


def _fits(workflow: Definition, id: str, states: States, version: Version) -> bool:
    run = Run(workflow, id, _journal(states), version)
    run.determinism.compare_all_arguments()
    try:
        start_code(run)
    except Exception:
        return False
    finally:
        run.scheduler.close()
    return not (run.determinism.comparison and run.determinism.comparison.has_reordered())
