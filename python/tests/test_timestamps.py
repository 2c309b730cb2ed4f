"""Records whose timestamp is missing or impossible."""

from datetime import UTC, datetime, timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka._app.messages import OFFSET, PARTITION, TIMESTAMP, TOPIC
from statefun_kafka._wire.protobuf import address, header
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow


@pytest.mark.parametrize("timestamp", [None, b"-1", b"1800000000000000", b"%d" % (2**63 - 1)])
def test_such_a_record_stops_neither_its_key_nor_those_that_it_is_passed_on_to(timestamp, monkeypatch, caplog):
    now = datetime(2030, 1, 1, tzinfo=UTC)
    monkeypatch.setattr("time.time_ns", lambda: int(now.timestamp()) * 10**9)
    monkeypatch.setattr("statefun_kafka._app.messages.is_new_failure", lambda *_: True)
    app = sf.App("t")

    @app.workflow
    async def flow(wf: Workflow, start: str) -> None:
        wf.publish("out", f"flow {wf.now():%Y %H}")

    @app.function
    def order(ctx: sf.Context, m: str) -> None:
        if ctx.caller is None:
            ctx.forward(flow, "b")
            ctx.send(order, "c", "sent")
            ctx.send(order, ctx.id, "deadline", at=ctx.now() + timedelta(hours=1))
        ctx.publish("out", f"{m} {ctx.now():%Y %H}")

    kit = TestKit(app, now=now)
    place = header(TOPIC, b"in") + header(PARTITION, b"0") + header(OFFSET, b"7") + (header(TIMESTAMP, timestamp) if timestamp else b"")
    kit._call(address(order.head, "a"), [(b"", app._encode("record") + place)])
    kit.advance(timedelta(hours=1))
    assert [each.value for each in kit.published("out")] == ["record 2030 00", "flow 2030 00", "sent 2030 00", "deadline 2030 01"]
    assert "the timestamp of t/order/in/0/7 is missing" in caplog.text
