"""Which class a record gets by the name of its schema."""

import itertools
import json
import random
from dataclasses import dataclass, make_dataclass
from datetime import timedelta
from functools import reduce
from operator import or_
from typing import Literal

import msgspec
import pytest
from test_json import pydantic

import statefun_kafka as sf
from statefun_kafka._app.messages import SCHEMA
from statefun_kafka._wire.protobuf import header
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
    assert received(Refunded | Charged, record("Charged", cents=5)) == Charged(5)
    assert received(Paid | Renamed, record("Returned", cents=5)) == Renamed(5)


def test_a_record_that_does_not_fit_the_named_class_is_no_other():
    with pytest.raises(sf.InvalidMessage, match="reason"):
        received(Paid | Refunded, record("Refunded", cents=5))


@pytest.mark.parametrize("named_first", [True, False])
def test_a_record_is_invalid_if_only_another_class_than_the_named_one_can_read_it(named_first):
    sale = make_dataclass("Sale", [("cents", int), ("item", str)])
    annotation = sale | Refunded if named_first else Refunded | sale
    with pytest.raises(sf.InvalidMessage, match="names Sale, but only Refunded knows its keys reason"):
        received(annotation, record("Sale", cents=5, reason="late"))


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
    app = sf.App("shop", registry=REGISTRY, backlog_order="arrival")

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
    app, got = sf.App("shop", registry=REGISTRY, backlog_order="arrival"), []

    @app.workflow(topic="in")
    async def booking(wf: Workflow, start: Paid | Refunded) -> None:
        await wf.sleep(timedelta(hours=1))
        got.append(start)

    kit = TestKit(app)
    kit.produce("in", value, key="a")
    kit.advance(timedelta(hours=2))
    assert got[-1] == started


# One schema with the name Charged holds charges and refunds.
CHARGE, REFUND = record("Charged", cents=7, card="visa"), record("Charged", cents=5, reason="late")


@pytest.mark.parametrize("annotation", [Charged | Refunded, Refunded | Charged, Charged | Paid | Refunded | None])
def test_a_record_is_invalid_if_its_name_and_its_keys_choose_different_classes(annotation):
    assert received(annotation, CHARGE) == Charged(7, "visa")
    with pytest.raises(sf.InvalidMessage, match="names Charged, but only Refunded knows its keys reason: add these fields"):
        received(annotation, REFUND)


@pytest.mark.parametrize("annotation", [Charged | Refunded, Refunded | Charged])
def test_a_refund_with_a_bad_value_is_no_charge(annotation):
    with pytest.raises(sf.InvalidMessage, match="reason"):
        received(annotation, record("Charged", cents=5, reason=7))


@pytest.mark.parametrize("card", ["visa", ""])
def test_a_null_that_the_first_class_refuses_leaves_the_record_to_the_named_class(card):
    assert received(Refunded | Charged, record("Charged", cents=5, card=card, reason=None)) == Charged(5, card)
    assert received(Refunded | Paid, record("Paid", cents=5, reason=None)) == Paid(5)


def test_a_null_that_only_the_first_class_knows_does_not_turn_a_refund_into_a_charge(caplog):
    charged = make_dataclass("Charged", [("cents", int), ("card", str | None, None)])
    assert received(charged | Refunded, record("Refunded", cents=5, card=None, reason="late")) == Refunded(5, "late")
    assert not caplog.text


def test_a_null_counts_as_a_key_if_the_named_class_knows_no_other_value():
    refunded = make_dataclass("Refunded", [("cents", int), ("reason", str | None)])
    with pytest.raises(sf.InvalidMessage, match="only Refunded knows its keys reason"):
        received(Charged | refunded, record("Charged", cents=5, reason=None))


def test_a_tag_counts_as_a_key_of_its_class_only_if_it_fits():
    struct = msgspec.defstruct("Back", [("cents", int)], tag="back")
    plain = make_dataclass("Back", [("cents", int), ("type", Literal["back"])])
    for cls in struct, plain:
        assert type(received(cls | Paid, record("Paid", type="back", cents=5))) is cls
        assert received(cls | Paid, record("Paid", type="paid", cents=5)) == Paid(5)


def test_a_first_class_without_fields_keeps_the_records_that_it_reads():
    class Either(pytest.importorskip("pydantic").RootModel[Charged | Refunded]):
        pass

    assert received(Either | Charged, REFUND).root == Refunded(5, "late")


def test_all_kinds_of_functions_choose_by_the_name():
    app = sf.App("shop", registry=REGISTRY, backlog_order="arrival")
    got = {"batch": [], "window": [], "start": [], "signal": [], "forward": []}

    @app.batch(topic="in")
    def store(ctx: sf.Context, records: list[sf.Record[Charged | Refunded]]) -> None:
        got["batch"] += [type(each.value) for each in records]

    @dataclass
    class Seen:
        count: int = 0

        def add(self, message: Charged | Refunded) -> None:
            got["window"].append(type(message))

    @app.window(topic="in", size=timedelta(hours=1))
    def seen(ctx: sf.Context, window: sf.Window[Seen]) -> None:
        pass

    @app.function()
    def total(ctx: sf.Context, message: Charged | Refunded) -> None:
        got["forward"].append(type(message))

    @app.function(topic="in")
    def account(ctx: sf.Context, message: Charged | Refunded) -> None:
        ctx.forward(total, "all")

    @app.workflow(topic="in", queue=True)
    async def booking(wf: Workflow, start: Charged | Refunded) -> None:
        await wf.sleep(timedelta(hours=1))
        got["start"].append(type(start))

    @app.workflow(topic="in", signals=[Refunded])
    async def purchase(wf: Workflow, start: Charged) -> None:
        got["signal"] += [type(start), type(await wf.receive(Refunded))]

    kit = TestKit(app)
    kit.produce("in", CHARGE, key="a")
    kit.produce("in", Refunded(5, "late"), key="a")
    kit.advance(timedelta(hours=3))
    assert {place: set(classes) for place, classes in got.items()} == {place: {Charged, Refunded} for place in got}


KEYS = ["cents", "card_id", "reason", "note"]


def some_class(rng, name):
    """A class of any kind, its keys, and those of them that it requires."""
    keys = rng.sample(KEYS, rng.randint(1, 3))
    required = keys[: rng.randint(0, len(keys))]
    fields = [(key, int) if key in required else (key, int, 0) for key in keys]
    kind = rng.choice(["dataclass", "struct", "renamed", *(["model", "aliases", "extra", "pydantic dataclass"] if pydantic else [])])
    if kind in ("struct", "renamed"):
        cls = msgspec.defstruct(name, fields, rename="camel" if kind == "renamed" else None)
    elif kind == "dataclass":
        cls = make_dataclass(name, fields)
    elif kind == "pydantic dataclass":
        cls = pydantic.dataclasses.dataclass(make_dataclass(name, fields))
    else:
        prefix, config = "my_" if kind == "aliases" else "", {"extra": "allow" if kind == "extra" else "ignore"}
        declared = {prefix + key: (int, pydantic.Field(... if key in required else 0, alias=key)) for key in keys}
        cls = pydantic.create_model(name, __config__=config, **declared)
    return cls, set(keys), set(required)


def class_by_keys(classes, keys):
    """The choice for a record whose schema has no name, as docs/reference/json.md states it."""
    (_, usual, _), *others = classes
    found = [each for each in others if not usual <= keys and each[1] <= keys and usual & keys < each[1]]
    return found[0] if len(found) == 1 else classes[0]


def class_of(annotation):
    """Tells as which class a function reads a record with some keys and the name of a schema."""
    app = sf.App("shop", registry=REGISTRY)

    @app.function(topic="in")
    def account(ctx: sf.Context, message: annotation) -> None:
        pass

    def read(keys, schema):
        data, metadata = json.dumps(dict.fromkeys(keys, 1)).encode(), header(SCHEMA, schema.encode()) if schema else b""
        try:
            return type(app.functions()[0].decode((b"", b"shop/A", data, metadata, b"")))
        except sf.InvalidMessage:
            return None

    return read


@pytest.mark.parametrize("seed", range(60))
def test_the_name_overrules_the_keys_only_if_its_class_knows_as_much(seed):
    rng = random.Random(seed)
    classes = [some_class(rng, name) for name in "ABCD"[: rng.randint(2, 4)]]
    read = class_of(reduce(or_, [cls for cls, _, _ in classes]))
    for keys in (set(each) for size in range(1, 6) for each in itertools.combinations([*KEYS, "other"], size)):
        chosen, known, required = class_by_keys(classes, keys)
        assert read(keys, None) is read(keys, "Other") is (chosen if required <= keys else None)
        for named, own, needed in classes:
            got = read(keys, named.__name__)
            if required <= keys and not known & keys <= own:
                assert got is None
            else:
                assert got is (named if needed <= keys else None)
