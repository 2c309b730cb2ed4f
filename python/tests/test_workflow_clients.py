"""What a workflow does for a typed client, and not for topics and plain HTTP."""

from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.client._operations import _FIRST_CANCEL
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Misfit, Result, Status, Workflow
from statefun_kafka.workflow._address import replies

FIRST_CANCEL = sf.Value("statefun.workflow/Cancel", _FIRST_CANCEL)


class Rental:
    def __init__(self, **options):
        app, self.bank = sf.App("t"), []

        @app.step
        def bank(what: str) -> None:
            self.bank.append(what)

        @app.workflow(signals=[int], web=True, **options)
        async def rent(wf: Workflow, what: str) -> None:
            await wf.run(bank, "charge")
            if what == "broken":
                raise Failed("it is broken")
            try:
                await wf.sleep(timedelta(days=30))
            finally:
                await wf.receive(int)
                await wf.run(bank, "refund")

        self.kit = TestKit(app)

    def ask(self, message, purpose="workflow", version=None):
        headers = {replies.PURPOSE: purpose} | ({replies.VERSION: str(version)} if version else {})
        self.kit.send("t/rent", "k", message, sender=sf.Address("statefun.http/client", "k"), headers=headers)
        return self.kit.sent("statefun.http/client")[-1].message


@pytest.mark.parametrize(("cancel", "bank"), [(FIRST_CANCEL, ["charge", "refund"]), (Cancel(), ["charge"])])
def test_a_repeated_cancel_spares_the_compensation_or_is_logged(cancel, bank, caplog):
    rental = Rental()
    assert rental.ask(cancel).status == 404
    rental.ask("bike", "start")
    assert [rental.ask(cancel).status, rental.ask(cancel).status] == [204, 204]
    rental.ask(1)
    assert rental.bank == bank
    assert ("cut the compensation of t/rent/'k' short" in caplog.text) == ("refund" not in bank)
    assert rental.ask(cancel).status == (204 if cancel is FIRST_CANCEL else 409)
    rental.kit.advance(timedelta(days=2))
    assert rental.ask(Result()).headers[replies.STATE] == "cancelled"


def failed_two_days_ago(**options):
    rental = Rental(**options)
    rental.ask("broken")
    rental.kit.advance(timedelta(days=2))
    return rental


def test_a_failed_run_is_known_as_long_as_its_steps_are_kept():
    rental = failed_two_days_ago()
    assert rental.ask(Status()).state == "failed"
    assert rental.ask("broken", "start").status == 204
    assert [rental.ask(each).json for each in (Result(), "broken")] == [{"reason": "it is broken"}] * 2
    assert rental.bank == ["charge"]
    rental.kit.advance(timedelta(days=13))
    assert rental.ask(Status()).state == "unknown"


def test_all_other_starts_begin_a_run_when_the_result_has_expired():
    by_topic, by_http, other, queue = (failed_two_days_ago(queue=n == 3) for n in range(4))
    by_topic.kit.send("t/rent", "k", "broken")
    by_http.kit.post("t/rent", "k", "broken")
    other.ask("bike", "start")
    queue.ask("broken")
    assert [each.bank for each in (by_topic, by_http, other, queue)] == [["charge", "charge"]] * 4


def test_a_start_waits_for_the_version_of_its_client():
    rental = Rental(version=2)
    with pytest.raises(Misfit, match="the run waits for newer code"):
        rental.ask("bike", "start", version=3)
    assert rental.bank == []
    assert [rental.ask("bike", "start", version=n).status for n in (1, 2)] == [204, 204]
