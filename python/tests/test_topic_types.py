"""Skipped records do not come back, so a declaration must not skip those that the program wants."""

import enum
from dataclasses import dataclass
from typing import Literal

import pytest
from test_topics import Cancelled, Order, Payment, Placed, reading

import statefun_kafka as sf
from statefun_kafka.testing import Record, TestKit
from statefun_kafka.workflow import Workflow


@dataclass
class Price:
    currency: Literal["EUR", "USD"]


@dataclass
class Opened:
    version: Literal[1]
    type: Literal["opened"]


@dataclass
class Closed:
    version: Literal[2]
    type: Literal["closed"]


class Kind(enum.Enum):
    ORDER = "order"


@pytest.mark.parametrize(("name", "written"), [(True, True), (False, "false"), (0, 0), (Kind.ORDER, "order")])
def test_a_name_is_spelled_as_in_json(name, written):
    kit, got = reading(sf.Topic("in", type_field="t", types={name: Order}), Order)
    kit.produce("in", {"t": written, "cents": 5}, key="k")
    assert got == [("k", Order(5))]


def test_a_header_may_have_the_tags_of_a_union():
    kit, got = reading(sf.Topic("in", type_header="t"), Placed | Cancelled)
    kit.produce("in", {"reason": "late"}, key="k", headers={"t": "cancelled"})
    assert got == [("k", Cancelled("late"))]


def test_a_topic_with_types_may_be_in_a_set():
    assert len({sf.Topic("in", type_field="t", types={"a": cls}) for cls in (Order, Order, Payment)}) == 2


@pytest.mark.parametrize(
    ("keys", "annotation", "text"),
    [
        ({"type_header": "ce_type"}, Price, 'type_header="ce_type", types='),
        ({"type_header": "ce_type"}, Opened | Closed, 'type_header="ce_type", types='),
        ({"other_types": "skip"}, Opened, "version and type could name the type"),
        ({"type_field": "t", "types": {1: Order, "1": Payment}}, Order | Payment, "a name twice"),
        ({"type_field": "t", "types": {"": Order}}, Order, "a class for each name"),
        ({"type_field": "t", "types": {"c": Order, "d": None}}, Order | None, "add None to the function's annotation"),
        ({"type_field": "t", "types": {"c": Order | None}}, Order | None, "add None to the function's annotation"),
        ({"type": "user.id"}, Order, "write id='user.id'"),
        ({"type": sf.Topic("in")}, Order, "alone or in a list"),
    ],
)
def test_unclear_types_are_refused(keys, annotation, text):
    with pytest.raises((TypeError, ValueError), match=text):
        reading(sf.Topic("in", **keys), annotation)


def cancelling(classes=None, **inputs):
    app = sf.App("shop", backlog_order="arrival")

    @app.workflow(topic=sf.Topic("in", classes, type_field="type"), signals=Cancelled, **inputs)
    async def order(wf: Workflow, start: Placed) -> None:
        wf.publish("out", (await wf.receive(Cancelled)).reason)

    kit = TestKit(app, keep_dead_letters=True)
    for value in (Cancelled("late"), Placed(5)):
        kit.produce("in", value, key="k")
    return kit.published("out")


def test_a_workflow_has_to_say_whether_its_topic_has_a_tagged_signal():
    with pytest.raises(TypeError, match="the topic in would skip the signal Cancelled"):
        cancelling()
    assert cancelling(Placed | Cancelled) == [Record("k", "late")]
    assert cancelling(Placed) == cancelling(web=Cancelled) == cancelling(signal_topics={"more": Cancelled}) == []
