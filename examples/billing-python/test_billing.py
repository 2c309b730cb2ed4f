from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
import statefun_kafka as sf
from billing.core import pay, tax
from billing.invoices import invoice, invoicing
from billing.messages import Cancel, Decide, Subscribe, Usage
from billing.reports import daily, tenant
from billing.subscriptions import subscription
from main import app
from statefun_kafka import workflow
from statefun_kafka.testing import TestKit

BERLIN = ZoneInfo("Europe/Berlin")
SECOND = timedelta(seconds=1)


def subscribed(plan="basic", seed=None):
    kit = TestKit(app, repeat=True, seed=seed, now=datetime(2026, 12, 15, tzinfo=UTC))
    assert kit.post(subscription, "acme:ada", Subscribe(plan, "Europe/Berlin")).status == 201
    return kit


def until(kit, month, early=timedelta()):
    kit.advance(datetime(2027, month, 1, tzinfo=BERLIN) - kit.now - early)


def play_services(kit, charge=201, commit=200):
    """Answers requests until there are none, and returns their keys."""
    answers = {
        "reservations": sf.Answer(status=201, json={"tax": 200}),
        "charges": sf.Answer(status=charge, json={"id": "charge-1"}),
        "commits": sf.Answer(status=commit),
        "releases": sf.Answer(status=200),
    }
    keys = []
    while requests := kit.requests(tax) + kit.requests(pay):
        for sent in requests:
            assert sent.request.share == "acme"
            keys.append(sent.request.key.removeprefix("acme:ada:1-"))
            kit.answer(sent, answers.get(sent.request.path, sf.Answer(status=201)))
    return keys


def ledger(kit):
    return [record.json()["kind"] for record in kit.published("ledger")]


def test_each_month_of_a_year_ends_at_midnight_in_berlin():
    kit = subscribed()
    for month in range(1, 13):
        until(kit, month, early=SECOND)
        assert ledger(kit) == []
        kit.advance(SECOND)
        assert ledger(kit) == ["closed"]


def test_an_outage_leaves_out_no_month_and_delays_no_later_one():
    kit = subscribed()
    with kit.hold(subscription):
        until(kit, 3, early=timedelta(days=10))
    assert ledger(kit) == ["closed", "closed"]
    until(kit, 3)
    assert ledger(kit) == ["closed"]


@pytest.mark.parametrize("seed", range(5))
def test_usage_in_a_backlog_is_billed_in_its_own_month(seed):
    kit = subscribed(seed=seed)
    with kit.hold(subscription):
        for month in 1, 2, 3:
            kit.send(subscription, "acme:ada", Usage(f"e-{month}", month))
            until(kit, month)
    assert [record.json()["units"] for record in kit.published("ledger")] == [1, 2, 3]


@pytest.mark.parametrize("seed", range(5))
def test_a_cancellation_after_an_outage_leaves_out_no_month(seed):
    kit = subscribed(seed=seed)
    with kit.hold(subscription):
        until(kit, 3, early=timedelta(days=10))
        kit.post(subscription, "acme:ada", Cancel())
    assert ledger(kit) == ["closed"] * 3


@pytest.mark.parametrize("seed", range(20))
def test_usage_is_paid_once(seed):
    kit = subscribed(seed=seed)
    kit.send_all(subscription, "acme:ada", Usage("a", 10), Usage("a", 10), Usage("b", 40))
    assert kit.get(subscription, "acme:ada").json() == {"plan": "basic", "due": "2027-01-01T00:00:00+01:00", "units": 50}
    until(kit, 1)
    play_services(kit)
    assert kit.get(tenant, "acme").json() == {"units": 50, "cents": {"open": 1200, "paid": 1200}}
    assert kit.published("customers")[-1].json() == {"unpaid": 0, "paid": 1200}


def test_a_card_is_tried_again_after_1_3_and_7_days():
    kit = subscribed()
    until(kit, 1)
    play_services(kit, charge=402)
    for attempt, days in enumerate((1, 3, 7), 1):
        kit.advance(timedelta(days=days) - SECOND)
        assert play_services(kit) == []
        kit.advance(SECOND)
        assert play_services(kit, charge=402)[0] == f"charging-{attempt}"
    assert kit.get(invoice, "acme:ada:1").json()["step"] == "uncollectible"
    assert kit.get(subscription, "acme:ada").json()["unpaid"] == {"acme:ada:1": 1100}


def test_a_charge_with_an_unknown_outcome_is_repeated_with_its_key():
    kit = subscribed()
    until(kit, 1)
    kit.answer(kit.requests(tax)[0], sf.Answer(status=201, json={"tax": 200}))
    kit.answer(kit.requests(pay)[0], sf.Answer(error="timeout"))
    kit.advance(timedelta(minutes=1))
    assert play_services(kit) == ["charging-0", "committing-0"]


def test_a_large_invoice_waits_for_its_approval_and_is_refunded_without_tax():
    kit = subscribed("enterprise")
    until(kit, 1)
    assert play_services(kit) == ["reserving-0"]
    assert kit.post(invoice, "acme:ada:1", Decide(True, "finance")).status == 200
    assert kit.post(invoice, "acme:ada:1", Decide(False, "finance")).status == 409
    assert play_services(kit, commit=410) == ["charging-0", "committing-0", "refunding-0"]
    assert ledger(kit) == ["closed", "decided", "refunded"]


def test_a_decision_before_the_invoice_is_refused_and_a_rejection_releases_the_tax():
    kit = subscribed("enterprise")
    assert kit.post(invoice, "acme:ada:1", Decide(True, "finance")).status == 409
    until(kit, 1)
    assert play_services(kit) == ["reserving-0"]
    assert kit.post(invoice, "acme:ada:1", Decide(False, "finance")).status == 200
    assert play_services(kit) == ["releasing-0"]
    kit.advance(timedelta(days=20))
    assert kit.get(invoice, "acme:ada:1").json() == {"step": "rejected", "net": 60_000, "tax": 200}


@pytest.mark.parametrize(("charge", "then", "status"), [(201, "committing-0", "paid"), (402, "releasing-1", "cancelled")])
def test_an_invoice_that_is_cancelled_during_its_charge_follows_the_answer(charge, then, status):
    kit = subscribed()
    until(kit, 1)
    kit.answer(kit.requests(tax)[0], sf.Answer(status=201, json={"tax": 200}))
    kit.send(invoicing, "acme:ada:1", workflow.Cancel())
    assert play_services(kit, charge=charge) == ["charging-0", then]
    assert ledger(kit) == ["closed", status]
    assert kit.published("customers")[-1].json()["unpaid"] == 0


def test_a_cancellation_is_billed_once_and_reported_on_the_next_morning():
    kit = subscribed()
    assert kit.post(subscription, "acme:ada", Cancel()).status == 204
    play_services(kit)
    until(kit, 6)
    assert ledger(kit) == ["closed", "paid"]
    kit.tick(daily)
    assert kit.published("mails")[-1].json() == {"kind": "daily", "day": "2027-06-01", "cents": {"open": 1100, "paid": 1100}}


def test_web_clients_can_send_only_what_is_meant_for_them():
    kit = subscribed()
    assert kit.post(subscription, "acme:bob", {"plan": "gold", "zone": "UTC"}).status == 422
    assert kit.post(subscription, "acme:bob", {"plan": "pro"}).status == 400
    assert kit.post(subscription, "acme:ada", Usage("a", -1000)).status == 415
    assert kit.get(subscription, "acme:bob").status == 404
