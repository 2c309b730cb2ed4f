"""The histories of an address. With queue=True, that of the last failed run carries those of earlier ones in its head."""

from contextlib import suppress

from msgspec.structs import replace

from ..._app.messages import MILLISECOND
from ..._codec.write import to_json
from .._format.journal import Journal
from .._format.paging import Damaged
from . import untaken
from .call import Call

_MOST_EARLIER, _EARLIER_BYTES = 20, 256 << 10


def add(call: Call, history: Journal) -> None:
    if call.definition.queue and (head := call.states.head_of_history()) and head.end and head.end.state != "done":
        earlier = head.earlier
        with suppress(Damaged):  # it cannot be retried, and must not fail the call
            earlier = [*earlier, replace((call.states.history() or head).without_pages(), earlier=[])]
        history.earlier = _within_limits(call, earlier)
        history.raise_format(max(each.format for each in (history, *history.earlier)))  # readers check only the outer format
    call.states.set_history(history)


def _within_limits(call: Call, earlier: list[Journal]) -> list[Journal]:
    kept: list[Journal] = []
    room = _EARLIER_BYTES
    for each in reversed(_unexpired(call, earlier)):
        if len(kept) < _MOST_EARLIER and (size := len(to_json(each))) <= room:
            kept.append(each)
            room -= size
        elif each.end and each.end.state == "failed":
            untaken.give_up_start(call, each)
    return kept[::-1]


def _unexpired(call: Call, earlier: list[Journal]) -> list[Journal]:
    """Drops earlier histories by their age, because each write restarts the expiry of the state that holds them."""
    return [each for each in earlier if each.end and each.end.at + call.definition.keep_failed // MILLISECOND > call.at]


def heads(call: Call) -> list[Journal]:
    """All histories, the latest first, whose start and steps may be missing."""
    head = call.states.head_of_history()
    return [head, *reversed(head.earlier)] if head else []


def find(call: Call, run: str) -> Journal | None:
    """The history of a run, or else the latest one."""
    latest = call.states.history()
    return latest and next((each for each in latest.earlier if each.run == run), latest)


def remove(call: Call, run: str) -> None:
    """Drops the history of a run that is retried."""
    latest, *_ = heads(call)
    earlier = [each for each in _unexpired(call, latest.earlier) if each.run != run]
    if latest.run != run:
        call.states.amend_history(earlier=earlier)
    else:
        call.states.set_history(replace(earlier[-1], earlier=earlier[:-1]) if earlier else None)
