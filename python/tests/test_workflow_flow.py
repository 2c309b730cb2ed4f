"""Exceptions, clean-ups, children, branches and logs of workflows mean what they mean in Python."""

import asyncio
import copy
import gc
import json
import logging
import random
import time
import uuid
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from fractions import Fraction

import pytest
from test_workflow import MINUTE, Go, Note, build, deploy, kit_of, out

import statefun_kafka as sf
from statefun_kafka._codec.write import to_json
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Failure, Status, Timeout, Workflow
from statefun_kafka.workflow._address import life_cycle
from statefun_kafka.workflow._format.failures import error_of, failure_of
from statefun_kafka.workflow._format.rules import RULES


@pytest.fixture
def format_1(monkeypatch):
    """New runs have the rules of those that began in format 1."""
    new_run = life_cycle.new_run

    def with_first_rules(definition, id, journal, *more):
        journal.first_format = 1
        return new_run(definition, id, journal, *more)

    monkeypatch.setattr(life_cycle, "new_run", with_first_rules)


def started(body, child=None, **options):
    async def code(wf: Workflow, go: Go) -> None:
        await body(wf)

    app = build(code, signals=Note, web=Status)
    if child:
        app.workflow("child", **options)(child)
    kit = TestKit(app, repeat=True)
    kit.send("t/w", "x", Go())
    return kit


def status(kit):
    answer = kit.post("t/w", "x", Status()).json()
    return answer["state"], answer.get("reason", "")


def cancel(kit):
    kit.send("t/w", "x", Cancel())


async def decline(wf, minutes=0, reason="declined"):
    if minutes:
        await wf.sleep(minutes * MINUTE)
    raise Failed(reason)


async def release(wf):
    await wf.sleep(2 * MINUTE)
    await wf.gather(wf.sleep(MINUTE))
    with suppress(Timeout), wf.timeout(MINUTE):
        await wf.receive(Note)
    wf.publish("out", "released")


@asynccontextmanager
async def lock(wf):
    try:
        yield
    finally:
        await release(wf)


async def in_finally(wf):
    try:
        return wf.id
    finally:
        await release(wf)


async def in_manager(wf):
    async with lock(wf):
        pass


async def in_stack(wf):
    async with AsyncExitStack() as stack:
        stack.push_async_callback(release, wf)


@pytest.mark.parametrize("how", ["cancelled", "failed"])
@pytest.mark.parametrize("clean_up", [in_finally, in_manager, in_stack])
def test_a_clean_up_is_not_cut_short(clean_up, how):
    async def body(wf):
        with wf.timeout(MINUTE if how == "failed" else 60 * MINUTE):
            await clean_up(wf)
            wf.publish("out", "behind")

    kit = started(body)
    if how == "cancelled":
        cancel(kit)
    kit.advance(10 * MINUTE)
    assert (out(kit), status(kit)[0]) == (["released"], how)


def test_a_step_within_finally_gets_all_of_its_attempts():
    async def code(wf: Workflow, go: Go) -> None:
        try:
            wf.publish("out", "locked")
        finally:
            wf.publish("out", await wf.run(unlock))

    app, errors = build(code), [OSError("down")] * 2

    @app.step(attempts=3)
    async def unlock() -> str:
        if errors:
            raise errors.pop()
        return "unlocked"

    kit = TestKit(app)
    kit.send_all("t/w", "x", Go(), Cancel())
    kit.advance(60 * MINUTE)
    assert out(kit) == ["locked", "unlocked"]


async def undoes_as_in_asyncio(wf):
    try:
        await wf.receive(Note)
    except asyncio.CancelledError:
        wf.publish("out", "undone")
        raise
    finally:
        await wf.sleep(MINUTE)


def test_asyncios_class_catches_a_cancellation():
    cancel(kit := started(undoes_as_in_asyncio))
    kit.advance(MINUTE)
    assert (out(kit), status(kit)[0]) == (["undone"], "cancelled")


@pytest.mark.usefixtures("format_1")
@pytest.mark.parametrize("body", [undoes_as_in_asyncio, in_finally])
def test_a_run_of_format_1_is_cancelled_as_it_was(body):
    cancel(kit := started(body))
    kit.advance(10 * MINUTE)
    assert (out(kit), status(kit)[0]) == ([], "cancelled")


def test_the_status_tells_of_a_cancel_that_a_fallback_was_spared():
    async def body(wf):
        try:
            await decline(wf)
        except Failed:
            await wf.sleep(MINUTE)

    cancel(kit := started(body))
    kit.advance(MINUTE)
    assert status(kit)[0] == "done"
    assert "cancel" in status(kit)[1].lower()


@pytest.mark.parametrize("branch", [False, True])
def test_a_second_cancel_ends_a_run_whose_clean_up_swallows_each_one(branch):
    async def month(wf):
        try:
            await wf.sleep(MINUTE)
        except Cancelled:
            for _ in range(2):
                wf.publish("out", "refund")
            await decline(wf)

    async def plan(wf):
        try:
            while True:
                with suppress(Failed):
                    await month(wf)
        except Cancelled:
            wf.publish("out", str(await wf.call("t/double", "d", 1, int)))
            raise

    cancel(kit := started(lambda wf: wf.gather(plan(wf)) if branch else plan(wf)))
    assert (out(kit), status(kit)) == (["refund"] * 2, ("running", "it was cancelled, and has not ended yet"))
    cancel(kit)
    assert (out(kit), status(kit)[0]) == (["refund", "refund", "2"], "cancelled")


@pytest.mark.parametrize("caught", [Cancelled, Failed])
def test_cancels_end_a_loop_that_catches_what_its_branches_raise(caught):
    async def month(wf):
        try:
            await wf.sleep(MINUTE)
        except Cancelled:
            wf.publish("out", "refund")
            raise caught from None

    async def body(wf):
        try:
            for _ in range(100):
                with suppress(caught):
                    await wf.gather(month(wf))
        finally:
            wf.publish("out", str(await wf.call("t/double", "d", 1, int)))

    cancel(kit := started(body))
    if caught is Cancelled:
        assert out(kit) == ["refund"]
        cancel(kit)
    assert (out(kit), status(kit)[0]) == (["refund", "2"], "cancelled")


async def shielded(wf):
    with wf.shield():
        await wf.gather(wf.sleep(MINUTE))


@pytest.mark.parametrize(
    ("wait", "state"),
    [
        (lambda wf: wf.sleep(MINUTE), "cancelled"),
        (lambda wf: wf.gather(wf.receive(Note)), "cancelled"),
        (lambda wf: wf.request("bank", sf.Request()), "running"),
        (shielded, "running"),
    ],
)
def test_within_except_a_second_cancel_ends_a_pause_and_no_refund(wait, state):
    async def body(wf):
        try:
            await decline(wf)
        except Failed:
            await wait(wf)

    cancel(kit := started(body))
    assert status(kit)[0] == "running"
    cancel(kit)
    assert status(kit)[0] == state


@pytest.mark.parametrize("branch", [False, True])
def test_an_exception_that_the_code_names_is_no_bug(branch):
    async def parse(wf):
        async with lock(wf):
            json.loads("12,50")

    async def body(wf):
        try:
            await (wf.gather(parse(wf)) if branch else parse(wf))
        except (KeyError, json.JSONDecodeError):
            wf.publish("out", str(await wf.call("t/double", "d", 1, int)))

    kit = started(body)
    kit.advance(10 * MINUTE)
    assert (out(kit), status(kit)[0]) == (["released", "2"], "done")


@pytest.mark.parametrize("wide", [Exception, BaseException, (ValueError, Exception)])
def test_an_exception_that_the_code_does_not_name_undoes_nothing(wide):
    async def body(wf):
        try:
            {}["bug"]
        except ValueError:
            pass
        except wide:
            try:
                wf.publish("out", "undone")
            except KeyError:
                return

    with pytest.raises(KeyError, match="if it is no bug, write except KeyError"):
        started(body)


async def pages(wf):
    try:
        while True:
            yield await wf.call("t/double", "d", 1, int)
    finally:
        wf.publish("out", f"closed {await wf.call('t/double', 'd', 2, int)}")


@pytest.mark.filterwarnings("error")
def test_a_generator_that_is_closed_takes_its_steps():
    def numbers(wf):
        try:
            yield 1
        finally:
            wf.publish("out", "closed too")

    async def body(wf):
        async with aclosing(pages(wf)) as each:
            await anext(each)
        with closing(numbers(wf)) as each:
            next(each)

    assert out(started(body)) == ["closed 4", "closed too"]


def test_a_generator_that_is_left_open_is_named():
    async def body(wf):
        async for _ in pages(wf):
            break

    with pytest.raises(TypeError, match=r"test_workflow_flow.py:\d+: .*aclosing"):
        started(body)


@pytest.mark.parametrize("nested", [False, True])
def test_a_failed_branch_shows_while_the_others_wait_and_at_the_end(nested):
    async def body(wf):
        with wf.timeout(MINUTE):
            both = wf.gather(decline(wf), wf.receive(Note))
            await (wf.gather(both) if nested else both)

    kit = started(body)
    assert status(kit) == ("running", "a branch of wf.gather has failed: declined")
    kit.advance(MINUTE)
    assert status(kit) == ("failed", "it was not done in time, and a branch of wf.gather has failed: declined")


def test_gather_raises_the_failure_that_came_first():
    async def body(wf):
        try:
            await wf.gather(decline(wf, 2, "later"), decline(wf, 1, "earlier"))
        except Failed as error:
            wf.publish("out", str(error))
        await wf.receive(Note)

    kit = started(body)
    kit.advance(2 * MINUTE)
    assert (out(kit), status(kit)) == (["earlier"], ("running", ""))


async def pay(wf, number):
    with wf.shield():
        wf.publish("out", str(number))
        await wf.sleep((3 if number == 0 else 1) * MINUTE)
    return number


async def pay_four(wf):
    wf.publish("out", str(await wf.gather(*(pay(wf, each) for each in range(4)), limit=2)))


def test_a_limit_lets_a_branch_begin_when_any_other_has_ended():
    kit = started(pay_four)
    for expected in ["0", "1"], ["2"], ["3"], ["[0, 1, 2, 3]"]:
        assert out(kit) == expected
        kit.advance(MINUTE)


@pytest.mark.filterwarnings("error")
def test_no_further_branch_begins_after_a_cancel():
    cancel(kit := started(pay_four))
    kit.advance(10 * MINUTE)
    assert (out(kit), status(kit)[0]) == (["0", "1"], "cancelled")


def test_a_gather_that_cannot_fit_begins_no_branch():
    async def body(wf):
        count = next(each for each in range(0, 1_000_000, 1000) if not wf._run.has_room(2 * each))
        await wf.gather(*(pay(wf, each) for each in range(count)), limit=2)

    kit = started(body)
    assert (out(kit), "no room" in status(kit)[1]) == ([], True)


async def waits(wf: Workflow, go: Go) -> None:
    try:
        await wf.sleep(60 * MINUTE)
    except Cancelled:
        wf.publish("out", wf.id)
        raise


@pytest.mark.parametrize(("how", "cancelled"), [("cancel", ["awaited", "before", "within"]), ("timeout", ["awaited", "within"])])
def test_a_child_is_cancelled_with_the_code_that_has_called_it_or_awaits_it(how, cancelled):
    async def body(wf):
        wf.call("t/child", "before", Go(), None, cancel=True)
        awaited = wf.call("t/child", "awaited", Go(), None, cancel=True)
        try:
            with wf.timeout(MINUTE):
                wf.call("t/child", "within", Go(), None, cancel=True)
                await wf.gather(awaited, wf.call("t/child", "free", Go(), None))
        finally:
            with suppress(Failed):
                await awaited

    kit = started(body, waits)
    if how == "cancel":
        cancel(kit)
    kit.advance(MINUTE)
    assert (sorted(out(kit)), status(kit)[0]) == (cancelled, "cancelled" if how == "cancel" else "failed")


class NoTea(Failed):
    def __init__(self, *, left):
        self.left, self.price = left, Fraction(1)

    def __str__(self):
        return f"no tea for {self.price}"


async def has_no_tea(wf: Workflow, go: Go) -> None:
    raise NoTea(left=[0])


async def orders_tea(wf):
    try:
        await wf.call("t/child", "c", Go(), None)
    except NoTea as error:
        await wf.sleep(MINUTE)
        wf.publish("out", f"{error}, {error.left}")
        raise


def test_the_class_of_a_failure_reaches_the_parent_and_no_web_client():
    kit = started(orders_tea, has_no_tea, web=Go)
    kit.advance(MINUTE)
    assert (out(kit), status(kit)) == (["no tea for 1, [0]"], ("failed", "no tea for 1"))
    assert kit.post("t/child", "c", Go()).json() == {"reason": "no tea for 1"}


@pytest.mark.usefixtures("format_1")
def test_a_run_of_format_1_gets_a_plain_failed():
    assert status(started(orders_tea, has_no_tea)) == ("failed", "no tea for 1")


def test_a_failure_is_raised_as_the_nearest_class_that_the_program_has():
    def raised(*classes):
        return error_of(Failure("why", raised={"classes": classes}), RULES[2])

    twins = [type("Twin", (Failed,), {"__module__": module}) for module in "aab"]
    assert [isinstance(raised("a:Twin"), each) for each in twins] == [True, True, False]
    assert isinstance(raised("other:Unknown", "__main__:NoTea"), NoTea)
    assert type(raised("builtins:SystemExit")) is type(error_of(Failure("why", raised=5), RULES[2])) is Failed


def test_a_failure_keeps_its_text_and_its_plain_attributes():
    @dataclass(frozen=True)
    class Frozen(Failed):
        left: int

    for error in Timeout("late"), Frozen(2), NoTea(left={"green": 1.5}):
        again = error_of(failure_of(error_of(failure_of(error), RULES[2])), RULES[2])
        assert (isinstance(again, type(error)), str(again), vars(again).get("left")) == (True, str(error), vars(error).get("left"))
    with pytest.raises(AttributeError, match="plain JSON"):
        _ = again.price
    assert to_json(failure_of(Failed("no"))) == b'{"reason":"no"}'


def test_random_numbers_do_not_change_ids():
    def version(jitter):
        async def code(wf: Workflow, go: Go) -> None:
            await wf.sleep(MINUTE * (wf.random().random() if jitter else 1))
            for _ in range(2):
                wf.publish("out", str(wf.uuid()))
                await wf.sleep(MINUTE)

        return code

    kit = kit_of(version(False))
    for id in "xy":
        kit.send("t/w", id, Go())
    kit.advance(MINUTE)
    deploy(kit, version(True))
    kit.advance(MINUTE)
    assert len(set(out(kit))) == 4


@pytest.mark.usefixtures("format_1")
def test_a_run_of_format_1_takes_its_ids_from_its_random_numbers():
    async def body(wf):
        wf.publish("out", str(uuid.UUID(int=copy.copy(wf.random()).getrandbits(128), version=4) == wf.uuid()))

    assert out(started(body)) == ["True"]


@pytest.mark.parametrize("in_production", [False, True])
def test_a_line_is_logged_once(caplog, in_production):
    log, counted = logging.getLogger("shop"), []

    async def days(wf):
        try:
            for day in range(3):
                await wf.sleep(MINUTE)
                yield day
        finally:
            log.warning("no more days")

    async def branch(wf):
        async for day in days(wf):
            log.warning("day %d", day)

    async def code(wf: Workflow, go: Go) -> None:
        log.warning("%s began", wf.id)
        try:
            await wf.gather(branch(wf))
        finally:
            log.warning("%s ended", wf.id)
            if not wf.replaying:
                counted.append(wf.id)

    kit = TestKit(app := build(code))
    app.names_mistakes = not in_production
    kit.send("t/w", "forced", Go())
    kit.send("t/w", "forced", Cancel(force=True))
    kit.send("t/w", "x", Go())
    kit.advance(MINUTE)
    deploy(kit, code)
    del app
    gc.collect()
    log.warning("outside")
    kit.advance(2 * MINUTE)
    assert caplog.messages == ["forced began", "x began", "day 0", "outside", "day 1", "day 2", "no more days", "x ended"]
    assert counted == ["x"]


SHARED = random.Random(1)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize(
    ("mistake", "advice"),
    [
        (lambda wf: asyncio.TaskGroup(), r"asyncio.TaskGroup\(\) .*wf.gather"),
        (lambda wf: asyncio.Semaphore().acquire(), "limit="),
        (lambda wf: asyncio.shield(wf.sleep(MINUTE)), "wf.shield"),
        (lambda wf: asyncio.to_thread(print), "wf.run"),
        (lambda wf: asyncio.get_running_loop(), "wf.run"),
        (lambda wf: asyncio.current_task(), "wf.gather"),
        (lambda wf: time.strftime("%Y"), "wf.now"),
        (lambda wf: time.gmtime(), "wf.now"),
        (lambda wf: time.ctime(), "wf.now"),
        (lambda wf: random.Random().randint(1, 6), "wf.random"),
        (lambda wf: SHARED.random(), "wf.random"),
        (lambda wf: wf.gather(wf.sleep(MINUTE), wf.sleep(MINUTE), limit=1), "async def one"),
        (lambda wf: wf.gather(decline(wf), limit=0), "at least 1"),
        (lambda wf: wf.call("t/double", "d", 1, int, cancel=True), "leave out cancel=True"),
        (lambda wf: wf.call("t/child", "c", Go(), None, cancel=True), "without queue=True"),
    ],
)
def test_a_mistake_is_named(mistake, advice):
    with pytest.raises(Exception, match=advice):
        started(mistake, waits, queue=True)


def test_a_given_time_and_a_given_seed_are_no_mistakes():
    async def body(wf):
        later = random.Random()
        later.seed(wf.id)
        same = later.random() == random.Random(wf.id).random()
        wf.publish("out", f"{time.strftime('%Y', time.gmtime(0))} {wf.now().strftime('%Y')} {same}")

    assert out(started(body)) == ["1970 2000 True"]
