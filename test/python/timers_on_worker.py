"""The test kit and the real worker agree on a delay from the clock. client_test.go runs this file."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

LAG = timedelta(seconds=3)

app = sf.App("billing", backlog_order="time")


@dataclass
class Bill:
    sent: datetime | None = None
    fired: str = ""
    client: sf.Address | None = None


@dataclass
class Ask:
    pass


@app.function(topic="usage", web=[Ask])
def bill(ctx: sf.Context[Bill], message: str | Ask) -> None:
    state = ctx.state
    if isinstance(message, Ask):
        state.client = ctx.caller
        ctx.publish("usage", "used")
    elif message == "used":
        if datetime.now(UTC) < ctx.now() + LAG:  # It makes the record a backlog.
            raise sf.Busy(after=timedelta(seconds=1))
        state.sent = ctx.now() + LAG
        ctx.send(bill, ctx.id, "deadline", after=timedelta(seconds=1), from_clock=True)
        ctx.send(bill, ctx.id, "period", after=timedelta(seconds=2))
    else:
        state.fired += f"{message} {'after' if ctx.now() > state.sent else 'before'} the bill;"
        if state.fired.count(";") == 2:
            ctx.send(*state.client, state.fired)


def test_a_delay_from_the_clock_ends_after_a_longer_one_from_the_time_of_an_old_record(statefun_worker):
    kit = TestKit(app)
    response = kit.post(bill, "ada", Ask())
    with kit.outage():
        kit.produce("usage", kit.published("usage")[0].value, key="ada")
        kit.advance(LAG)
    kit.advance(timedelta(seconds=1))
    assert response.text == "period before the bill;deadline after the bill;"
    assert statefun_worker(app).client.call(bill, "ada", Ask(), str) == response.text
