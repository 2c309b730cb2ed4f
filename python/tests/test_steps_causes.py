"""What a workflow learns of the exception that has failed a step."""

import pytest
from test_steps import out, play

import statefun_kafka as sf
from statefun_kafka._app import attempts
from statefun_kafka.workflow import Failed, Workflow

NAMESAKE = type("OSError", (Exception,), {"__module__": "library.errors"})


def program(*, by_child):
    app = sf.App("t")

    @app.step(attempts=3)
    def save() -> None:
        raise ConnectionError("refused")

    @app.workflow
    async def child(wf: Workflow, start: str) -> None:
        await wf.run(save)

    @app.workflow(signals=[int])
    async def w(wf: Workflow, start: str) -> None:
        try:
            await (wf.call(child, "c", start, None) if by_child else wf.run(save))
        except Failed as error:
            await wf.receive(int)
            wf.publish("out", f"{error!r} {[error.caused_by(each) for each in (ConnectionError, OSError, ValueError, NAMESAKE)]}")

    return app


def said(app):
    kit = play(app)
    kit.send("t/w", "k", 1)
    return out(kit)[0].removeprefix("Failed('the step save failed in attempt 3: ConnectionError: refused') ")


@pytest.mark.usefixtures("each_call_replays")
@pytest.mark.parametrize("by_child", [False, True])
def test_failed_knows_the_class_and_its_bases(by_child):
    assert said(program(by_child=by_child)) == "[True, True, False, False]"


def test_a_stored_report_without_classes_names_only_the_class(monkeypatch):
    monkeypatch.setattr(attempts, "class_names", lambda _: ())
    assert said(program(by_child=False)) == "[True, False, False, False]"


def test_an_own_failure_has_no_cause():
    assert not Failed("ValueError: declined").caused_by(ValueError, Exception)
