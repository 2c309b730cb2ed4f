"""What a retry keeps: the work of other branches, signals that go round, and the earlier failed runs of a queue."""

import random
from collections import Counter
from contextlib import suppress

import pytest
from test_workflow import MINUTE, Go, Note, build, kit_of, out
from test_workflow_ends import DAY, Bank

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Status, Workflow
from statefun_kafka.workflow._format import limits


def fan_out(count, limit):
    async def code(wf, pay):
        async def one(n):
            paid = await wf.run(pay, n) + await wf.run(pay, -n)
            wf.publish("paid", str(n))
            wf.send("other/f", "a", str(wf.uuid()))
            return paid + n

        return await wf.gather(*map(one, range(1, count + 1)), limit=limit)

    return code


@pytest.mark.parametrize(("count", "limit"), [(8, None), (8, 1), (8, 2), (60, 5)])
@pytest.mark.parametrize("refused", [[2], [-2, 3, -7]])
def test_a_retry_repeats_nothing_of_other_branches(count, limit, refused):
    bank, numbers = Bank(fan_out(count, limit), refused), list(range(1, count + 1))
    bank.kit.retry("t/w", "x")  # which fails again
    bank.retry()
    assert Counter(bank.asked) == Counter(numbers + [-n for n in numbers] + 2 * refused)
    assert sorted(int(each.value) for each in bank.kit.published("paid")) == numbers
    ids = [each.message for each in bank.kit.sent("other/f")]
    assert (len(ids), len(set(ids)), out(bank.kit)) == (count, count, [str(numbers)])


@pytest.mark.parametrize("seed", range(25))
def test_in_random_gathers_each_step_succeeds_once(seed):
    chance, leaves, done, app = random.Random(seed), [], [], sf.App("t")

    def tree(depth):
        if depth == 0:
            leaves.append(len(leaves))
            return leaves[-1]
        return chance.choice(["in turn", None, 1, 2]), [tree(chance.randrange(depth) if n else depth - 1) for n in range(3)]

    root = tree(4)
    failures = chance.choices(leaves, k=4)

    @app.step
    def work(n: int) -> int:
        if n in failures:
            failures.remove(n)
            raise Failed("refused")
        done.append(n)
        return n

    async def play(wf, node):
        if isinstance(node, int):
            return [await wf.run(work, node)]
        how, parts = node
        if how == "in turn":
            return [n for each in parts for n in await play(wf, each)]
        if all(isinstance(each, int) for each in parts):
            return await wf.gather(*(wf.run(work, each) for each in parts), limit=how)
        return [n for each in await wf.gather(*(play(wf, each) for each in parts), limit=how) for n in each]

    @app.workflow("w")
    async def code(wf: Workflow, go: Go) -> None:
        wf.publish("out", str(await play(wf, root)))

    kit = TestKit(app, seed=seed)
    kit.send(code, "x", Go())
    for _ in range(4):
        if kit.state(code, "x").history:
            kit.retry(code, "x")
    assert (sorted(done), out(kit)) == (leaves, [str(leaves)])


def test_what_was_put_aside_outlasts_a_retry_that_does_not_get_there():
    bank = Bank(fan_out(3, 1), refused=[1])
    bank.down.add(1)
    bank.retry()
    bank.kit.send("t/w", "x", Cancel(force=True))
    bank.down.clear()
    bank.retry()
    assert bank.asked == [1, 2, -2, 3, -3, 1, 1, -1]


def test_a_retry_from_an_earlier_step_repeats_all_that_came_after_it():
    bank = Bank(fan_out(3, 1), refused=[2])
    bank.retry(step="run pay", accept_key_change=True)
    assert bank.asked[5:] == [1, -1, 2, -2, 3, -3]


def test_steps_behind_a_failure_repeat():
    async def code(wf, pay):
        async def pays(n):
            await wf.run(pay, n)

        async def goes_on():
            with suppress(Failed):
                await wf.gather(pays(2), pays(3), limit=1)
            await wf.gather(pays(4))
            await pays(5)

        await wf.gather(pays(1), goes_on(), pays(6), limit=1)

    bank = Bank(code, refused=[1, 2])
    bank.retry()
    assert bank.asked[6:] == [1, 2, 4, 5]


def test_branches_that_share_their_work_do_not_get_the_results_of_other_items():
    async def code(wf: Workflow, go: Go) -> None:
        items, results = list(range(8)), {}

        async def worker():
            while items:
                n = items.pop()
                results[n] = await wf.run(total, [n])
                await wf.sleep(MINUTE)

        await wf.gather(worker(), worker())
        wf.publish("out", str([results[n] for n in range(8)]))

    app, refused = build(code), [[7]]

    @app.step
    def total(numbers: list[int]) -> int:
        if numbers in refused:
            raise Failed("refused")
        return sum(numbers)

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    kit.advance(DAY)
    refused.clear()
    kit.retry("t/w", "x")
    kit.advance(DAY)
    assert out(kit) == [str(list(range(8)))]


@pytest.mark.parametrize("limit", [None, 2])
def test_a_retry_repeats_the_requests_over_whose_answers_branches_have_failed(limit):
    async def code(wf: Workflow, go: Go) -> None:
        async def one(n):
            if (await wf.request("bank", sf.Request(json=n))).json != "ok":
                raise Failed("refused")

        wf.publish("out", str(len(await wf.gather(*map(one, range(6)), limit=limit))))

    def answer(refused):
        while requests := kit.requests("bank"):
            for each in requests:
                kit.answer(each, sf.Answer(status=200, json="no" if each.request.json in refused else "ok"))
                yield each.request.json

    app = build(code)
    app.service("bank", url="http://bank.invalid")
    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    assert len(list(answer([1, 4]))) == 6
    kit.retry("t/w", "x")
    assert (list(answer([])), out(kit)) == ([1, 4], ["6"])


def flooded(monkeypatch, received):
    """A run that has failed while most of twelve signals went round, and has then got another one."""

    async def code(wf, pay):
        await wf.run(pay, 0)
        texts = [(await wf.receive(Note)).text for _ in range(received)]
        await wf.run(pay, 1)
        while "z" not in texts:
            texts.append((await wf.receive(Note)).text)
        return "".join(texts)

    monkeypatch.setattr(limits, "INBOX_BYTES", 150)
    bank = Bank(code, down=[1], keep=10 * MINUTE)
    bank.kit.send_all("t/w", "x", *map(Note, "abcdefghijkl"))
    bank.kit.advance(MINUTE)
    bank.kit.send("t/w", "x", Note("z"))
    return bank


@pytest.mark.parametrize("wait", [MINUTE, 20 * MINUTE])
@pytest.mark.parametrize("received", [0, 6])
def test_a_retry_gets_the_signals_that_went_round_in_their_order(monkeypatch, caplog, received, wait):
    bank = flooded(monkeypatch, received)
    bank.retry(step="run pay", accept_key_change=True)  # which fails again
    bank.kit.advance(wait)
    bank.down.clear()
    bank.retry(step="run pay", accept_key_change=True)
    bank.kit.advance(30 * MINUTE)
    assert (out(bank.kit), "may be lost" in caplog.text) == (["abcdefghijklz"], False)


def test_signals_go_round_only_while_the_history_is_kept(monkeypatch):
    monkeypatch.setattr(limits, "INBOX_BYTES", 150)
    bank = Bank(lambda wf, pay: wf.run(pay, 1), down=[1], keep=MINUTE, keep_failed=10 * MINUTE)
    bank.kit.send_all("t/w", "x", *map(Note, "abcdef"))
    bank.kit.advance(9 * MINUTE)
    assert bank.kit._waiting
    bank.kit.advance(9 * MINUTE)
    assert not bank.kit._waiting


def test_a_retried_run_does_not_wait_for_ever_behind_signals_that_an_import_has_lost(monkeypatch, caplog):
    bank = flooded(monkeypatch, 0)
    bank.kit._waiting.clear()
    bank.down.clear()
    bank.retry()
    bank.kit.advance(30 * MINUTE)
    assert (out(bank.kit)[0][-1], "may be lost" in caplog.text) == ("z", True)


def failed_jobs(count, size=0):
    """A queue in which so many jobs have failed, and the set of those that fail."""

    async def code(wf: Workflow, go: Go) -> None:
        await wf.run(load)
        wf.publish("out", await wf.run(work, go.n))

    app, broken = build(code, queue=True), set(range(count))

    @app.step
    def load() -> str:
        return "x" * size

    @app.step
    def work(n: int) -> str:
        if n in broken:
            raise Failed(str(n))
        return str(n)

    kit = TestKit(app)
    kit.send_all("t/w", "x", *map(Go, range(count)))
    return kit, broken


def test_each_failed_run_of_a_queue_can_be_retried():
    kit, broken = failed_jobs(4)
    broken.clear()
    kit.retry("t/w", "x", run=kit.state("t/w", "x").history.earlier[1].run)
    for _ in range(3):
        kit.retry("t/w", "x")
    assert (out(kit), kit.state("t/w", "x").history) == (["1", "3", "2", "0"], None)


@pytest.mark.parametrize(("count", "size", "kept"), [(23, 0, 20), (5, 100_000, 2), (2, 300_000, 0)])
def test_a_queue_keeps_only_so_many_earlier_runs(count, size, kept):
    kit, broken = failed_jobs(count, size)
    broken.clear()
    while kit.state("t/w", "x").history:
        kit.retry("t/w", "x")
    assert out(kit) == [str(count - 1 - n) for n in range(kept + 1)]
    assert ["no room for its steps" in each.reason for each in kit.dead_letters()] == [True] * (count - 1 - kept)


def test_later_failures_do_not_keep_an_earlier_run_for_ever():
    kit, _ = failed_jobs(2)
    for _ in range(2):
        kit.advance(8 * DAY)
        kit.send("t/w", "x", Go())
    assert len(kit.state("t/w", "x").history.earlier) == 1


@pytest.mark.parametrize(("written", "shipped"), [(-MINUTE, ["1", "3"]), (MINUTE, ["1", "2", "3"])])
def test_a_cancel_between_two_runs_is_shown_and_ends_a_run_whose_start_it_has_overtaken(written, shipped):
    async def code(wf: Workflow, go: Go) -> None:
        wf.publish("out", str(go.n))

    kit = kit_of(code, queue=True, web=Status)
    kit.send_all("t/w", "x", Go(1), Cancel())
    assert "cancelled" in kit.post("t/w", "x", Status()).json()["reason"]
    kit.now += written
    kit.send_all("t/w", "x", Go(2), Go(3))
    assert out(kit) == shipped
