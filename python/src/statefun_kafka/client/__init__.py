"""Reaches functions and workflows from a web application or a script, through the HTTP ingress of the workers.

::

    client = Client(app, "http://127.0.0.1:8080")
    run = client.workflow(order, "o-1")
    run.start(Place("tea", 20_000))
    run.signal(Approve("ada"))
    print(run.result())

AsyncClient has the same methods, to be awaited. Both need the package httpx2, which the extra statefun-kafka[client] installs.
"""

from ._async import AsyncClient, AsyncWorkflowHandle
from ._blocking import Client, WorkflowHandle
from ._errors import ClientError, OutcomeUnknown, Pending, Refused, RunCancelled, Unavailable
from ._runs import RunInfo, RunStatus

__all__ = ["AsyncClient", "AsyncWorkflowHandle", "Client", "RunInfo", "RunStatus", "WorkflowHandle"]
__all__ += ["ClientError", "OutcomeUnknown", "Pending", "Refused", "RunCancelled", "Unavailable"]
