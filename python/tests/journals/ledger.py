"""The workflow of the stored runs in this folder, and the script that has written them. Neither may change: runs like these exist.

Both files were written under Python 3.11, with msgspec 0.20.0 and pydantic 2.0.3:

    PYTHONPATH=SDK python ledger.py > ledger-FORMAT.json

SDK was python/src of the commit 26ccb5fd for the format 1, and of the commit that has added this file for the format 2.
"""

import json
import platform
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import IPv4Address
from pathlib import PurePosixPath
from typing import Any, Literal
from uuid import UUID

import msgspec
import pydantic

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

app = sf.App("ledger")


class Unit(Enum):
    PIECE = "piece"


@dataclass
class Line:
    price: Decimal
    weights: list[float]
    unit: Unit = Unit.PIECE
    notes: dict[int, str] = field(default_factory=dict)


class Card(pydantic.BaseModel):
    kind: Literal["card"] = "card"
    number: str


class Cash(pydantic.BaseModel):
    kind: Literal["cash"] = "cash"


class Open(pydantic.BaseModel, extra="allow"):
    id: UUID = pydantic.Field(alias="orderId")
    at: pydantic.AwareDatetime
    within: timedelta
    lines: list[Line]
    by: Card | Cash
    hook: pydantic.HttpUrl
    client: IPv4Address
    file: PurePosixPath
    tags: set[str]
    currency: str = "EUR"


class Quote(msgspec.Struct, rename="camel"):
    valid_until: datetime
    line: Line
    seal: bytes = b"\xff"
    more: Any = None


class Note(pydantic.BaseModel):
    day: date
    text: str = "é😀"


@dataclass
class Close:
    by: str = "Ada"


class Summary(pydantic.BaseModel):
    text: str
    took: timedelta = timedelta(days=400)


def summarize(number: int) -> Summary:
    return Summary(text=f"summary {number} " * 100)


step = app.step(summarize) if hasattr(app, "step") else None


@app.function
async def pricer(ctx: sf.Context, line: Line) -> None:
    ctx.reply(Quote(datetime(2030, 1, 1, tzinfo=UTC), line, more={"a": [10**30, 1e-7]}))


@app.workflow(signals=[Note, Close], web=[Open], queue=True)
async def account(wf: Workflow, start: Open) -> None:
    wf.publish("opened", start, key=str(wf.uuid()))
    quote = await wf.call(pricer, str(wf.random().randrange(1000)), start.lines[0], Quote)
    wf.publish("quoted", quote)
    summaries = [await wf.run(step, number) for number in range(start.summaries)]  # with these, the journal has a page
    first = await wf.receive(Note)
    wf.publish("noted", [first, *summaries])
    close, second = await wf.receive(Close), await wf.receive(Note)
    seen = [start.id, start.at.isoformat(), start.within, start.lines, start.by.number, start.hook.host, start.client]
    seen += [start.file.name, sorted(start.tags), start.currency, sorted(start.model_fields_set), quote, first, second, close]
    wf.publish("closed", [str(each) for each in (*seen, [(len(each.text), each.took) for each in summaries])])


def begin(kit):
    """Leaves a run, a signal that waits, and a queued start."""
    start = {
        "orderId": str(UUID(int=7)),
        "at": "2030-07-01T02:03:04.000005+02:00",
        "within": "P400DT0.5S",
        "lines": [{"price": "1.10", "weights": [0.1, 1.5e22, 1.5e-7, 5], "notes": {"1": "a"}}],
        "by": {"kind": "card", "number": "4242"},
        "hook": "https://example.com",
        "client": "192.0.2.1",
        "file": "/orders/7",
        "tags": list("ledger"),
        "summaries": 5 if step else 0,
    }
    kit.post(account, "a", start)
    kit.post(account, "a", start | {"currency": "CHF"})
    for day in (1, 2):
        kit.send(account, "a", Note(day=date(2030, 1, day)))


def end(kit):
    """Ends both runs, and gives what they have seen."""
    for signal in (Close(), Note(day=date.min), Close("Bob"), Note(day=date.max)):
        kit.send(account, "a", signal)
    return [json.loads(each.value) for each in kit.published("closed")]


if __name__ == "__main__":
    kit = TestKit(app)
    begin(kit)
    states = {name.decode(): [part.decode() for part in state.value] for (_, name), state in kit._states.items()}
    written = f"Python {platform.python_version()}, msgspec {msgspec.__version__}, pydantic {pydantic.VERSION}"
    print(json.dumps({"written": written, "states": states, "closed": end(kit)}, indent=1))
