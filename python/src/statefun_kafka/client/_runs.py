"""What a client tells of runs, as dataclasses that web frameworks can return, and the list of runs from the admin API."""

import heapq
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal
from urllib.parse import urlencode

import msgspec

from ._errors import ClientError, Unavailable
from ._exchange import Deadline, Exchange, Plan, Workers

RunState = Literal["running", "done", "failed", "cancelled"]


@dataclass
class RunStatus:
    """Where a run stands, with the fields of the message Status."""

    state: str
    """One of running, done, failed, cancelled and unknown."""
    waits: list[str] = field(default_factory=list)
    since: datetime | None = None
    steps: int = 0
    signals: int = 0
    shown: Any = None
    version: str = ""
    reason: str = ""


@dataclass
class RunInfo:
    """A run in a list."""

    id: str
    state: str
    """running, done, failed or cancelled; unreadable if the worker cannot read the states of the id."""
    time: datetime | None = None
    """When the run has ended, or since when it waits."""
    waits: list[str] = field(default_factory=list)
    reason: str = ""
    hidden: bool = False
    """Waits and reason are left out, because the token lacks the role read-payloads."""


class _Row(msgspec.Struct, rename="camel"):
    id: str
    state: str
    time: datetime | None = None
    waits: list[str] = []
    reason: str = ""
    hidden: bool = False
    retrying: bool = False
    last_error: str = ""  # of a step if the run is retrying, and else of the workflow's own code

    def info(self) -> RunInfo:
        stuck = f"it cannot go on: {self.last_error}" if self.last_error and not self.retrying else ""
        return RunInfo(self.id, self.state, self.time, self.waits, "; ".join(filter(None, (self.reason, stuck))), self.hidden)


class _Address(msgspec.Struct):
    runs: list[_Row] | None = None


class _Page(msgspec.Struct):
    addresses: list[_Address]
    missing: list[Any]
    cursor: str = ""


def list_runs(admin: Workers, filters: dict[str, str], limit: int, deadline: Deadline) -> Plan[list[RunInfo]]:
    """The newest runs. The pages are in the order of addresses, so all are read. A part of the list is never given for the whole."""
    runs: list[RunInfo] = []
    cursor = ""
    while True:
        query = urlencode({name: value for name, value in (filters | {"limit": "1000", "cursor": cursor}).items() if value})
        exchange = Exchange(admin, f"the runs of {filters['function']}", f"/api/v1/runs/stored?{query}", deadline)
        try:
            page = msgspec.json.decode((yield from exchange.run()).body, type=_Page)
        except msgspec.DecodeError as error:
            raise exchange.error(ClientError, f"the answer is no list of runs: {error}", advice="Check admin_url") from None
        if page.missing:
            yield deadline.pause()
        else:
            runs += (run.info() for address in page.addresses for run in address.runs or () if run.state != "not-started")
            runs, cursor = heapq.nlargest(limit, runs, key=lambda run: run.time.timestamp() if run.time else 0), page.cursor
            if not cursor:
                return runs
        if not deadline.left():
            why = "some partitions do not answer" if page.missing else "give a prefix, or a longer timeout"
            raise exchange.error(Unavailable, f"the list is incomplete after {deadline.seconds:g} s: {why}")
