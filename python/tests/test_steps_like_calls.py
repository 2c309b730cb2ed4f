"""What passes between a workflow and its step is what a plain call would pass, or is refused by name."""

import enum
import functools
from collections.abc import Awaitable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Workflow


def program(code, *args, **kwargs):
    """An App, and the list of what its step has returned or raised in each replay."""
    app, seen = sf.App("t"), []
    step = app.step("ask")(code)

    @app.workflow(signals=[int])
    async def w(wf: Workflow, start: str) -> None:
        try:
            seen.append(await wf.run(step, *args, **kwargs))
        except Failed as error:
            seen.append(error)
        await wf.receive(int)

    return app, seen


def outcome(code, *args, **kwargs):
    app, seen = program(code, *args, **kwargs)
    TestKit(app).send("t/w", "k", "go")
    return seen[-1]


def thrown(error):
    def fail() -> None:
        raise error

    return outcome(fail)


@dataclass
class Visit:
    at: datetime


def test_a_time_keeps_its_zone():
    def plan(at: datetime) -> list[Visit]:
        return [Visit(at)]

    (visit,) = outcome(plan, datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin")))
    assert (visit.at + timedelta(days=1)).isoformat() == "2027-03-28T09:00:00+02:00"


def test_a_def_may_say_that_it_returns_an_awaitable():
    async def fetch():
        return Visit(datetime(2027, 1, 1))

    def plan() -> Awaitable[Visit]:
        return fetch()

    assert outcome(plan) == Visit(datetime(2027, 1, 1))


@pytest.mark.parametrize("args", [(), (1,)])
@pytest.mark.parametrize("kwargs", [{}, {"tenant": "acme"}, {"session": "s", "last": 2}, {"other": 4}])
def test_a_decorator_sees_the_call_as_it_was_written(args, kwargs):
    def query(first=0, /, tenant="public", session=None, *more, last=0, **others): ...

    assert outcome(functools.wraps(query)(lambda *args, **kwargs: (args, kwargs)), *args, **kwargs) == (args, kwargs)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_workflow_that_calls_a_step_without_run_is_told(is_async):
    app, paid = sf.App("t"), []

    async def pay(cents):
        paid.append(cents)

    charge = app.step("charge")(pay if is_async else lambda cents: paid.append(cents))

    @app.workflow
    async def w(wf: Workflow, cents: int) -> None:
        if waits := charge(cents):
            await waits

    with pytest.raises(TypeError, match=r"test_steps_like_calls.py:\d+: .* write await wf.run\(charge, …\)"):
        TestKit(app).send(w, "k", 5)
    assert paid == []


@pytest.mark.parametrize("use", [lambda step: step == "fraud", lambda step: step != "fine", lambda step: f"Dear {step}"])
def test_a_workflow_that_takes_a_step_for_its_result_is_told(use):
    app = sf.App("t")
    check = app.step("check")(lambda: "fraud")

    @app.workflow
    async def w(wf: Workflow, start: str) -> None:
        step = wf.run(check)
        assert await wf.first(step) in [None, wf.sleep(timedelta(days=1)), step]
        if start == "use":
            use(step)

    TestKit(app).send(w, "k", "compare steps")
    with pytest.raises(TypeError, match="a step is not its result"):
        TestKit(app).send(w, "k", "use")


def verdict_after_change(changed):
    def version(verdict):
        def judge() -> verdict:
            return verdict.DENY

        return program(judge)

    kit = TestKit(version(enum.Enum("Verdict", "ALLOW DENY HOLD"))[0])
    kit.send("t/w", "k", "go")
    app, seen = version(changed)
    kit.deploy(app)
    kit.send("t/w", "k", 1)
    return seen[-1]


@pytest.mark.parametrize("members", ["ASK ALLOW DENY HOLD", "ALLOW HOLD"])
def test_a_member_of_an_enum_never_becomes_the_one_that_has_got_its_number(members):
    with pytest.raises(Exception, match="stored member DENY = 2"):
        verdict_after_change(enum.Enum("Verdict", members))


def test_an_enum_may_be_renamed_and_grow_at_its_end():
    ruling = enum.Enum("Ruling", "ALLOW DENY HOLD ASK")
    assert verdict_after_change(ruling) is ruling.DENY


@dataclass
class PartlyPaid(Failed):
    paid: Decimal = Decimal(0)
    days: tuple[date, ...] = ()
    visit: Visit | None = None


class Rejected(Failed):
    pass


def test_a_default_never_passes_for_an_attribute_of_a_failure():
    error = thrown(PartlyPaid(Decimal("7.50"), (date(2027, 1, 2),), Visit(datetime(2027, 1, 1))))
    error = thrown(error)  # as on its way through a called workflow
    assert (error.paid, error.days) == (Decimal("7.50"), (date(2027, 1, 2),))
    with pytest.raises(AttributeError, match="no attribute 'visit': only"):
        _ = error.visit


@pytest.mark.parametrize("args", [(), (402,), ("no funds", 402), ({"@type": "x"},)])
def test_a_failure_keeps_its_args(args):
    error = thrown(Rejected(*args))
    assert (type(error), error.args, str(error)) == (Rejected, args, str(Rejected(*args)))


def test_a_failure_without_a_text_ends_the_attempts():
    class Mute(Failed):
        def __str__(self):
            raise ValueError

    assert isinstance(thrown(Mute()), Mute)
