"""Finds the uses of time in a program that has not chosen the order of its backlogs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .backlog_order import lacks_order, refusal
from .reaches import references_of
from .sends import Sends
from .windows.bound import BoundWindow

if TYPE_CHECKING:
    from .app import App
    from .functions import Bound
    from .references import References


def missing_order(app: App) -> str | None:
    """The refusal of a program that has a timer, a TTL, a window or a workflow, and lacks an order.

    The search can miss a timer, such as one that a library sets. Context.send refuses those.
    """
    if not app.functions() or not lacks_order(app):
        return None
    uses = ((bound.name, _use_of_time(bound, references)) for bound, references in references_of(app).items())
    return next((refusal(function, use) for function, use in uses if use), None)


def _use_of_time(bound: Bound, references: References) -> str | None:
    if bound.is_workflow:
        return "the timers of a workflow"
    if isinstance(bound, BoundWindow):
        return "a window"
    if bound.layout and any(cell.expires for cell in [*bound.layout.cells, *bound.layout.maps]):
        return "a TTL"
    return "a timer" if Sends(bound.name, references).delays else None
