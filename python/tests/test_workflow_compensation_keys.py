"""After a retry, the key of a compensation goes only to the same compensation, and only while its work is not done anew."""

import json
from contextlib import suppress
from datetime import timedelta

import pytest
from test_workflow_retry_keys import PREVIEW

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Retry, Timeout, Workflow
from statefun_kafka.workflow._address import cache, life_cycle
from statefun_kafka.workflow._format import limits

TOWNS = ["Rome", "Venice", "Milan"]


class Agency:
    """A run, and a service that remembers its keys. Done has what the service has carried out."""

    def __init__(self, code, *refused):
        self.requests, self.cache, self.done, self.refused = {}, {}, [], set(refused)
        self.kit = TestKit(self.app(code))
        self.kit.send("t/w", "x", 1)
        self.answer()

    def ask(self, key, request):
        assert self.requests.setdefault(key, request) == request or self.requests[key] in self.refused
        if key not in self.cache and request not in self.refused:
            self.done.append(request)
            self.cache[key] = f"r{len(self.done)}"
        return self.cache.get(key)

    def app(self, code):
        app = sf.App("t")
        app.service("agency", url="http://agency.invalid")

        def declare(action):
            @app.step(action, attempts=1)
            def step(what: str) -> str:
                if receipt := self.ask(sf.step_key(), f"{action} {what}"):
                    return receipt
                raise Failed("refused")

            return step

        steps = {action: declare(action) for action in ("book", "give_back", "charge", "refund")}

        @app.workflow("w", signals=str)
        async def workflow(wf: Workflow, start: int) -> None:
            await code(wf, lambda action, what: wf.run(steps[action], what))

        return app

    def answer(self):
        while requests := self.kit.requests("agency"):
            for each in requests:
                self.kit.answer(each, sf.Answer(status=200 if self.ask(each.request.key, each.request.json) else 409))

    def retry(self, *refused, **options):
        """What the service carries out after a forced retry."""
        self.refused, before = set(refused), len(self.done)
        self.kit.retry("t/w", "x", force=True, **options)
        self.answer()
        return self.done[before:]

    def preview(self, **options):
        self.kit.send("t/w", "x", Retry(force=True, **options), sender=PREVIEW)
        return json.loads(self.kit.sent(PREVIEW.function)[0].message.data)


async def trip(wf, do, towns=TOWNS):
    booked = []
    try:
        for town in towns:
            await do("book", town)
            booked.append(town)
    except (Failed, Cancelled):
        for town in reversed(booked):
            await do("give_back", town)
        raise


async def in_finally(wf, do):
    booked = []
    try:
        for town in TOWNS:
            await do("book", town)
            booked.append(town)
    finally:
        for town in reversed(booked):
            await do("give_back", town)


async def in_branches(wf, do):
    async def give_back(town):
        await do("give_back", town)

    booked = []
    try:
        for town in TOWNS:
            await do("book", town)
            booked.append(town)
    except Failed:
        await wf.gather(*map(give_back, reversed(booked)), limit=1)
        raise


async def behind_except(wf, do):
    booked, failure = [], None
    try:
        for town in TOWNS:
            await do("book", town)
            booked.append(town)
    except Failed as error:
        failure = error
    for town in reversed(booked):
        await do("give_back", town)
    if failure:
        raise failure


async def in_a_branch(wf, do):
    await wf.gather(trip(wf, do))


async def by_requests(wf, do):
    async def request(action, town):
        if (await wf.request("agency", sf.Request(json=f"{action} {town}"))).status != 200:
            raise Failed("refused")

    await trip(wf, request)


CODES = pytest.mark.parametrize("code", [trip, in_finally, in_branches, behind_except, in_a_branch, by_requests])


def first_step(agency):
    return agency.kit.state("t/w", "x").history.steps[0].name


@CODES
def test_a_booking_that_is_made_anew_is_given_back_anew(code):
    agency = Agency(code, "book Venice")
    anew = {"step": first_step(agency), "new_key": True}
    assert agency.retry("book Milan", **anew) == ["book Rome", "book Venice", "give_back Venice", "give_back Rome"]
    assert agency.retry("book Milan", **anew) == ["book Rome", "give_back Rome"]
    assert agency.retry("book Rome", **anew) == []
    assert agency.retry("book Milan", step=anew["step"]) == ["book Rome", "give_back Rome"]


@CODES
@pytest.mark.parametrize("options", [{}, {"new_key": True}], ids=str)
def test_a_booking_that_stays_is_given_back_once(code, options):
    agency = Agency(code, "book Venice")
    assert agency.retry("book Venice", **options) == []
    assert agency.retry("book Milan", **options) == ["book Venice", "give_back Venice"]
    assert agency.retry("book Milan", step=first_step(agency)) == []


@pytest.mark.parametrize("code", [trip, by_requests])
def test_a_run_of_format_1(code, monkeypatch):
    monkeypatch.setattr(life_cycle, "FORMAT", 1)
    agency = Agency(code, "book Venice")
    assert agency.retry("book Milan") == ["book Venice", "give_back Venice"]


def test_a_compensation_after_a_cancel():
    async def code(wf, do):
        async def waits(action, town):
            if action == "book" and town != "Rome":
                await wf.receive(str)
            await do(action, town)

        await trip(wf, waits)

    agency = Agency(code)
    agency.kit.send("t/w", "x", Cancel())
    agency.retry()
    agency.kit.send("t/w", "x", "go on")
    agency.kit.send("t/w", "x", Cancel())
    assert agency.done == ["book Rome", "give_back Rome", "book Venice", "give_back Venice"]


def test_a_compensation_that_has_failed_keeps_its_key_and_gives_it_to_no_other():
    agency = Agency(trip, "book Venice", "give_back Rome")
    assert agency.retry("book Milan", step="run book #2") == ["book Venice", "give_back Venice", "give_back Rome"]
    assert list(agency.requests.values()).count("give_back Rome") == 1


def test_a_failed_booking_that_was_given_back_to_be_safe_is_given_back_again():
    async def code(wf, do):
        tried = []
        try:
            for town in TOWNS:
                tried.append(town)
                await do("book", f"o-1 {town}")
        except Failed:
            for town in tried:
                await do("give_back", f"o-1 {town}")
            raise

    assert Agency(code, "book o-1 Venice").retry("book o-1 Milan") == ["book o-1 Venice", "give_back o-1 Venice", "give_back o-1 Milan"]


@pytest.mark.parametrize("by_receipt", [False, True])
def test_a_refund_is_made_again_only_after_a_new_charge(by_receipt):
    async def code(wf, do):
        receipt = await do("charge", "o-1 500")
        try:
            await do("book", "o-1")
            await do("book", "o-1 Rome")
        except Failed:
            await do("refund", receipt if by_receipt else "o-1")
            raise

    agency = Agency(code, "book o-1")
    assert agency.retry("book o-1 Rome", new_key=True) == ["book o-1"]
    assert [each.split()[0] for each in agency.retry("book o-1 Rome", step="run charge", new_key=True)] == ["charge", "refund"]


def test_a_new_key_for_another_step_of_the_order_repeats_no_refund():
    async def code(wf, do):
        await do("book", "o-1")
        receipt = await do("charge", "o-1 500")
        try:
            await do("book", "Rome")
        except Failed:
            await do("refund", f"o-1 {receipt}")
            await do("give_back", "o-1")
            raise

    assert Agency(code, "book Rome").retry("book Rome", step="run book", new_key=True) == ["book o-1", "give_back o-1"]


def test_a_payment_from_before_the_run_is_refunded_once():
    async def code(wf, do):
        try:
            await do("book", wf.id)
            await do("book", "Rome")
        except Failed:
            await do("refund", wf.id)
            raise

    assert Agency(code, "book x").retry("book Rome") == ["book x"]


@pytest.mark.parametrize("new_key", [False, True])
def test_the_only_charge_keeps_its_key_for_other_values_if_the_run_comes_the_same_way(new_key):
    async def code(wf, do):
        await do("book", "Rome")
        with suppress(Failed):
            await do("book", "Venice")
        await do("charge", str(wf.now()))
        await do("book", "Milan")

    agency = Agency(code, "book Venice", "book Milan")
    agency.requests.clear()  # the charge is to have other values
    agency.kit.advance(timedelta(hours=1))
    assert agency.retry("book Venice", step="run book", new_key=new_key) == ["book Rome"] * new_key + ["book Milan"]


def test_a_charge_on_another_way_does_not_get_the_key_of_the_only_charge():
    async def code(wf, do):
        await do("book", "Rome")
        with suppress(Timeout), wf.timeout(timedelta(hours=1)):
            await do("charge", await wf.receive(str))
        await do("charge", "500")
        await do("book", "Milan")

    agency = Agency(code, "book Milan")
    agency.kit.advance(timedelta(hours=2))
    agency.retry(step="run book")
    agency.kit.send("t/w", "x", "20")
    assert agency.done == ["book Rome", "charge 500", "charge 20", "book Milan"]


def test_a_step_behind_a_failure_that_is_awaited_late_is_no_compensation():
    async def code(wf, do):
        booking = do("book", "o-1")
        await do("book", "Rome")
        await do("charge", "o-1")
        await booking

    assert Agency(code, "book o-1").retry() == ["book o-1"]


def test_steps_behind_a_caught_failure_keep_their_keys_in_other_places():
    async def code(wf, do):
        try:
            await do("book", "Rome")
            await do("book", "Venice")
        except Failed:
            pass
        await do("book", "Milan")
        await do("charge", "500")

    assert Agency(code, "book Rome", "charge 500").retry(step="run book") == ["book Rome", "book Venice", "charge 500"]


def test_equal_compensations_have_a_key_each():
    async def code(wf, do):
        await trip(wf, lambda action, town: do(action, town) if action == "book" else do("refund", "10"), [*TOWNS, "Pisa"])

    assert Agency(code, "book Milan").retry("book Pisa") == ["book Milan", "refund 10"]


@pytest.mark.parametrize("is_completed", [False, True])
def test_a_fix_keeps_the_key_of_a_compensation_unless_that_was_completed(is_completed):
    agency = Agency(trip, "book Venice", *([] if is_completed else ["give_back Rome"]))
    agency.kit.deploy(agency.app(lambda wf, do: trip(wf, lambda action, town: do(action, town if action == "book" else "Roma"))))
    assert agency.retry("give_back Rome", step="run give_back") == ["give_back Roma"]
    assert len(agency.requests) == 3 + is_completed


@pytest.mark.parametrize("replays", [False, True])
def test_the_keys_of_many_compensations_are_in_the_pages(replays, monkeypatch):
    if replays:
        monkeypatch.setattr(cache, "runs", cache.Cache(0))
    agency = Agency(lambda wf, do: trip(wf, do, [f"t{n}" for n in range(42)]), "book t40")
    assert agency.retry("book t41") == ["book t40", "give_back t40"]


def test_the_preview_names_the_compensations_in_both_lists_with_a_new_key():
    agency, names = Agency(trip, "book Venice"), ["run give_back"]
    assert agency.preview() == {"compensations": names}
    assert agency.preview(new_key=True) == {"compensations": names, "keysMayChange": names}


def test_only_a_retry_that_forgets_a_compensation_raises_the_format():
    for refused, format in ("book Rome", 2), ("book Venice", 4):
        agency = Agency(trip, refused)
        agency.retry(refused)
        assert agency.kit.state("t/w", "x").history.format == format


def test_a_retry_is_refused_before_it_remembers_too_many_keys(monkeypatch):
    monkeypatch.setattr(limits, "SPENT_KEYS", 1)
    assert "start a new run" in Agency(trip, "book Milan").preview()["refusal"]
