"""What a workflow is given, or gives, comes back equal in the first run and in each replay, or is refused by name."""

import json
import math
import random
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Status, Workflow

try:
    import pydantic
except ImportError:
    pydantic = None

MINUTE = timedelta(minutes=1)
SEEDS = 40


class Color(Enum):
    RED = "red"


class Level(IntEnum):
    LOW = 0


@dataclass(frozen=True)
class Card:
    number: str


@dataclass(frozen=True)
class Voucher:
    code: str


SURROGATE = "a\ud83d"
TEXTS = ["", "null", '"\\\n\0', "é😀\u2028", "a/b #2", "x" * 5000]
DATES = [datetime(2030, 7, 1, 2, 3, 4, 5, zone) for zone in (UTC, None, ZoneInfo("Europe/Berlin"), timezone(timedelta(minutes=-210)))]
SIMPLE = {
    str: [*TEXTS, SURROGATE],
    int: [0, -1, 2**53 + 1, 2**63 - 1, -(2**63), 2**63, 10**40],
    float: [0.0, -0.0, 0.1, 1e22, 5e-324, math.inf, math.nan],
    bool: [False, True],
}
FIELDS = SIMPLE | {
    bytes: [b"", b"plain", b"\xff\0"],
    Decimal: [Decimal("1.10"), Decimal("-0"), Decimal("1E+30"), Decimal("0.1234567890123456789012345678901")],
    datetime: DATES,
    date: [date.min, date.max],
    timedelta: [timedelta(), timedelta(days=-400, microseconds=1)],
    UUID: [UUID(int=7)],
    Color: [Color.RED],
    Level: [Level.LOW],
    int | str | None: [1, "1", None],
    Card | Voucher: [Card("1"), Voucher("1")],
    frozenset[str]: [frozenset(), frozenset(TEXTS)],
    Any: [None, {"a": [1, 2.5, "x", None]}, 10**40],
}


def draw(chance, depth=2):
    """An annotation, and a value of it."""
    if depth == 0 or chance.random() < 0.5:
        kind = chance.choice(list(FIELDS))
        return kind, chance.choice(FIELDS[kind])
    kind, value = draw(chance, depth - 1)
    shapes = [(list[kind], [value, value]), (tuple[kind, int], (value, 1)), (dict[str, kind], {"é": value}), (dict[int, kind], {1: value})]
    return chance.choice([*shapes, (kind | None, value), (kind | None, None)])


def message_of(chance):
    if chance.random() < 0.25:
        return chance.choice(chance.choice(list(SIMPLE.values())))
    kind, value = draw(chance)
    if chance.random() < 0.3 and pydantic:
        return pydantic.create_model("Box", content=(kind, ...))(content=value)
    return chance.choice([make_dataclass, msgspec.defstruct])("Box", [("content", kind)])(value)


def exact(value):
    """What must stay: more than == sees, such as the class, the digits of a Decimal and the offset of a date."""
    if type(value).__name__ == "Box":
        return type(value), exact(value.content)
    if isinstance(value, list | tuple):
        return type(value), [exact(each) for each in value]
    if isinstance(value, dict):
        return [(exact(key), exact(each)) for key, each in value.items()]
    return value.isoformat() if isinstance(value, datetime) else sorted(value) if isinstance(value, frozenset) else repr(value)


def kit_of(app):
    kit = TestKit(app)
    app.names_mistakes = False  # its hook would take most of the time, because each message has a new class
    return kit


def passed_through(role, message, id):
    """What the code of a workflow has seen of the message, once for each call."""
    app, cls, seen = sf.App("t"), type(message), []

    async def see(wf, value):
        seen.append(value)
        await wf.sleep(MINUTE)

    @app.function
    async def replier(ctx: sf.Context, _: Card) -> None:
        ctx.reply(message)

    @app.workflow
    async def child(wf: Workflow, _: Card):
        return message

    async def code(wf, start):
        assert wf.id == id
        if type(start) is cls:
            await see(wf, start)
        elif role == "restart":
            return wf.restart(message)
        elif role == "signal":
            await see(wf, await wf.receive(cls))
        else:
            await see(wf, await wf.call(replier if role == "reply" else child, id, start, cls))

    code.__annotations__ = {"start": cls | Card if role in ("start", "restart") else Card}
    run = app.workflow("w", signals=[cls] if role == "signal" else [])(code)
    kit = kit_of(app)
    if role == "signal":
        kit.send(run, id, message)  # before the start, so that it passes the inbox too
    kit.send(run, id, message if role == "start" else Card("go"))
    kit.advance(MINUTE)
    return seen


def is_refused_by_name(message, error):
    return may_be_refused(message) and any(each in str(error) for each in ("content", "value[0]", "be written", "not fit", "surrogate"))


def may_be_refused(message):
    text = repr(message)
    return any(each in text for each in ("nan", "inf", "\\ud83d", "\\xff")) or (type(message) is int and message >= 2**63)


@pytest.mark.parametrize("role", ["start", "signal", "reply", "result", "restart"])
@pytest.mark.usefixtures("each_call_replays")
def test_a_value_comes_back_equal_or_is_refused_by_name(role):
    for seed in range(SEEDS):
        chance = random.Random(f"{role} {seed}")
        message, id = message_of(chance), chance.choice(TEXTS[1:])
        try:
            seen = passed_through(role, message, id)
        except ValueError as error:
            if not is_refused_by_name(message, error):
                raise
        else:
            # There are two calls, and the kit replays code with a set once more.
            assert [exact(each) for each in seen] == [exact(message)] * max(len(seen), 2), (seed, message)


def shown_by(value):
    """What a web client is shown after the first run, and after a replay."""
    app = sf.App("t")

    @app.workflow(web=[Card, Status])
    async def run(wf: Workflow, _: Card) -> None:
        wf.show([value])
        await wf.sleep(MINUTE)
        await wf.sleep(MINUTE)

    kit = kit_of(app)
    kit.send(run, "x", Card("go"))
    first = kit.post(run, "x", Status())
    kit.advance(MINUTE)
    return [each.json()["shown"] for each in (first, kit.post(run, "x", Status()))]


def test_what_a_run_shows_is_its_json_or_is_refused_by_name():
    for seed in range(SEEDS):
        _, value = draw(random.Random(seed))
        shown = shown_by(value)
        if not all(isinstance(each, str) and each.startswith("the value of wf.show is no JSON: value[0]") for each in shown):
            assert shown == [json.loads(msgspec.json.encode([value]))] * 2, (seed, value)


def test_a_pydantic_start_keeps_what_was_given():
    class Patch(pytest.importorskip("pydantic").BaseModel, extra="allow"):
        name: str | None = None
        email: str | None = None

    app = sf.App("t")

    @app.workflow(web=Patch)
    async def patch(wf: Workflow, start: Patch) -> str:
        return ",".join(start.model_dump(exclude_unset=True))

    kit = TestKit(app)
    assert kit.post(patch, "x", {"name": "a", "cents": 1}).body == b"name,cents"
    assert kit.post(patch, "x", {"name": "a", "cents": 999}).status == 409


def test_classes_with_the_same_fields_stay_apart_in_a_start_and_in_a_reply():
    card, voucher = (make_dataclass(name, [("number", str)]) for name in ("Card", "Voucher"))
    pay = make_dataclass("Pay", [("by", card | voucher)])
    app = sf.App("t")

    @app.function
    async def choose(ctx: sf.Context, message: int) -> None:
        ctx.reply(pay(voucher("1")))

    @app.workflow(web=pay)
    async def order(wf: Workflow, start: pay) -> str:
        return f"{type(start.by).__name__} {type((await wf.call(choose, 'c', 1, pay)).by).__name__}"

    kit = TestKit(app)
    assert kit.post(order, "x", {"by": {"@type": "Card", "number": "1"}}).body == b"Card Voucher"
    assert kit.post(order, "x", {"by": {"@type": "Voucher", "number": "1"}}).status == 409
