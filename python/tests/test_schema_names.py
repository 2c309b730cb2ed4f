"""Which class a record gets by the name of its schema."""

from dataclasses import dataclass, make_dataclass
from datetime import timedelta
from typing import Literal

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

REGISTRY = "http://127.0.0.1:8081"


@dataclass
class Paid:
    cents: int


@dataclass
class Refunded:
    cents: int
    reason: str


@dataclass
class Charged:
    cents: int
    card: str = ""


@dataclass
class Order:
    event_type: Literal["placed"]
    cents: int


@dataclass
class Cancelled:
    event_type: Literal["cancelled"]
    reason: str


@sf.typename("shop/Returned")
@dataclass
class Renamed:
    cents: int


def record(schema, **fields):
    return make_dataclass(schema, fields)(**fields)


def received(annotation, value, topic="in"):
    app, got = sf.App("shop", registry=REGISTRY), []

    @app.function(topic=topic)
    def account(ctx: sf.Context, message: annotation) -> None:
        assert ctx.message.headers == []
        got.append(message)

    TestKit(app).produce("in", value, key="a")
    return got.pop()


@pytest.mark.parametrize("annotation", [Paid | Refunded | None, Refunded | Paid | None, Charged | Paid | Refunded | sf.Value | None])
@pytest.mark.parametrize("value", [Paid(5), Refunded(5, "late"), None])
def test_the_order_of_the_classes_does_not_matter(annotation, value):
    assert received(annotation, value) == value


def test_the_name_goes_before_the_keys():
    assert received(Charged | Refunded, record("Charged", cents=5, reason="gift")) == Charged(5)
    assert received(Paid | Renamed, record("Returned", cents=5)) == Renamed(5)


def test_a_record_that_does_not_fit_the_named_class_is_no_other():
    with pytest.raises(sf.InvalidMessage, match="reason"):
        received(Paid | Refunded, record("Refunded", cents=5))


@pytest.mark.parametrize("named_first", [True, False])
def test_keys_choose_with_a_warning_if_the_named_class_cannot_read_the_record(named_first, caplog):
    sale = make_dataclass("Sale", [("cents", int), ("item", str)])
    annotation = sale | Refunded if named_first else Refunded | sale
    assert received(annotation, record("Sale", cents=5, reason="late")) == Refunded(5, "late")
    assert "is read as Refunded by its keys" in caplog.text


def test_keys_choose_if_no_class_has_the_name_or_the_worker_tells_none():
    assert received(Charged | Refunded, record("RefundV2", cents=5, reason="late")) == Refunded(5, "late")
    assert received(Charged | Refunded, record("ChargeV2", cents=5)) == Charged(5)
    assert received(Charged | Refunded, {"cents": 5, "reason": "late"}) == Refunded(5, "late")


@pytest.mark.parametrize("topic", [{"in": Paid}, sf.Topic("in", type_field="reason", types={"late": Paid})])
def test_a_declared_class_wins(topic):
    assert received(Refunded | Paid, Refunded(5, "late"), topic) == Paid(5)


@pytest.mark.parametrize("key", ["event_type", "eventType"])
def test_a_tag_wins_in_a_schema_that_is_named_like_one_of_its_classes(key):
    assert received(Order | Cancelled, record("Order", **{key: "cancelled"}, reason="late")) == Cancelled("cancelled", "late")
    assert received(Order | Cancelled, record("Order", **{key: "placed"}, cents=5)) == Order("placed", 5)


@pytest.mark.parametrize(
    ("annotation", "value", "expected"),
    [
        (Paid | Refunded, Refunded(5, "late"), Refunded(5, "late")),
        (Refunded | Paid, Paid(5), Paid(5)),
        (Paid, Refunded(5, "late"), Paid(5)),
        (Paid | Refunded, {"cents": 5, "reason": "late"}, Paid(5)),
    ],
)
def test_a_forwarded_record_keeps_its_class_if_the_receiver_takes_it(annotation, value, expected):
    app, got = sf.App("shop", registry=REGISTRY), []

    @app.function()
    def total(ctx: sf.Context, message: annotation) -> None:
        got.append(message)

    @app.function(topic="in")
    def account(ctx: sf.Context, message: Paid | Refunded) -> None:
        ctx.forward(total, "all")

    TestKit(app).produce("in", value, key="a")
    assert got == [expected]


@dataclass
class Balance:
    cents: int = 0

    def add(self, message: Paid | Refunded) -> None:
        self.cents += message.cents if isinstance(message, Paid) else -message.cents


def test_a_window_subtracts_a_refund():
    app = sf.App("shop", registry=REGISTRY)

    @app.window(topic="in", size=timedelta(hours=1))
    def balance(ctx: sf.Context, window: sf.Window[Balance]) -> None:
        ctx.publish("out", window.value)

    kit = TestKit(app)
    kit.produce("in", Paid(7), key="a")
    kit.produce("in", Refunded(5, "late"), key="a")
    kit.advance(timedelta(hours=2))
    assert [each.json() for each in kit.published("out")] == [{"cents": 2}]


@pytest.mark.parametrize(("value", "started"), [(Refunded(5, "late"), Refunded(5, "late")), ({"cents": 5, "reason": "late"}, Paid(5))])
def test_a_replay_gets_the_class_with_which_the_run_has_begun(value, started):
    app, got = sf.App("shop", registry=REGISTRY), []

    @app.workflow(topic="in")
    async def booking(wf: Workflow, start: Paid | Refunded) -> None:
        await wf.sleep(timedelta(hours=1))
        got.append(start)

    kit = TestKit(app)
    kit.produce("in", value, key="a")
    kit.advance(timedelta(hours=2))
    assert got[-1] == started
