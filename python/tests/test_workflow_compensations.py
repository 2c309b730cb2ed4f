"""No retry forgets a compensation, a restart does all work again, and a key names one request."""

import json
from contextlib import suppress

import pytest
from test_workflow_retry_keys import PREVIEW

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Retry, Workflow
from statefun_kafka.workflow._address import cache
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
        assert self.requests.setdefault(key, request) == request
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

        @app.workflow("child")
        async def child(wf: Workflow, depth: int) -> None:
            if depth < 0:
                await trip(wf, lambda action, what: wf.run(steps[action], what))
            await (wf.call(child, "grandchild", depth - 1, None) if depth > 0 else wf.run(steps["charge"], "500"))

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

    def restart(self, *refused, **options):
        self.refused, before = set(refused), len(self.done)
        self.kit.restart("t/w", "x", **options)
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


@CODES
def test_no_retry_forgets_a_compensation_and_a_restart_does_all_work_again(code):
    agency = Agency(code, "book Venice")
    first = agency.kit.state("t/w", "x").history.steps[0].name
    for options in {}, {"new_key": True}, {"step": first, "accept_key_change": True}:
        assert "use workflows restart" in agency.preview(**options)["refusal"]
    assert agency.restart("book Milan") == ["book Rome", "book Venice", "give_back Venice", "give_back Rome"]
    assert agency.restart("book Venice") == ["book Rome", "give_back Rome"]


@pytest.mark.parametrize("code", [trip, in_finally, in_a_branch])
def test_a_failed_compensation_is_retried_before_a_restart(code, caplog):
    agency = Agency(code, "book Milan", "give_back Venice")
    with pytest.raises(ValueError, match="has refused"):
        agency.restart()
    assert '"run give_back" has not succeeded' in caplog.text
    assert agency.retry() == ["give_back Venice", "give_back Rome"]
    assert list(agency.requests.values()).count("give_back Venice") == 1
    assert agency.restart()[:3] == [f"book {town}" for town in TOWNS]


def test_a_failed_compensation_after_a_cancel_is_retried_with_the_cancel():
    async def code(wf, do):
        await trip(wf, lambda action, town: wf.receive(str) if town == "Milan" else do(action, town))

    agency = Agency(code, "give_back Rome")
    agency.kit.send("t/w", "x", Cancel())
    assert agency.retry() == ["give_back Rome"]
    assert agency.kit.state("t/w", "x").ended.state == "cancelled"


@pytest.mark.parametrize("by_time", [False, True])
def test_the_compensations_behind_a_failed_one_keep_their_keys(by_time):
    async def code(wf, do):
        try:
            await do("book", "Rome")
        except Failed:
            try:
                await do("give_back", "Rome")
            finally:
                await do("refund", str(wf.now()) if by_time else "500")
            raise

    agency = Agency(code, "book Rome", "give_back Rome")
    if by_time:
        assert agency.preview() == {"keysMayChange": ["run refund"], "needsAcceptance": True}
    else:
        assert agency.retry() == ["give_back Rome"]


def test_a_second_try_within_except_is_not_retried_past_its_refund():
    async def code(wf, do):
        await do("charge", "500")
        try:
            await do("book", "Rome")
        except Failed:
            try:
                await do("book", "Venice")
            except Failed:
                await do("refund", "500")
                raise

    assert '"run refund" may have undone' in Agency(code, "book Rome", "book Venice").preview()["refusal"]


def test_a_step_behind_a_failure_that_is_awaited_late_is_no_compensation():
    async def code(wf, do):
        booking = do("book", "o-1")
        await do("book", "Rome")
        await do("charge", "o-1")
        await booking

    assert Agency(code, "book o-1").retry() == ["book o-1"]


def test_a_refund_that_is_sent_before_the_code_raises_by_itself_is_not_forgotten():
    async def code(wf, do):
        if (await wf.request("agency", sf.Request(json="ship"))).status != 200:
            wf.send("other/card", wf.id, "refund")
            raise Failed("not shipped")

    assert "may have undone" in Agency(code, "ship").preview()["refusal"]


def test_a_restart_does_not_pass_by_the_failed_compensation_of_a_child():
    agency = Agency(lambda wf, do: wf.call("t/child", "child", -1, None), "book Venice", "give_back Rome")
    assert agency.restart() == []
    assert '"run give_back" has not succeeded' in agency.kit.state("t/w", "x").history.end.reason


def test_a_restart_runs_its_children_again_once_and_gets_no_signal_twice():
    async def code(wf, do):
        for _ in range(2):
            await wf.call("t/child", "child", 1, None)
        try:
            await do("book", await wf.receive(str))
        except Failed:
            await do("refund", "500")
            raise

    agency = Agency(code, "book Rome")
    agency.kit.send("t/w", "x", "Rome")
    assert agency.restart() == ["charge 500"]
    agency.kit.send("t/w", "x", "Milan")
    assert agency.done == ["charge 500", "refund 500", "charge 500", "book Milan"]


@pytest.mark.parametrize("replays", [False, True])
def test_behind_a_step_that_has_succeeded_each_key_stays_with_its_request(replays, monkeypatch):
    if replays:
        monkeypatch.setattr(cache, "runs", cache.Cache(0))
    towns = [f"t{n}" for n in range(42)]  # so that the keys are in the pages

    async def code(wf, do):
        with suppress(Failed):
            await do("book", "Rome")
            await do("book", "Venice")
        for town in towns:
            await do("book", town)

    agency = Agency(code, "book Rome", "book t41")
    assert agency.preview(step="run book")["needsAcceptance"]
    assert agency.retry(step="run book", accept_key_change=True) == ["book Rome", "book Venice", "book t41"]


async def without_compensations(wf, do):
    for town in TOWNS:
        await do("book", town)


def test_a_retry_is_refused_before_it_remembers_too_many_keys(monkeypatch):
    monkeypatch.setattr(limits, "SPENT_KEYS", 1)
    assert "would have repeated" in Agency(without_compensations, "book Milan").preview(step="run book", accept_key_change=True)["refusal"]
