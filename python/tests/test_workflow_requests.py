"""The requests that a gather awaits have the mark by which the worker lets them overlap."""

import pytest
from test_workflow import Go

import statefun_kafka as sf
from statefun_kafka._wire.protobuf import read_headers
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Workflow


async def quotes(wf: Workflow, go: Go) -> None:
    def ask(path):
        return wf.request("bank", sf.Request(path=path))

    async def awaits(step):
        await step

    async def branch():
        ask("unawaited")
        await ask("first")
        await ask("second")

    await ask("before")
    await wf.gather(ask("direct"), awaits(ask("passed")), branch())
    await ask("after")


@pytest.mark.parametrize(("per_address", "want"), [(None, ["direct", "passed", "first", "second"]), (1, [])])
@pytest.mark.parametrize("retried", [False, True])
def test_only_gathered_requests_overlap(monkeypatch, per_address, want, retried):
    marks, paths, write = [], [], TestKit._write

    def note(kit, sender, egress, output):
        marks.append(("statefun.http/overlap", b"1") in read_headers(output))
        return write(kit, sender, egress, output)

    monkeypatch.setattr(TestKit, "_write", note)
    app = sf.App("t")
    app.service("bank", url="http://bank.example", per_address=per_address)
    app.workflow(quotes)
    kit = TestKit(app)
    kit.send("t/quotes", "x", Go())
    if retried:
        kit.answer(*kit.requests("bank"), sf.Answer(status=200))
        kit.send("t/quotes", "x", Cancel())
        kit.requests("bank")
        marks.clear()
        kit.retry("t/quotes", "x")
    while requests := kit.requests("bank"):
        for each in requests:
            paths.append(each.request.path)
            kit.answer(each, sf.Answer(status=200))
    assert paths[-1] == "after"
    assert [path for path, marked in zip(paths, marks, strict=True) if marked] == want
