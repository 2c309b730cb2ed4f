"""A message that no run takes becomes a dead letter."""

from dataclasses import dataclass, make_dataclass
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Workflow

HOUR = timedelta(hours=1)


@dataclass
class Paid:
    text: str = ""


def shop(**options):
    app = sf.App("t", backlog_order="arrival")

    @app.workflow(signals=[Paid], **options)
    async def bill(wf: Workflow, cents: int) -> None:
        await wf.receive(Paid)
        await wf.sleep(timedelta(minutes=1))
        if cents < 0:
            raise Failed("the bill is wrong")

    @app.function(sends_to=["t/bill"])
    def front(ctx: sf.Context, cents: int) -> None:
        ctx.send(bill, ctx.id, cents)

    return app


LARGE = Paid("x" * 100_000)


@pytest.mark.parametrize("drops", [False, True])
@pytest.mark.parametrize(
    ("steps", "reasons"),
    [
        ([1, Paid()], []),
        ([1, 1, Paid()], []),
        ([Paid(), 23 * HOUR, 1], []),
        ([Cancel()], []),
        ([-1, Paid(), Paid(), HOUR, Paid(), 25 * HOUR, Paid()], []),  # A failed run keeps them for its retry.
        ([-1, Paid(), Paid(), HOUR, Paid(), 25 * HOUR, Paid(), 300 * HOUR], ["its run has ended"] * 3),
        ([-1, Paid(), 26 * HOUR, Paid(), 400 * HOUR], ["its run has ended"]),  # It has waited for a start too.
        ([-1, Paid(), Paid(), 26 * HOUR, 1], ["its run has ended"]),
        ([Paid(), 25 * HOUR, 1], ["no run has begun"]),
        ([Paid(), 23 * HOUR, Paid()], ["no run has begun"] * 2),
        ([1, Paid(), Paid()], ["its run has ended"]),
        ([1, Paid(), Paid(), Cancel()], ["its run has ended"]),
        ([1, Paid(), HOUR, Paid()], ["its run has ended"]),
        ([1, Paid(), LARGE, LARGE, LARGE], ["its run has ended"] * 3),  # Two of them overflow.
        ([1, 2], ["another message"]),
    ],
)
def test_what_no_run_takes(steps, reasons, drops):
    kit = TestKit(shop(drop_untaken=drops))
    for step in [*steps, 48 * HOUR]:
        if isinstance(step, timedelta):
            kit.advance(step)
        else:
            kit.send("t/front" if isinstance(step, int) else "t/bill", "a", step)
    letters = kit.dead_letters()
    assert len(letters) == (0 if drops else len(reasons))
    assert all(reason in letter.reason and letter.to == ("t/bill", "a") for letter, reason in zip(letters, reasons, strict=False))


def test_a_signal_expires_during_an_outage_and_a_later_one_replaces_its_state():
    kit = TestKit(shop())
    kit.send("t/bill", "a", Paid())
    with kit.outage():
        kit.advance(400 * HOUR)
        kit.send("t/bill", "a", Paid())
    assert len(kit.dead_letters()) == 1


def deposits(signal):
    app = sf.App("t", backlog_order="arrival")

    @app.workflow(signals=[signal])
    async def deposit(wf: Workflow, _: int) -> None:
        await wf.sleep(HOUR)
        await wf.receive(signal)

    return app


def test_a_signal_in_the_inbox_waits_for_code_that_takes_its_values():
    kit = TestKit(deposits(Paid))
    kit.send_all("t/deposit", "a", Paid("coupon"), 1)
    kit.deploy(deposits(make_dataclass("Paid", [("note", str, "")])))
    with pytest.raises(Exception, match=r"Paid\.text is stored"):
        kit.advance(HOUR)
