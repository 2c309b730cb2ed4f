"""Steps in the test kit: their values, attempts and keys."""

import asyncio
import itertools
import random
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, Literal, Required, TypedDict

import pytest

import statefun_kafka as sf
from statefun_kafka._app.module import Addresses, write
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Workflow

HOUR = timedelta(hours=1)


class Declined(Failed):
    pass


def program(code, *args, given=None, **options):
    """A workflow that runs one step, publishes what comes of it, and does that again after a signal."""
    app = sf.App("t")
    step = app.step("ask", **options)(code)

    @app.workflow(signals=[int])
    async def w(wf: Workflow, start: str) -> None:
        try:
            said = await wf.run(step, *args, **(given or {}))
        except Failed as error:
            said = error
        wf.publish("out", repr(said))
        await wf.receive(int)
        wf.publish("out", repr(said))

    return app, step


def out(kit):
    return [each.value for each in kit.published("out")]


def play(app, **options):
    kit = TestKit(app, **options)
    kit.send("t/w", "k", "go")
    kit.advance(HOUR)
    return kit


def upper(text: str) -> str:
    return text.upper()


@pytest.mark.parametrize(("mib", "said"), [(3, "3145728"), (16, "its arguments have 16777227 bytes, and 16777216 are allowed")])
def test_arguments_need_not_fit_a_record_and_fail_the_step_beyond_their_limit(mib, said):
    def length(text: str) -> int:
        return len(text)

    kit = play(program(length, random.Random(1).randbytes(mib << 19).hex())[0])
    kit.send("t/w", "k", 1)
    assert [said in each for each in out(kit)] == [True, True]


def test_an_edit_of_a_long_prompt_strands_no_run():
    kit = play(program(upper, "be kind " * 30)[0])
    kit.deploy(program(upper, "be brief " * 30)[0])
    kit.send("t/w", "k", 1)
    assert out(kit) == [repr("BE KIND " * 30)] * 2


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("error", [ValueError, SystemExit, StopIteration, TimeoutError, asyncio.CancelledError])
def test_attempts_are_bounded_and_share_a_key(error, is_async):
    keys = []

    def ask() -> None:
        keys.append(sf.step_key())
        raise error("no JSON")

    async def waiting() -> None:
        ask()

    kit = play(program(waiting if is_async else ask, attempts=4)[0])
    (said,) = out(kit)
    assert "in attempt 4" in said
    assert error.__name__ in said
    kit.send("t/w", "other", "go")
    assert [keys.count(key) for key in dict.fromkeys(keys)] == [4, 1]


def test_busy_counts_no_attempt_and_failed_keeps_its_class():
    errors = [sf.Busy(after=timedelta(minutes=25))] * 3 + [Declined("no money"), ValueError()]

    def ask() -> None:
        raise errors.pop(0)

    kit = play(program(ask, attempts=2)[0])
    assert (out(kit), len(errors)) == ([], 2)
    kit.advance(HOUR)
    assert (out(kit), len(errors)) == (["Declined('no money')"], 1)


def test_a_step_is_a_request_and_so_begins_after_the_commit(monkeypatch):
    answers, ran = [], []
    monkeypatch.setattr(TestKit, "_apply", lambda kit, target, specs, answer, _: answers.append(answer))  # as if the worker had died
    play(program(lambda: ran.append(1))[0])
    assert (ran, [(each.messages, [egress for egress, _ in each.outputs]) for each in answers]) == ([], [([], ["t/step.ask"])])


@dataclass
class Cat:
    name: str


@dataclass
class Dog:
    name: str


class User(TypedDict, total=False):
    role: Required[Literal["user"]]
    content: str | Iterable[dict[str, object]]


class Tool(TypedDict):
    role: Literal["tool"]


VALUES = [
    (None, None),
    (bytes, b"\xff\n"),
    (list[dict], [{"role": "user", "content": "a\nb", "n": [1, 1.0, None, 1 << 70]}]),
    (list[User | Tool], [{"role": "user", "content": [{"a": 1}]}, {"role": "tool"}]),
    (dict[int, tuple[Decimal, datetime]], {1: (Decimal("1.10"), datetime(2030, 1, 1, tzinfo=UTC))}),
    (list[Cat | Dog], [Dog("a"), Cat("a")]),
    (Any, [("a row", 1)]),
]


@pytest.mark.parametrize(("annotation", "value"), VALUES)
def test_arguments_and_results_come_back_equal(annotation, value):
    def echo(value: annotation) -> annotation:
        return value

    assert out(play(program(echo, value)[0], repeat=True)) == [repr(value)]


def test_a_model_comes_back_with_its_extra_and_its_unset_fields():
    pydantic = pytest.importorskip("pydantic")

    class Said(pydantic.BaseModel, extra="allow"):
        text: str | None = None
        pet: Cat | Dog

    def echo(messages: list[dict | Said]) -> list[dict | Said]:
        assert "text" not in messages[1].model_fields_set
        return messages

    value = [{"text": "a"}, Said(pet=Dog("a"), reasoning="b")]
    assert out(play(program(echo, value)[0])) == [repr(value)]


def test_all_kinds_of_parameters():
    def ask(a: Cat, /, b: int = 2, *more: Dog, c: int = 3, **named: Cat) -> str:
        return f"{a.name} {b} {more[0].name} {c} {named['d'].name}"

    assert out(play(program(ask, Cat("a"), 5, Dog("m"), given={"d": Cat("d")})[0])) == ["'a 5 m 3 d'"]


def test_a_changed_default_changes_no_replay():
    pydantic = pytest.importorskip("pydantic")

    def version(default):
        class Reply(pydantic.BaseModel):
            tone: str = default

        @dataclass
        class Both:
            reply: Reply
            n: int = field(default_factory=itertools.count().__next__)

        def ask() -> Both:
            return Both(Reply())

        return program(ask)[0]

    kit = play(version("kind"))
    kit.deploy(version("brief"))
    kit.send("t/w", "k", 1)
    first, second = out(kit)
    assert first == second
    assert "tone='kind'), n=0" in second


def test_unfit_arguments_are_refused_by_name():
    def ask(messages: list[dict]) -> None: ...

    with pytest.raises(ValueError, match=r"the step ask cannot be run: messages\[1\] is a Cat"):
        play(program(ask, [{}, Cat("a")])[0])
    with pytest.raises(TypeError, match=r"the step ask cannot be run: missing .* 'messages'"):
        play(program(ask)[0])


@pytest.mark.parametrize(("result", "why"), [({"a": Cat("a")}, "result['a'] is a Cat"), ({"a": "x" * (512 << 10)}, "524288 are allowed")])
def test_a_result_that_cannot_be_stored_is_paid_for_once(result, why):
    (said,) = out(play(program(lambda: result)[0]))
    assert "in attempt 1" in said
    assert why in said


def test_a_mock_takes_the_place_of_a_step_which_can_be_held_and_repeated():
    app, step = program(upper, "a")
    kit, calls = TestKit(app, repeat=True), []

    async def fake(text):
        calls.append((text, sf.step_key(), asyncio.get_running_loop()))
        return "fake"

    kit.mock(step, fake)
    with kit.hold(step):
        kit.send("t/w", "k", "go")
        assert (out(kit), calls) == ([], [])
    assert (out(kit), len(calls), len(set(calls)), step("a")) == (["'fake'"], 2, 1, "A")

    def strict(text):
        assert text == "b"

    kit.mock(step, strict)
    with pytest.raises(AssertionError, match="'a' == 'b'"):
        kit.send("t/w", "other", "go")


def test_a_request_from_before_a_change_of_the_parameters_is_made_anew():
    app, step = program(upper, "a", attempts=1)
    kit = TestKit(app)
    with kit.hold(step):
        kit.send("t/w", "k", "go")
        kit.deploy(program(lambda prompt, more: prompt + more[0], "a", ["b"], attempts=1)[0])
    kit.advance(HOUR)
    assert out(kit) == ["'ab'"]


def test_the_kit_runs_a_failed_run_again():
    app = sf.App("t")
    step = app.step(attempts=1)(upper)

    @app.workflow
    async def w(wf: Workflow, start: str) -> None:
        wf.publish("out", await wf.run(step, start))

    kit = TestKit(app)
    with pytest.raises(LookupError, match="no history"):
        kit.retry(w, "k")
    kit.mock(step, lambda text: 1 / 0)
    kit.send(w, "k", "go")
    kit.retry(w, "k")  # It fails again, which is no refusal.
    kit.mock(step, upper)
    with pytest.raises(ValueError, match="refused"):
        kit.retry(w, "k", step="nothing")
    kit.retry(w, "k")
    assert out(kit) == ["GO"]


def test_a_seed_varies_the_order_of_steps():
    app, order = sf.App("t"), []
    step = app.step("note")(lambda n: order.append(n))

    @app.workflow
    async def w(wf: Workflow, start: str) -> None:
        await wf.gather(wf.run(step, 1), wf.run(step.named("second"), 2))

    for seed in range(10):
        play(app, seed=seed)
    assert set(order[::2]) == {1, 2}


@pytest.mark.parametrize("seed", [None, 1])
def test_the_work_of_the_kit_grows_with_the_open_calls_and_no_faster(seed):
    app = sf.App("t")

    @app.function
    def fan(ctx: sf.Context, n: int) -> None:
        for each in range(n):
            ctx.send(fan, str(each), 0)
            ctx.send(fan, ctx.id, -1, after=HOUR, token=str(each))
        if n == 0:
            ctx.reply(-1)

    def lines(n):
        count, kit = itertools.count(), TestKit(app, seed=seed)

        def trace(frame, *_):
            if frame.f_code.co_filename.endswith(("_kit.py", "_worker.py", "_queues.py")):
                next(count)
                return trace
            return None

        before = sys.gettrace()
        sys.settrace(trace)
        try:
            kit.send(fan, "k", n)
            kit.advance(HOUR)
        finally:
            sys.settrace(before)
        return next(count)

    assert lines(400) < 5 * lines(100)


def test_the_module_has_an_egress_for_each_step():
    text = write(program(upper, timeout=timedelta(seconds=30), concurrent=7)[0], Addresses())
    assert 'id: t/step.ask\n  endpoint: t/*\n  concurrent: 7\n  perAddress: 7\n  timeout: "40s"\n  drain: "40s"\n' in text
    assert 'timeout: "610s"\n  drain: "2min"' in write(program(upper)[0], Addresses())


def test_wrong_declarations():
    def stream():
        yield 1

    def unknown(a: "Nothing") -> None: ...  # noqa: F821

    app = program(upper)[0]
    for mistake, says in [
        (lambda: app.step(lambda: 1), "no name by which"),
        (lambda: app.step(stream), "has a yield"),
        (lambda: app.step(attempts=0)(upper), "attempts=0"),
        (lambda: app.step(timeout=5)(upper), "no timedelta"),
        (lambda: app.step("ask")(upper), "two steps"),
        (lambda: app.service("step.ask", url="${URL}"), "two egresses"),
        (lambda: TestKit(app).mock(upper, upper), "no step"),
        (sf.step_key, "is for a step"),
        (lambda: app.step(unknown) and app.names(), "the step unknown: .*Nothing.*test_steps.py"),
    ]:
        with pytest.raises((TypeError, ValueError, LookupError, NameError), match=says):
            mistake()
