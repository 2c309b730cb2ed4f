"""The share of a step is in its requests, and nowhere else. The worker gives the turns."""

import json
from datetime import UTC, datetime, timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit, _steps
from statefun_kafka.testing._answer import read_value
from statefun_kafka.workflow import Workflow


def program(use, tried):
    """Each page fails at first. The step has its own parameter with the name share."""
    app = sf.App("t")

    @app.step
    async def convert(page: int, share: str) -> str:
        if page not in tried:
            tried.add(page)
            raise OSError("not yet")
        return f"{page} {share}"

    @app.workflow
    async def document(wf: Workflow, pages: int) -> None:
        wf.publish("out", await wf.gather(*(wf.run(use(convert), page, share="own") for page in range(pages)), limit=1))

    return app


def play(before, after):
    """Deploys between two attempts. It returns the shares, and all else of requests and states."""
    requests, tried, read = [], set(), _steps.read_request

    def note(request):
        requests.append(json.loads(read_value(request)[1]))
        return read(request)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_steps, "read_request", note)
        kit = TestKit(program(before, tried), seed=1, now=datetime(2027, 1, 1, tzinfo=UTC))
        kit.send("t/document", "d", 3)
        kit.advance(timedelta(seconds=1))
        states = repr(kit._states)
        kit.deploy(program(after, tried))
        kit.advance(timedelta(minutes=1))
    assert [each.json() for each in kit.published("out")] == [["0 own", "1 own", "2 own"]]
    return [each.pop("share", None) for each in requests], (requests, states)


@pytest.mark.parametrize(("before", "after"), [("a", "a"), (None, "é" * 128), ("a", "b"), ("a", "")])
def test_each_attempt_has_its_share_which_changes_no_key_and_no_journal(before, after):
    shares, rest = play(lambda step: step.shared(before), lambda step: step.shared(after))
    assert shares == [before] * 3 + [after or None] * 3
    assert play(lambda step: step, lambda step: step) == ([None] * 6, rest)


def test_a_name_and_a_share_go_together_in_any_order():
    shares, rest = play(lambda step: step.named("n").shared("a"), lambda step: step.shared("a").named("n"))
    assert shares == ["a"] * 6
    assert rest == play(lambda step: step.named("n"), lambda step: step.named("n"))[1]


@pytest.mark.parametrize(("share", "text"), [(0, "is no text"), ("é" * 129, "258 bytes")])
def test_a_share_that_the_worker_would_refuse_is_an_error(share, text):
    with pytest.raises((TypeError, ValueError), match=text):
        TestKit(program(lambda step: step.shared(share), set())).send("t/document", "d", 1)
