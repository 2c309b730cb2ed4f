"""A workflow can return what a step can, to a workflow and to a client."""

from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from enum import Enum
from typing import Any, Literal
from uuid import UUID

import pytest

import statefun_kafka as sf
from statefun_kafka.client._exchange import Response
from statefun_kafka.client._values import body_of, reply_of
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Result, Workflow


@dataclass
class Line:
    price: Decimal


class Colour(Enum):
    RED = "red"


def shop(annotation, value):
    app = sf.App("t")

    @app.workflow(web=True)
    async def child(wf: Workflow, start: str) -> annotation:
        return value

    @app.workflow(signals=[int])
    async def parent(wf: Workflow, start: str) -> None:
        result = await wf.call(child, "k", "", type(value) if annotation is Any else annotation)
        await wf.receive(int)  # so that a replay reads the result from the journal
        wf.publish("out", repr(result))

    return app


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (list[Line], [Line(Decimal("1.10"))]),
        (list[int], []),
        (dict[int, UUID], {1: UUID(int=2)}),
        (tuple[int, str], (1, "a")),
        (Decimal, Decimal("1.10")),
        (UUID, UUID(int=1)),
        (bytes, b"\xff"),
        (datetime, datetime(2027, 1, 1, tzinfo=UTC)),
        (Colour, Colour.RED),
        (Literal["yes", "no"], "yes"),
        (Literal[Colour.RED, None], Colour.RED),
        (list[int] | None, None),
        (list[int] | Line, Line(Decimal(1))),
        (Decimal | str, Decimal(1)),
        (Decimal | str, "1"),
        (Any, {"a": [1]}),
        (Any, Decimal("1.10")),
    ],
)
def test_a_result_arrives_as_it_was_returned(annotation, value):
    kit = TestKit(app := shop(annotation, value))
    kit.send("t/parent", "k", "")
    kit.send("t/parent", "k", 1)
    assert [each.value for each in kit.published("out")] == [repr(value)]
    kit.send("t/child", "k", Result(), sender=sf.Address("other/caller", "k"))
    typename, body = body_of(kit.sent("other/caller")[0].message, app, None)
    assert repr(reply_of(Response(200, {"statefun-type": typename}, body), app.functions()[0].versions[0].results, "t")) == repr(value)


def test_plain_http_gets_plain_json():
    assert TestKit(shop(list[Line], [Line(Decimal("1.10"))])).post("t/child", "k", "").json() == [{"price": "1.10"}]


@pytest.mark.parametrize(("annotation", "value", "words"), [(int, [1], "cannot be a message"), (Any, [object()], r"result\[0\]")])
def test_a_wrong_result_is_a_bug(annotation, value, words):
    with pytest.raises((TypeError, ValueError), match=words):
        TestKit(shop(annotation, value)).send("t/child", "k", "")
