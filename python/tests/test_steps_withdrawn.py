"""What becomes of the steps that still wait for their turn when their run ends."""

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Failed, Workflow


@pytest.mark.parametrize(
    ("message", "retry", "expected"),
    [
        (0, False, ["plain", "shielded", "clean-up"]),
        (1, False, ["shielded", "clean-up"]),
        (Cancel(), False, ["shielded", "clean-up"]),
        (Cancel(force=True), False, ["shielded"]),
        (Cancel(force=True), True, ["shielded", "plain", "shielded"]),
    ],
)
def test_only_the_spared_steps_of_a_failed_or_cancelled_run_still_begin(message, retry, expected):
    app, ran = sf.App("t"), []

    @app.step
    def mail(text: str) -> None:
        ran.append(text)

    @app.workflow(signals=[int])
    async def w(wf: Workflow, start: str) -> None:
        wf.run(mail, "plain")
        with wf.shield():
            wf.run(mail, "shielded")
        try:
            if await wf.receive(int):
                raise Failed("no")
        finally:
            await wf.first(wf.run(mail, "clean-up"), wf.sleep(wf.now()))  # The run would wait for a step that is never awaited.

    kit = TestKit(app)
    with kit.hold(mail):
        kit.send(w, "k", "go")
        kit.send(w, "k", message)
        if retry:
            kit.retry(w, "k")
    assert ran == expected
