"""A retry beside branches, called workflows and signals: nothing is lost, and nothing is done under the key of something else."""

from contextlib import suppress

import pytest
from test_workflow import MINUTE, Go, Note, build, kit_of, out
from test_workflow_ends import DAY, Bank

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Status, Workflow


def has_a_key_for_each_amount(bank):
    return len(set(bank.asked)) == len(set(bank.keys)) == len(set(zip(bank.asked, bank.keys, strict=True)))


@pytest.mark.parametrize("limit", [None, 1, 2])
@pytest.mark.parametrize("refused", [10, 21, 32])
def test_the_steps_of_branches_keep_their_keys_although_a_retry_changes_their_order(limit, refused):
    async def code(wf, pay):
        async def pays(*amounts):
            return [await wf.run(pay, each) for each in amounts]

        async def order(n):
            await pays(n, n + 1)
            await wf.gather(pays(n + 2, n + 3), pays(n + 4, n + 5))

        await wf.gather(*map(order, (10, 20, 30)), limit=limit)
        await wf.gather(order(40))
        return await pays(1)

    bank = Bank(code, refused=[refused])
    bank.retry()
    assert out(bank.kit) == ["[1]"]
    assert has_a_key_for_each_amount(bank)


def test_a_step_of_a_branch_can_get_a_new_key():
    async def code(wf, pay):
        async def one(n):
            await wf.run(pay, n)

        await wf.gather(one(1), one(2))

    bank = Bank(code, refused=[1, 2])
    bank.retry(new_key=True)
    assert (bank.keys[0] == bank.keys[2], bank.keys[1] == bank.keys[3]) == (False, True)


def family(*, queue=False, again=False, undoes=False, restarts=False):
    """A parent whose child has failed at its second step, and the amounts that were asked for."""

    async def parent(wf: Workflow, go: Go) -> None:
        wf.publish("out", await wf.call(child, "c", go, str, again=again))

    app, asked = build(parent), []

    @app.step
    def pay(amount: int) -> None:
        asked.append(amount)
        if asked == [1, 2]:
            raise Failed("refused")

    @app.workflow(queue=queue)
    async def child(wf: Workflow, go: Go) -> str:
        if go.n == 0:
            await wf.run(pay, 1)
            if restarts:
                return wf.restart(Go(1))
        try:
            await wf.run(pay, 2)
        except Failed:
            if undoes:
                await wf.run(pay, -1)
            raise
        return "paid"

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    return kit, asked


CHILDREN = [{}, {"queue": True}, {"again": True}, {"restarts": True}, {"restarts": True, "queue": True}]


@pytest.mark.parametrize("days", [0, 3])
@pytest.mark.parametrize("child_first", [False, True])
@pytest.mark.parametrize("options", CHILDREN, ids=str)
def test_a_retry_lets_a_failed_child_go_on_from_its_failed_step(options, child_first, days):
    kit, asked = family(**options)
    kit.advance(days * DAY)
    if child_first:
        kit.retry("t/child", "c")
    kit.retry("t/w", "x")
    assert (asked, out(kit)) == ([1, 2, 2], ["paid"])


@pytest.mark.parametrize("days", [0, 3])
@pytest.mark.parametrize("cancelled", [False, True])
@pytest.mark.parametrize("options", CHILDREN, ids=str)
def test_a_retry_does_not_run_a_child_that_takes_force(options, cancelled, days):
    kit, asked = family(undoes=not cancelled, **options)
    before = asked.copy()
    if cancelled:
        kit.send("t/child", "c", Cancel())
    kit.advance(days * DAY)
    kit.retry("t/w", "x")
    assert (asked, out(kit)) == (before, [])
    assert "refused" in kit.state("t/w", "x").history.end.reason


@pytest.mark.parametrize("notes_before", [0, 1, 2], ids=["waits", "runs", "is done"])
def test_a_retry_does_not_queue_a_child_twice(notes_before):
    async def parent(wf: Workflow, go: Go) -> None:
        with wf.timeout(MINUTE):
            wf.publish("out", await wf.call(child, "c", go, str))

    app = build(parent)

    @app.workflow(queue=True, signals=Note)
    async def child(wf: Workflow, go: Go) -> str:
        return (await wf.receive(Note)).text

    kit, notes = TestKit(app), [Note("a"), Note("b"), Note("c")]
    kit.send(child, "c", Go())
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    kit.send_all(child, "c", *notes[:notes_before])
    kit.retry("t/w", "x")
    kit.send_all(child, "c", *notes[notes_before:])
    assert out(kit) == ["b"]


async def reads_notes(wf, pay):
    await wf.run(pay, 1)
    return (await wf.receive(Note)).text + (await wf.receive(Note)).text


@pytest.mark.parametrize("before", [0, 3])
@pytest.mark.parametrize("after", [0, 3])
def test_a_signal_for_a_failed_run_waits_for_its_retry(before, after):
    bank = Bank(reads_notes, refused=[1])
    bank.kit.advance(before * DAY)
    bank.kit.send("t/w", "x", Note("a"))
    bank.kit.advance(after * DAY)
    bank.retry()
    bank.kit.send("t/w", "x", Note("b"))
    assert out(bank.kit) == ["ab"]


@pytest.mark.parametrize(("size", "kept"), [(1, 100), (50_000, 2)])
def test_a_failed_run_keeps_only_so_many_signals(size, kept):
    bank = Bank(reads_notes, refused=[1])
    bank.kit.send_all("t/w", "x", *[Note("a" * size)] * (kept + 1))
    assert len(bank.state().history.unread) == kept
    assert len(bank.kit.dead_letters()) == 1


def test_a_cancel_ends_the_pause_before_an_attempt_that_will_not_be_made():
    async def code(wf, pay):
        charge = wf.run(pay, 1)
        try:
            await charge
        except Cancelled:
            await charge

    bank = Bank(code, down=[1])
    bank.kit.send("t/w", "x", Cancel())
    assert (bank.asked, bank.state().journal, bank.kit._waiting) == ([1], None, [])


def test_a_restart_does_not_hide_a_cancel_that_was_swallowed():
    async def code(wf: Workflow, go: Go) -> None:
        with suppress(Cancelled):
            await wf.sleep(MINUTE)
        return wf.restart(Go(go.n + 1)) if go.n < 2 else None

    kit = kit_of(code, web=Status)
    kit.send_all("t/w", "x", Go(), Cancel())
    for state in ("running", "running", "done"):
        status = kit.post("t/w", "x", Status()).json()
        assert (status["state"], "cancelled" in status["reason"]) == (state, True)
        kit.advance(MINUTE)


def test_a_workflow_with_a_schedule_answers_whoever_calls_it_with_a_tick():
    async def catch_up(wf: Workflow, go: Go) -> None:
        wf.publish("out", await wf.call(nightly, "by-hand", sf.Tick(schedule="t/nightly", time=wf.now(), missed=0), str))

    app = build(catch_up)

    @app.workflow(cron="0 2 * * *")
    async def nightly(wf: Workflow, tick: sf.Tick) -> str:
        return wf.id

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    assert out(kit) == ["by-hand"]
