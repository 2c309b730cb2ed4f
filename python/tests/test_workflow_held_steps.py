"""The limit of a gather holds back steps of wf.run."""

from contextlib import suppress

import pytest
from test_workflow import MINUTE, out
from test_workflow_ends import Bank

from statefun_kafka.workflow import Cancel, Cancelled, Failed
from statefun_kafka.workflow._format.journal import Wake


@pytest.mark.parametrize("edited", [2, 1, 4, None])
def test_only_so_many_steps_run_and_each_runs_once_although_the_limit_is_edited(edited):
    limit = 2
    bank = Bank(lambda wf, pay: wf.gather(*(wf.run(pay, n) for n in range(6)), limit=limit), down=[0, 2])
    bank.kit.send("t/w", "x", Wake(lost="*"))
    assert bank.asked == [0, 1, 2]
    limit = edited
    bank.down.clear()
    bank.kit.advance(MINUTE)
    assert (sorted(bank.asked[3:]), out(bank.kit)) == ([0, 2, 3, 4, 5], [str(list(range(6)))])


def test_a_retry_keeps_the_limit():
    bank = Bank(lambda wf, pay: wf.gather(*(wf.run(pay, n) for n in range(6)), limit=2), refused=[0, 2, 3, 5])
    bank.down.update(bank.refused)
    bank.retry()
    assert bank.asked[6:] == [0, 2]
    bank.down.clear()
    bank.kit.advance(MINUTE)
    assert (bank.asked[8:], out(bank.kit)) == ([0, 2, 3, 5], [str(list(range(6)))])


def test_after_a_cancel_the_held_steps_fail_without_an_attempt_and_a_retry_runs_them():
    async def code(wf, pay):
        steps = [wf.run(pay, n) for n in range(4)]
        try:
            return await wf.gather(*steps, limit=1)
        except Cancelled:
            await wf.sleep(MINUTE)
            for each in steps:
                with suppress(Failed):
                    wf.publish("out", f"undo {await each}")
            raise

    bank = Bank(code, down=[1])
    bank.kit.send("t/w", "x", Cancel())
    bank.kit.advance(MINUTE)
    assert (bank.asked, out(bank.kit), bank.state().ended.state) == ([0, 1], ["undo 0"], "cancelled")
    bank.down.clear()
    bank.retry()
    assert bank.asked[2:] == [1, 2, 3]


async def awaits_between(wf, pay):
    steps = [wf.run(pay, n) for n in range(3)]
    await steps[0]
    await wf.gather(*steps[1:], limit=1)


@pytest.mark.parametrize("code", [awaits_between, lambda wf, pay: wf.gather(awaits_between(wf, pay), wf.run(pay, 1), limit=1)])
def test_steps_that_cannot_be_held_back_are_refused(code):
    with pytest.raises(TypeError, match="async def one"):
        Bank(code)
