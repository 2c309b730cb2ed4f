"""Carries out plans with httpx2."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any, TypeVar, cast

from ._exchange import NoResponse, Plan, Request, Response
from ._pools import AsyncPools, Pools, library

if TYPE_CHECKING:
    import httpx2

T = TypeVar("T")


def run(pools: Pools, plan: Plan[T]) -> T:
    got: Response | NoResponse | None = None
    while True:
        try:
            step, got = plan.send(got), None
        except StopIteration as end:
            return cast(T, end.value)
        if not isinstance(step, Request):
            time.sleep(step)
            continue
        try:
            got = _response(pools.request(_arguments(step)))
        except library().RequestError as error:
            got = _no_response(error)


async def run_async(pools: AsyncPools, plan: Plan[T]) -> T:
    got: Response | NoResponse | None = None
    while True:
        try:
            step, got = plan.send(got), None
        except StopIteration as end:
            return cast(T, end.value)
        if not isinstance(step, Request):
            await asyncio.sleep(step)
            continue
        try:
            got = _response(await pools.request(_arguments(step)))
        except library().RequestError as error:
            got = _no_response(error)


def _arguments(request: Request) -> dict[str, Any]:
    headers = {name: value.encode() for name, value in request.headers.items()}  # The name of a class need not be ASCII.
    return request._asdict() | {"headers": headers, "follow_redirects": False}


def _response(response: httpx2.Response) -> Response:
    return Response(response.status_code, response.headers, response.content)


def _no_response(error: Exception) -> NoResponse:
    httpx = library()
    unsent = isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout)
    return NoResponse(str(error) or type(error).__name__, was_sent=not unsent)
