"""Workflows: an ``async def`` that can wait for replies, services, signals and time, for seconds or for months.

::

    @app.workflow(topic="orders")
    async def order(wf: Workflow, place: Place) -> None:
        with wf.timeout(timedelta(minutes=1)):
            charged = await wf.call(card, wf.id, Charge(place.cents), Charged)
        wf.publish("results", "paid" if charged.ok else "refused")

To the worker, a workflow is a function whose state is a journal of steps. A call hands the code its new messages, and ends when the
code waits. A process that does not have the run in memory first runs the code again from its first line, with the journal's results.
"""

from ._messages import Cancel, Cancelled, Done, Failed, Failure, Misfit, Restart, Result, Retry, Status, Timeout
from ._replay.api import Workflow, same_steps
from ._replay.run import Step

__all__ = ["Step", "Workflow", "same_steps"]
__all__ += ["Cancel", "Done", "Failure", "Restart", "Result", "Retry", "Status"]  # messages
__all__ += ["Cancelled", "Failed", "Misfit", "Timeout"]  # exceptions
