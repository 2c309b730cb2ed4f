"""The requests of a run to services."""

from __future__ import annotations

from typing import Any

import msgspec

from .._app.context import Context
from .._app.messages import Answer, Request
from .._app.service import Service
from ._run import Run
from ._tasks import Step
from ._values import kinds_of


def begin_request(run: Run, service: Service | str, request: Request) -> Step[Answer]:
    """Begins the step of wf.request."""
    app = run.definition.app
    if request.tag is not None or not request.answer:
        raise ValueError("a request of a workflow has neither tag= nor answer=: use a variable, and leave out await for no answer")

    def effect(ctx: Context[Any], step: str) -> None:
        ctx.request(service, msgspec.structs.replace(request, key=request.key or ctx.message.id, tag=step))

    name = f"request {app._service_name(service)} {request.path}".rstrip()
    return run.begin(name, request, effect, kinds_of(Answer, app.namespace))
