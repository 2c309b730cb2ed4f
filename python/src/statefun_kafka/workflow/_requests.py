"""The requests of a run to services."""

from __future__ import annotations

from typing import Any

import msgspec

from .._app.context import Context
from .._app.messages import Answer, Request
from .._app.service import Service
from .._wire.protobuf import field, fields, header
from ._run import Run
from ._tasks import Step
from ._values import kinds_of

# It is a header, because an older worker refuses a request with an unknown key.
_OVERLAP = header("statefun.http/overlap", b"1")


def begin_request(run: Run, service: Service | str, request: Request) -> Step[Answer]:
    """Begins the step of wf.request."""
    app = run.definition.app
    if request.tag is not None or not request.answer:
        raise ValueError("a request of a workflow has neither tag= nor answer=: use a variable, and leave out await for no answer")

    def effect(ctx: Context[Any], step: str) -> None:
        ctx.request(service, msgspec.structs.replace(request, key=request.key or ctx.message.id, tag=step))
        declared = app.services.get(app._service_name(service))
        if run.rules > 1 and run.effects and not (declared and "perAddress" in declared.keys):  # to the worker, 1 is the default
            run.requests.append((len(run.effects.outputs) - 1, int(step.split(".")[1])))

    name = f"request {app._service_name(service)} {request.path}".rstrip()
    return run.begin(name, request, effect, kinds_of(Answer, app.namespace))


def overlap(run: Run) -> None:
    """Lets those requests of this call overlap that a branch of a gather awaits. Only the end of the call shows which those are."""
    assert run.effects is not None
    outputs = run.effects.outputs
    for at, index in run.requests:
        step = run.open.get(index)
        if outputs[at] and step is not None and any(task is not run.root for task in step._waiters):  # an output can be taken back
            outputs[at] = _marked(outputs[at])
    run.requests.clear()


def _marked(output: bytes) -> bytes:
    """Adds the header to the value of an encoded message for an egress."""
    message: Any = fields(output)[0][1]
    parts: list[tuple[int, Any]] = fields(message)
    return field(b"\x22", b"".join(field(bytes([key]), part + _OVERLAP if key == 0x1A else part) for key, part in parts))
