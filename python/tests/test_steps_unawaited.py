"""A run does not end before a step that its code has never awaited."""

from contextlib import suppress
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Timeout, Workflow

HOUR = timedelta(hours=1)


class Post(TestKit):
    """A run whose step mail has met an outage, or another error, in its first attempt."""

    def __init__(self, body, error=OSError, *, caches=False):
        self.error, self.sent, self.caches = error, [], caches
        super().__init__(self.app(body))
        self.send("t/w", "x", "first")

    def app(self, body):
        app = sf.App("t")

        @app.step
        def mail(text: str) -> None:
            if self.error:
                raise self.error("down")
            self.sent.append(text)

        @app.workflow("w", signals=[int])
        async def code(wf: Workflow, start: str) -> None:
            return await body(wf, lambda: wf.run(mail, start), start)

        return app

    def _run(self, body):
        self._app.names_mistakes = not self.caches
        return super()._run(body)

    def after_outage(self, error=None):
        self.error = error
        self.advance(HOUR)
        return self.state("t/w", "x").ended.state, self.sent


async def returns(wf, mail, start):
    mail()


async def restarts(wf, mail, start):
    if start == "first":
        mail()
        return wf.restart("second")
    return None


async def in_a_branch(wf, mail, start):
    async def branch():
        with wf.timeout(HOUR):
            mail()

    await wf.gather(branch())


@pytest.mark.parametrize("caches", [False, True])
@pytest.mark.parametrize("body", [returns, restarts, in_a_branch])
def test_the_step_is_retried_before_the_run_ends(body, caches):
    post = Post(body, caches=caches)
    state = post.state("t/w", "x")
    assert (state.status.waits, state.journal.format) == (["run mail"], 5)
    assert post.after_outage() == ("done", ["first"])


def test_a_cancel_after_the_return_comes_too_late():
    post = Post(returns)
    post.send("t/w", "x", Cancel())
    post.advance(HOUR)
    assert post.after_outage() == ("done", ["first"])


def test_force_ends_the_wait():
    post = Post(returns)
    post.send("t/w", "x", Cancel(force=True))
    assert post.after_outage() == ("cancelled", [])


def test_a_failure_that_no_code_awaits_waits_for_a_fix():
    async def forgets(wf, mail, start):
        mail()
        await wf.receive(int)

    async def fixed(wf, mail, start):
        step = mail()
        await wf.receive(int)
        with suppress(Failed):
            await step

    post = Post(forgets, Failed)
    with pytest.raises(RuntimeError, match=r'"run mail" is never awaited, and has failed \(down\): await it'):
        post.send("t/w", "x", 1)
    post.deploy(post.app(fixed))
    post.send("t/w", "x", 1)
    assert post.after_outage() == ("done", [])


async def compensates(wf, mail, start):
    try:
        await wf.receive(int)
    except Cancelled:
        mail()
        raise


def test_a_compensation_is_retried():
    post = Post(compensates)
    post.send("t/w", "x", Cancel())
    assert post.after_outage() == ("cancelled", ["first"])


def test_a_compensation_that_fails_fails_its_run_and_can_be_retried():
    post = Post(compensates)
    post.send("t/w", "x", Cancel())
    assert post.after_outage(Failed) == ("failed", [])
    post.error = None
    post.retry("t/w", "x", force=True)
    assert post.after_outage() == ("cancelled", ["first"])


async def loses_a_race(wf, mail, start):
    await wf.first(mail(), wf.receive(int))


async def is_cancelled_by_the_code(wf, mail, start):
    step = mail()
    await wf.receive(int)
    step.cancel()


async def times_out(wf, mail, start):
    with suppress(Timeout), wf.timeout(timedelta(milliseconds=100)):
        mail()
        await wf.sleep(HOUR)


async def fails(wf, mail, start):
    mail()
    await wf.receive(int)
    raise Failed("no")


async def survives_a_cancel(wf, mail, start):
    mail()
    with suppress(Cancelled):
        await wf.sleep(HOUR)


@pytest.mark.parametrize("body", [loses_a_race, is_cancelled_by_the_code, times_out, fails, survives_a_cancel])
def test_a_step_that_the_code_has_given_up_holds_no_run(body):
    post = Post(body)
    post.send("t/w", "x", Cancel() if body is survives_a_cancel else 1)
    post.advance(timedelta(milliseconds=500))
    assert post.after_outage() == ("failed" if body is fails else "done", [])
