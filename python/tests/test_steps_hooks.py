"""What surrounds an attempt: hooks, the backoff, and the log."""

import asyncio
import contextlib
import functools
import threading
from datetime import timedelta

import pytest
from test_steps import Declined, out, play, program

import statefun_kafka as sf
from statefun_kafka._app import log
from statefun_kafka.testing import TestKit

SECOND = timedelta(seconds=1)


def blocking(code):
    return code


def awaiting(code):
    async def step():
        await asyncio.sleep(0)
        return code()

    return step


def down():
    raise OSError("down")


each_kind = pytest.mark.parametrize("kind", [blocking, awaiting])


@each_kind
def test_hooks_nest_around_each_attempt_in_its_thread(kind):
    events, here = [], threading.local()

    def code():
        events.append(f"attempt {here.attempt.number} of {here.attempt.step}")
        return here.attempt.key == sf.step_key() if here.attempt.number == 2 else down()

    app, _ = program(kind(code))

    @app.around_step
    def outer(attempt):
        here.attempt = attempt
        try:
            yield
        finally:
            del here.attempt
            events.append("closed")

    @app.around_step
    @contextlib.contextmanager
    def inner():
        yield
        events.append("committed")

    assert out(play(app)) == ["True"]
    assert list(dict.fromkeys(events)) == ["attempt 1 of ask", "closed", "attempt 2 of ask", "committed"]
    assert events[-1] == "closed"


def hidden(code):
    step = awaiting(code)
    return functools.wraps(step)(lambda: step())


@pytest.mark.parametrize(("kind", "said"), [(blocking, "0"), (awaiting, "1"), (hidden, "1")])
def test_an_async_hook_runs_around_async_code(kind, said):
    entered = []
    app, _ = program(kind(lambda: len(entered)))

    @app.around_step
    async def hook():
        entered.append(True)
        yield
        entered.pop()

    assert (out(play(app)), entered) == ([said], [])


@each_kind
def test_a_hook_can_replace_an_error_but_not_suppress_it(kind):
    app, _ = program(kind(down))

    @app.around_step
    def translate():
        try:
            yield
        except OSError as error:
            raise Declined(str(error)) from error

    app.around_step(lambda: contextlib.suppress(OSError))
    assert out(play(app)) == ["Declined('down')"]


@each_kind
def test_a_hook_without_a_yield_fails_the_attempt_before_the_step_runs(kind):
    app, _ = program(kind(down), attempts=1)
    app.around_step(lambda: None)
    assert "has returned None: give it a yield" in out(play(app))[0]


@pytest.mark.parametrize("hook", [contextlib.nullcontext(), awaiting(down), lambda a, b: None, 3])
def test_what_is_no_hook_is_refused(hook):
    with pytest.raises(TypeError, match="hook"):
        sf.App("t").around_step(hook)


@pytest.mark.parametrize(
    ("options", "pauses"),
    [
        ({}, [1, 2, 4, 8, 16, 32, 60, 60]),
        ({"pause": 10 * SECOND, "longest_pause": 25 * SECOND}, [10, 20, 25, 25]),
        ({"pause": 300 * SECOND}, [300, 300]),
    ],
)
def test_the_pauses_between_attempts(options, pauses):
    numbers = []
    app, step = program(down, attempts=len(pauses) + 1, **options)
    app.around_step(lambda attempt: contextlib.nullcontext(numbers.append(attempt.number)))
    kit = TestKit(app)
    kit.send("t/w", "k", "go")
    for failures, pause in enumerate(pauses, 1):
        kit.advance((pause - 0.5) * SECOND)
        assert numbers[-1] == failures
        kit.advance(SECOND / 2)
        assert numbers[-1] == failures + 1
    assert step.declaration.backoff.after(10**6) == pauses[-1] * SECOND


@pytest.mark.parametrize("option", ["pause", "longest_pause"])
@pytest.mark.parametrize("value", [5, timedelta(), -SECOND, timedelta(days=366)])
def test_a_wrong_pause_is_refused(option, value):
    with pytest.raises((TypeError, ValueError), match=option):
        program(down, **{option: value})


def test_the_log_names_the_run_and_the_line(caplog, monkeypatch):
    monkeypatch.setattr(log, "failures", log.Failures())
    play(program(down)[0])
    stack, run = caplog.messages
    key = stack.partition("with the key ")[2].split()[0]
    assert f"for the run 'k' of t/w, with the key {key} " in run
    assert run.endswith(f"OSError: down (test_steps_hooks.py:{down.__code__.co_firstlineno + 1} in down)")
