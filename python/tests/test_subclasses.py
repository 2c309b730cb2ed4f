"""A subclass of str, int or float, as numerical libraries return them, is written as its base."""

import enum
import math
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from test_round_trips import WAYS, Calls, declare

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow
from statefun_kafka.workflow._format.values import pack


class Name(str):
    def __str__(self) -> str:
        return "not the value"


class Cents(int):
    pass


class Ratio(float):
    pass


class Size(enum.IntEnum):
    SMALL = 1


@pytest.mark.parametrize(
    ("value", "written"),
    [
        (Ratio(1.5), "1.5"),
        ({Name("a"): [Name("b"), Cents(2), Ratio(0.5)], Cents(3): None}, '{"a":["b",2,0.5],"3":null}'),
        ({True: Size.SMALL}, '{"true":1}'),
    ],
)
def test_a_record_has_the_base_type(value: Any, written: str) -> None:
    calls = Calls()
    calls(lambda ctx: ctx.publish("out", value))
    assert [each.value for each in calls.kit.published("out")] == [written]


@WAYS
@pytest.mark.parametrize(
    ("annotation", "value", "back"),
    [
        (list[str], [Name("a")], ["a"]),
        (list[int], [Cents(2)], [2]),
        (dict[int, float], {Cents(2): Ratio(0.5)}, {2: 0.5}),
        (set[int], {Cents(2)}, {2}),
    ],
)
def test_a_kept_value_comes_back_in_the_base_type(way: Any, annotation: Any, value: Any, back: Any) -> None:
    assert repr(way(annotation, value)) == repr(back)


@WAYS
def test_a_subclass_hides_no_number_that_json_lacks(way: Any) -> None:
    with pytest.raises(ValueError, match=r"\[0\] is nan"):
        way(list[float | None], [Ratio(math.nan)])
    with pytest.raises(ValueError, match=r"\['a'\] is inf"):
        Calls()(lambda ctx: ctx.publish("out", {"a": Ratio(math.inf)}))


@pytest.mark.parametrize(("value", "back"), [(Name("a"), "a"), (Cents(2), 2), (Ratio(0.5), 0.5), (Size.SMALL, 1), (True, True)])
def test_a_message_has_the_base_type(value: Any, back: Any) -> None:
    app, got = sf.App("test"), []
    receiver = declare(app, "receiver", lambda _, message: got.append(message), str | int | float | bool)

    @app.workflow
    async def child(wf: Workflow, start: str | int | float | bool) -> str | int | float | bool:
        return value

    @app.workflow
    async def parent(wf: Workflow, start: str) -> None:
        wf.send(receiver, "x", value)
        wf.send(receiver, "x", await wf.call(child, "x", value, str | int | float | bool))

    calls = Calls(app=app)
    calls(lambda ctx: ctx.send(receiver, "x", value))
    calls.kit.send(receiver, "x", value)
    calls.kit.send(parent, "x", "go")
    assert repr(got) == repr([back] * 4)


@dataclass
class Ratios:
    by_name: sf.Map[str, list[float]] = field(default_factory=sf.Map)


@dataclass
class Sum:
    total: float = 0.0

    def add(self, number: float) -> None:
        self.total = Ratio(self.total + number)


def test_maps_and_windows_store_the_base_type() -> None:
    calls = Calls(Ratios)
    calls(lambda ctx: ctx.state.by_name.update({"a": [Ratio(0.5)]}))
    assert repr(calls(lambda ctx: ctx.state.by_name["a"])) == "[0.5]"
    app = sf.App("test")

    @app.window(size=timedelta(hours=1))
    def sums(ctx: sf.Context, window: sf.Window[Sum]) -> None:
        ctx.publish("out", window.value)

    kit = TestKit(app, now=datetime(2030, 1, 1, tzinfo=UTC))
    kit.send_all(sums, "x", 0.5, 1.0)
    kit.advance(timedelta(days=1))
    assert [each.json() for each in kit.published("out")] == [{"total": 1.5}]


@dataclass
class Price:
    cents: int

    def __post_init__(self) -> None:
        self.cents = Cents(self.cents)


def test_what_journals_could_hold_keeps_its_bytes() -> None:
    assert pack(Price(2), "test", b'{"cents": 2}').data == b'{"cents": 2}'
