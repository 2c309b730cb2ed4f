"""Topics as other programs write them: ids in fields, several types, tombstones and formats."""

import enum
from dataclasses import dataclass
from typing import Annotated, Literal
from uuid import UUID

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._app.topics import ingress_topics
from statefun_kafka.testing import Record, TestKit
from statefun_kafka.workflow import Cancel, Workflow


@dataclass
class Order:
    cents: int


@dataclass
class Payment:
    cents: int
    card: str


class Placed(msgspec.Struct, tag="placed"):
    cents: int


class Cancelled(msgspec.Struct, tag="cancelled"):
    reason: str


class Kind(enum.StrEnum):
    CLOSED = "closed"


def declare(app, name, topic, annotation):
    """Adds a function, and returns the list of its ids and messages."""
    got = []

    def function(ctx, message):
        got.append((ctx.id, message))

    function.__annotations__ = {"ctx": sf.Context, "message": annotation}
    app.function(name, topic=topic)(function)
    return got


def reading(topic, annotation, **settings):
    app = sf.App("shop", **settings)
    got = declare(app, "f", topic, annotation)
    return TestKit(app, keep_dead_letters=True), got


def reasons(kit):
    return " | ".join(each.reason for each in kit.dead_letters())


def test_a_record_without_a_key_has_its_id_in_a_field():
    kit, got = reading(sf.Topic("in", id="user.id"), Order)
    kit.produce("in", {"user": {"id": 7}, "cents": 5})
    kit.produce("in", {"cents": 6}, key="k")
    assert got == [("7", Order(5))]
    assert reasons(kit).startswith("no-id: its id is field user.id")


def test_each_class_of_a_tagged_union_arrives_and_other_types_are_dead_letters():
    kit, got = reading("in", Placed | Cancelled | Order)
    for value in (Placed(5), {"type": "viewed"}, Cancelled("late"), {"cents": 6}):
        kit.produce("in", value, key="k")
    assert [message for _, message in got] == [Placed(5), Cancelled("late"), Placed(6)]
    assert reasons(kit).startswith("other-type: its type is 'viewed'")


def test_the_tags_of_pydantic_may_have_an_alias_several_values_and_enums():
    pydantic = pytest.importorskip("pydantic")

    class Opened(pydantic.BaseModel):
        version: Literal[1] = 1
        kind: Literal["opened", "reopened"] = pydantic.Field(alias="event.kind")

    class Closed(pydantic.BaseModel):
        version: Literal[1] = 1
        kind: Literal[Kind.CLOSED] = pydantic.Field(alias="event.kind")

    app = sf.App("shop")
    got = declare(app, "f", "in", Annotated[Opened | Closed, pydantic.Field(discriminator="kind")])
    assert ingress_topics(app)["in"]["types"] == {"opened": "shop/Opened", "reopened": "shop/Opened", "closed": "shop/Closed"}
    for kind in ("reopened", "viewed", "closed"):
        TestKit(app, keep_dead_letters=True).produce("in", {"event.kind": kind}, key="k")
    assert [message.kind for _, message in got] == ["reopened", Kind.CLOSED]


def test_the_placeholder_of_debezium_is_no_value_in_any_format():
    @dataclass
    class Product:
        description: str | None = None

    for annotation, count in ((Order, 3), (Product, 0)):
        kit, got = reading(sf.Topic("in", value_format="connect-json"), annotation)
        for _ in range(3):
            kit.produce("in", {"cents": 5, "description": "__debezium_unavailable_value"}, key="k")
        assert len(got) == count
    assert "REPLICA IDENTITY FULL" in reasons(kit)


def test_a_key_with_a_schema_is_no_id_unless_the_topic_says_so():
    key = b"\0\0\0\0\1\6ada"
    for topic, expected in (("in", []), (sf.Topic("in", key_format="text"), [(key.decode(), Order(5))])):
        app = sf.App("shop", registry="http://127.0.0.1:8081")
        got = declare(app, "f", topic, Order)
        TestKit(app, keep_dead_letters=True).produce("in", Order(5), key=key)
        assert got == expected


def test_one_tagged_class_can_be_picked_from_a_topic():
    kit, got = reading(sf.Topic("in", Cancelled, other_types="skip"), Placed | Cancelled)
    for value in (Placed(5), Cancelled("late"), {"reason": "no tag"}):
        kit.produce("in", value, key="k")
    assert got == [("k", Cancelled("late"))]
    assert reasons(kit).startswith("no-type")


@pytest.mark.parametrize("value", ["all orders", 12, {"partitions": 3}, ["a"], Order(5), dict, list[int], print])
def test_a_value_of_a_dict_that_is_no_class_of_messages_is_refused(value):
    with pytest.raises((TypeError, ValueError), match=r"the topic orders: .*(class of the records belongs|cannot be a message)"):
        reading({"orders": value}, Order | Payment)


@pytest.mark.parametrize("settings", [{}, {"registry": "http://127.0.0.1:8081"}])
def test_each_topic_of_a_dict_has_its_own_class(settings):
    kit, got = reading({"orders": Order, "payments": Payment}, Order | Payment, **settings)
    for topic in ("payments", "orders"):
        kit.produce(topic, {"cents": 5, "card": "visa"}, key="k")
    assert got == [("k", Payment(5, "visa")), ("k", Order(5))]


@pytest.mark.parametrize(
    ("topic", "annotation"),
    [
        ("in", Order | None),
        ("in", None | Placed | Cancelled),
        ({"in": Placed | Cancelled | None}, Placed | Cancelled | None),
        (sf.Topic("in", type_header="type", types={"order": Order}), Order | None),
    ],
)
def test_a_tombstone_is_none(topic, annotation):
    kit, got = reading(topic, annotation)
    kit.produce("in", None, key="a")
    kit.send("shop/f", "b", None)
    assert got == [("a", None), ("b", None)]


def test_only_the_topic_that_asks_for_tombstones_gives_none():
    kit, got = reading(["payments", sf.Topic("orders", Order | None)], Payment | Order | None)
    kit.produce("payments", None, key="k")
    kit.produce("payments", "null", key="k")
    assert (got, len(kit.dead_letters())) == ([], 2)


def test_tombstones_give_no_class_to_a_record_without_a_type():
    kit, got = reading(sf.Topic("in", type_header="type", types={"order": Order, "payment": Payment}), Order | Payment | None)
    kit.produce("in", Payment(5, "visa"), key="k")
    assert not got
    assert "names no type" in reasons(kit)


def test_the_kit_raises_for_an_invalid_record_and_passes_headers_on():
    app = sf.App("shop")

    @app.function(topic=sf.Topic("in", key_format="uuid"))
    def echo(ctx: sf.Context, message: int) -> None:
        ctx.publish("out", f"{ctx.message.topic} {message}", headers=ctx.message.headers)

    kit, key = TestKit(app), UUID(int=7)
    kit.produce("in", 5, key=key.bytes, headers={"a": "b", "statefun.kafka/topic": "forged"})
    assert kit.published("out") == [Record(str(key), "in 5", [("a", b"b")])]
    with pytest.raises(sf.InvalidMessage, match="the key has 36 bytes"):
        kit.produce("in", 5, key=str(key))
    with pytest.raises(LookupError, match="no function reads the topic 'inn'"):
        kit.produce("inn", 5)
    with pytest.raises(TypeError, match="takes no tombstones"):
        kit.send(echo, "k", None)


def test_the_module_has_all_keys_of_a_topic():
    app = sf.App("shop", registry="http://127.0.0.1:8081")
    events = sf.Topic("events", id_header="who", type_field="t", types={1: Order, "no": Payment}, other_types="invalid", tombstones="skip")
    table = sf.Topic("table", Order | None, id_key_field="id", key_format="connect-json", value_format="connect-json", first=True)
    declare(app, "f", [events, table], Order | Payment | None)
    assert " ".join(write(app, Addresses()).partition("  topics:")[2].partition("---")[0].split()) == (
        "- topic: events valueFormat: registry targets: [shop/f] id: header: who typeFrom: field: t "
        'types: "1": shop/Order "no": shop/Payment otherTypes: invalid tombstones: skip '
        "- topic: table valueType: shop/Order valueFormat: connect-json targets: [shop/f] keyFormat: connect-json id: keyField: id "
        'tombstones: "null" first: true startupPosition: type: earliest'
    )


@pytest.mark.parametrize(
    ("annotation", "settings"),
    [(Placed, {}), (Placed | Order, {}), (Order | Placed | Cancelled, {}), (Placed | Cancelled, {"registry": "http://127.0.0.1:8081"})],
)
def test_other_programs_get_no_new_keys(annotation, settings):
    app = sf.App("shop", **settings)
    declare(app, "f", "in", annotation)
    assert ingress_topics(app)["in"].keys() <= {"topic", "valueType", "valueFormat", "targets", "keyFormat"}


def test_two_functions_share_a_topic():
    app = sf.App("shop")
    one, two = declare(app, "one", "in", Order), declare(app, "two", sf.Topic("in", Order, key_format="text"), str | Order)
    TestKit(app).produce("in", Order(5), key="k")
    assert one == two == [("k", Order(5))]


@pytest.mark.parametrize(
    ("topic", "annotation", "key"),
    [
        (sf.Topic("in", id="id"), Placed, "id"),
        (sf.Topic("in", first=True), Placed, "first"),
        (sf.Topic("in", key_format="long"), Placed, "keyFormat"),
        ({"in": Placed | Cancelled}, Placed | Cancelled, "types"),
        ("in", Placed | Cancelled, "types"),
        ("in", Placed | None, "tombstones"),
    ],
)
def test_a_conflict_names_the_key_and_both_functions(topic, annotation, key):
    app = sf.App("shop")
    declare(app, "one", "in", Placed)
    declare(app, "two", topic, annotation)
    with pytest.raises(TypeError, match=f"the topic in are read with {key}: .* for shop/one, and .* for shop/two: give both"):
        write(app, Addresses())


@pytest.mark.parametrize(
    ("keys", "annotation", "text"),
    [
        ({"id": ""}, Order, "not empty"),
        ({"id": ["a"]}, Order, "write a text"),
        ({"id": "$.a"}, Order, "no path"),
        ({"id": "a[0]"}, Order, "no path"),
        ({"id": "a..b"}, Order, "no path"),
        ({"id": "a", "id_header": "b"}, Order, "exclude each other"),
        ({"id": "a"}, str, "have no fields"),
        ({"id_key_field": "a", "key_format": "long"}, Order, "have no fields"),
        ({"key_format": "avro"}, Order, "use one of text"),
        ({"value_format": "registry"}, Order, "needs a schema registry"),
        ({"first": "no"}, Order, "neither True nor False"),
        ({"tombstones": "null"}, Order, r"take Row \| None"),
        ({"types": {"a": Order}}, Order, "needs type_field or type_header"),
        ({"types": [Order], "type_field": "t"}, Order, "a class for each name"),
        ({"type_header": "t"}, Order | Payment, "no tags"),
        ({"type_field": "kind"}, Placed | Cancelled, "no tags"),
        ({"type": Order | Payment}, Order | Payment, "no tags"),
        ({"type": Placed | Cancelled | Order}, Placed | Cancelled | Order, "no tags"),
        ({"type": Payment}, Order, "does not take Payment"),
        ({"type": Order | None}, Order, "does not take None"),
        ({"type": Order | None, "id": "a"}, Order | None, "a tombstone has no field a"),
        ({"type": Order | None, "tombstones": "skip"}, Order | None, "keep one"),
        ({"type": Order}, Order | None, "gets no tombstones"),
        ({"type": str | None}, str | None, "only a class"),
    ],
)
def test_a_wrong_topic_is_refused(keys, annotation, text):
    with pytest.raises((TypeError, ValueError), match=text):
        reading(sf.Topic("in", **keys), annotation)


def ordering(origins=(), **inputs):
    app = sf.App("shop", origins=origins, backlog_order="arrival")

    @app.workflow(**inputs)
    async def order(wf: Workflow, start: Order) -> None:
        wf.publish("paid", (await wf.receive(Payment)).card)

    return app


@pytest.mark.parametrize(
    ("inputs", "second"),
    [
        ({"topic": sf.Topic("in", id="order"), "signal_topics": sf.Topic("more", Payment, id="order")}, "more"),
        ({"topic": sf.Topic("in", id="order", type_header="t", types={"o": Order, "p": Payment, "c": Cancel}), "signals": Payment}, "in"),
    ],
)
def test_a_workflow_takes_starts_and_signals_without_keys(inputs, second):
    kit = TestKit(ordering(**inputs))
    kit.produce("in", {"order": 1, "cents": 5}, headers={"t": "o"})
    kit.produce(second, {"order": 1, "cents": 5, "card": "visa"}, headers={"t": "p"})
    assert kit.published("paid") == [Record("1", "visa")]


@pytest.mark.parametrize(
    ("inputs", "text"),
    [
        ({"topic": "in", "signal_topics": {"in": Payment}}, "the topic in twice"),
        ({"signal_topics": [sf.Topic("in")]}, "needs a class"),
        ({"signal_topics": {"in": Payment | None}}, 'tombstones="skip"'),
        ({"topic": {"in": Order | None}}, 'tombstones="skip"'),
        ({"topic": {"in": Payment}}, "or to signals"),
        ({"read": ["journal"]}, "only the status"),
    ],
)
def test_wrong_inputs_of_a_workflow_are_refused(inputs, text):
    with pytest.raises((TypeError, ValueError), match=text):
        ordering(**inputs).functions()


def test_a_web_page_reads_the_status_of_a_run():
    app = ordering("https://shop.example.com", signals=Payment, read="status")
    assert "origins: [https://shop.example.com]\n  functions:\n    - function: shop/order\n      read: [status]" in write(app, Addresses())
    kit = TestKit(app)
    assert kit.get("shop/order", "1").status == 404
    for message, state in ((Order(5), "running"), (Payment(5, "visa"), "done")):
        kit.send("shop/order", "1", message)
        assert kit.get("shop/order", "1").json()["status"]["state"] == state
