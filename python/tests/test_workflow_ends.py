"""How runs begin and end, what is kept of them, and how they go on after a failure or a loss."""

from datetime import timedelta

import pytest
from test_workflow import MINUTE, Go, Note, build, deploy, kit_of, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Retry, Status, Workflow
from statefun_kafka.workflow._address import life_cycle
from statefun_kafka.workflow._format.journal import Wake

DAY = timedelta(days=1)


class Bank:
    """An application whose step fails for the amounts that are refused, or down."""

    def __init__(self, code, refused=(), down=(), **options):
        self.asked, self.keys, self.refused, self.down = [], [], set(refused), set(down)
        app = sf.App("t")

        @app.step(attempts=3)
        def pay(amount: int) -> int:
            self.asked.append(amount)
            self.keys.append(sf.step_key())
            if amount in self.refused | self.down:
                raise Failed("refused") if amount in self.refused else OSError("down")
            return amount

        @app.workflow("w", signals=Note, web=[Status, Retry], **options)
        async def workflow(wf: Workflow, go: Go) -> None:
            wf.publish("out", str(await code(wf, pay)))

        self.kit = TestKit(app)
        self.kit.send(workflow, "x", Go())

    def retry(self, **options):
        self.refused.clear()
        response = self.kit.post("t/w", "x", Retry(**options))
        return response.json()["reason"] if response.status != 204 else None

    def state(self):
        return self.kit.state("t/w", "x")


async def three(wf, pay):
    return [await wf.run(pay, n) for n in (1, 2, 3)]


@pytest.mark.parametrize("format", [1, 2])
@pytest.mark.parametrize("new_key", [False, True])
def test_a_retry_begins_at_the_failed_step_also_after_its_result_has_expired(monkeypatch, new_key, format):
    monkeypatch.setattr(life_cycle, "FORMAT", format)
    bank = Bank(three, refused=[2])
    (end,) = bank.state().ended.ends
    assert (end.state, end.reason, end.step, end.version, end.steps) == ("failed", "refused", "run pay #2", "workflow", 2)
    bank.kit.advance(13 * DAY)
    assert bank.retry(new_key=new_key) is None
    assert (bank.asked, out(bank.kit), bank.keys[1] != bank.keys[2]) == ([1, 2, 2, 3], ["[1, 2, 3]"], new_key)
    assert "no failed run" in bank.retry()


def test_a_retry_can_begin_earlier_and_the_same_retry_again_does_nothing():
    bank = Bank(three, refused=[3])
    retry = Retry("run pay #2", run=bank.state().history.run, accept_key_change=True)
    bank.kit.send("t/w", "x", retry)
    bank.kit.send("t/w", "x", retry)
    assert bank.asked == [1, 2, 3, 2, 3]
    assert 'no step "pay"' in bank.retry(step="pay")
    bank.kit.advance(14 * DAY)
    assert "no failed run" in bank.retry()


def test_a_retry_of_a_fan_out_repeats_only_what_has_failed():
    bank = Bank(lambda wf, pay: wf.gather(*[wf.run(pay, n) for n in range(6)]), refused=[1, 4])
    bank.retry()
    assert (bank.asked[6:], out(bank.kit)) == ([1, 4], ["[0, 1, 2, 3, 4, 5]"])


def test_a_run_that_has_undone_steps_is_not_retried_even_by_force():
    async def code(wf, pay):
        await wf.run(pay, 1)
        try:
            return await wf.run(pay, 2)
        except Failed:
            await wf.run(pay, -1)
            raise

    bank = Bank(code, refused=[2])
    assert '"run pay #3" may have undone' in bank.retry()
    assert "web client" in bank.retry(force=True)
    with pytest.raises(ValueError, match="has refused"):
        bank.kit.retry("t/w", "x", force=True)
    assert bank.asked == [1, 2, -1]


def test_a_retried_run_gets_its_signals_again_and_its_whole_time():
    async def code(wf, pay):
        with wf.timeout(DAY):
            await wf.run(pay, 1)
            first = await wf.receive(Note)
            await wf.run(pay, 2)
            return first.text + (await wf.receive(Note)).text + (await wf.receive(Note)).text

    bank = Bank(code, refused=[2])
    bank.kit.send_all("t/w", "x", Note("a"), Note("b"))
    bank.kit.advance(2 * DAY)
    bank.retry(step="run pay", accept_key_change=True)
    bank.kit.advance(DAY)
    assert bank.state().history.end.step == "timeout"
    bank.retry()
    bank.kit.advance(DAY - MINUTE)
    bank.kit.send("t/w", "x", Note("c"))
    assert (bank.asked, out(bank.kit)) == ([1, 2, 1, 2], ["abc"])


def test_a_cancel_of_a_failed_run_is_shown_and_stops_a_retry():
    bank = Bank(three, refused=[1])
    bank.kit.send("t/w", "x", Cancel())
    assert bank.state().ended.ends == []  # or the worker would count the run again
    assert "cancelled" in bank.kit.post("t/w", "x", Status()).json()["reason"]
    bank.kit.advance(3 * DAY)
    assert "a Cancel has come" in bank.retry()


def test_the_same_start_of_a_failed_run_says_how_to_run_it_again(caplog):
    Bank(three, refused=[1]).kit.send("t/w", "x", Go())
    assert "workflows retry" in caplog.text


def test_after_a_cancel_only_the_steps_that_undo_are_tried_again():
    async def code(wf, pay):
        try:
            await wf.run(pay, 1)
        except Cancelled:
            await wf.run(pay, -1)

    bank = Bank(code, down=[1, -1])
    bank.kit.send("t/w", "x", Cancel())
    bank.kit.advance(DAY)
    assert bank.asked == [1, -1, -1, -1]


def test_all_runs_that_end_in_one_call_are_listed_and_the_failed_one_is_kept():
    async def code(wf: Workflow, go: Go) -> None:
        if go.n == 1:
            raise Failed("one")
        if go.n == 0:
            await wf.sleep(MINUTE)

    kit = kit_of(code, queue=True, keep_steps=True)
    kit.send_all("t/w", "x", Go(0), Go(1), Go(2), Go(0))
    kit.advance(MINUTE)
    state = kit.state("t/w", "x")
    assert ([each.state for each in state.ended.ends], state.history.end.reason) == (["done", "failed", "done"], "one")
    assert state.status.state == "running"


@pytest.mark.parametrize("queue", [False, True])
def test_a_cancel_that_overtakes_its_start_is_kept(queue):
    async def code(wf: Workflow, go: Go) -> None:
        wf.publish("out", "shipped")

    kit = kit_of(code, queue=queue)
    kit.send_all("t/w", "x", Cancel(), Cancel())
    kit.send("t/w", "x", Go())
    assert (out(kit), kit.state("t/w", "x").ended.state) == ([], "cancelled")
    kit.send("t/w", "x", Retry())
    assert out(kit) == ["shipped"]


def test_the_status_of_a_run_that_has_ignored_a_cancel_says_so():
    async def code(wf: Workflow, go: Go) -> None:
        with wf.shield():
            await wf.sleep(MINUTE)

    kit = kit_of(code, web=Status)
    kit.send_all("t/w", "x", Go(), Cancel())
    kit.advance(MINUTE)
    assert "cancelled" in kit.post("t/w", "x", Status()).json()["reason"]


def test_a_refused_start_fails_the_call_and_a_failed_child_can_be_called_again():
    async def parent(wf: Workflow, go: Go) -> None:
        for n in (-1, 0, 0):
            try:
                await wf.call(child, "c", Go(n), None)
            except Failed as error:
                wf.publish("out", str(error))

    app = build(parent)

    @app.workflow
    async def child(wf: Workflow, go: Go) -> None:
        wf.publish("out", "begun")
        raise sf.InvalidMessage("negative") if go.n < 0 else Failed("busy")

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    assert out(kit) == ["negative", "begun", "busy", "begun", "busy"]


@pytest.mark.parametrize(("queue", "ids"), [(False, ["2000-01-01T00:00:00Z", "2000-01-01T00:01:00Z"]), (True, ["w", "w"])])
def test_each_tick_starts_a_run(queue, ids):
    async def code(wf: Workflow, tick: sf.Tick) -> None:
        await wf.sleep(DAY)
        wf.publish("out", wf.id)

    kit = kit_of(code, cron="* * * * *", zone="Europe/Berlin", queue=queue)
    for wait in (MINUTE, 2 * DAY):
        kit.tick("t/w")
        kit.advance(wait)
    assert out(kit) == ids


def test_a_timer_may_get_the_duration_that_another_one_had():
    def reminders(*days):
        async def code(wf: Workflow, go: Go) -> None:
            wf.publish("out", str(len(await wf.gather(*[wf.sleep(each * DAY) for each in days]))))

        return code

    kit = kit_of(reminders(1, 3, 7))
    kit.send("t/w", "x", Go())
    deploy(kit, reminders(1, 7, 14))
    kit.advance(7 * DAY)
    assert out(kit) == ["3"]


def test_a_run_goes_on_without_its_lost_timers_requests_and_replies():
    async def code(wf: Workflow, go: Go) -> None:
        steps = [wf.call("other/f", "a", 1, int), wf.request("bank", sf.Request()), wf.call(child, "c", go, str), wf.sleep(DAY)]
        with pytest.raises(Failed, match="is unknown"):
            await steps[0]
        wf.publish("out", f"{(await steps[1]).status} {await steps[2]} {await steps[3]}")

    app = build(code)
    app.service("bank", url="http://bank.invalid")

    @app.workflow(signals=Note)
    async def child(wf: Workflow, go: Go) -> str:
        return (await wf.receive(Note)).text

    kit = TestKit(app)
    app.names_mistakes = False
    kit.send("t/w", "x", Go())
    kit._waiting.clear()
    kit.send("t/w", "x", Wake(lost="*"))
    first, second = kit.requests("bank")
    assert (first, len(kit.sent("other/f"))) == (second, 1)
    kit.answer(second, sf.Answer(status=201))
    kit.send(child, "c", Note("a"))
    kit.advance(DAY)
    assert out(kit) == ["201 a None"]
