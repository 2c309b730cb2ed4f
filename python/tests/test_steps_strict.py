"""A step gets the arguments that were sent, or does not run."""

from collections import namedtuple
from dataclasses import make_dataclass
from typing import TypedDict

import msgspec
import pytest
from test_workflow import MINUTE, Go

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow, same_steps


def model(name, fields, **config):
    return pytest.importorskip("pydantic").create_model(name, __config__=config, **{key: (cls, None) for key, cls in fields.items()})


def struct(**options):
    return lambda name, fields: msgspec.defstruct(name, [(*each, None) for each in fields.items()], **options)


CLASSES = {
    "dataclass": lambda name, fields: make_dataclass(name, [(*each, None) for each in fields.items()]),
    "struct": struct(tag=True),
    "array": struct(array_like=True),
    "model": model,
    "open model": lambda name, fields: model(name, fields, extra="allow"),
    "named tuple": namedtuple,
    "typed dict": TypedDict,
}
Other = make_dataclass("Other", [("text", str)])


def within(kind):
    def place(cls, value):
        outer = CLASSES[kind]("Outer", {"inner": list[cls] | None})
        return outer, outer(inner=[value])

    return place


PLACES = {
    "alone": lambda cls, value: (cls, value),
    "containers": lambda cls, value: (dict[str, list[tuple[int, cls]]], {"a": [(1, value)]}),
    "union": lambda cls, value: (cls | Other | None, value),
    "dataclass": within("dataclass"),
    "typed dict": within("typed dict"),
}


def version(got, annotation, value):
    app = sf.App("t")

    @app.step(attempts=1)
    def refund(what: annotation) -> None:
        got.append(what)

    @app.workflow("w", earlier=[same_steps()])  # or the run itself would wait for its old arguments
    async def code(wf: Workflow, go: Go) -> None:
        await wf.run(refund, value)

    return app


def misdirect(sender, reader):
    """Lets one version ask for the step, and another get the request."""
    kit = TestKit(sender)
    with kit.hold(sender.steps["refund"].egress):
        kit.send("t/w", "x", Go())
        kit.deploy(reader)
    return kit


def assert_waits(sent, known, cause):
    got = []
    kit = misdirect(new := version(got, *sent), version(got, *known))
    assert got == []
    assert cause in kit.state("t/w", "x").journal.steps[0].error
    kit.deploy(new)
    kit.advance(MINUTE)
    assert got == [sent[1]]


def classes(kind):
    return CLASSES[kind]("Refund", {"order": str}), CLASSES[kind]("Refund", {"order": str, "cents": int})


@pytest.mark.parametrize("kind", CLASSES)
@pytest.mark.parametrize("place", PLACES)
def test_a_server_that_lacks_a_field_does_not_run_the_step(kind, place):
    old, new = classes(kind)
    assert_waits(PLACES[place](new, new(order="o", cents=500)), PLACES[place](old, old(order="o")), " is no ")


def test_a_field_of_a_nested_model_counts_also_if_it_was_not_given():
    old, new = (within("model")(cls, cls(order="o")) for cls in classes("model"))
    assert_waits(new, old, "what.inner[0].cents is no field of Refund")


def test_a_new_class_is_not_taken_for_an_old_one_with_the_same_fields():
    refund, void = (make_dataclass(name, [("order", str)]) for name in ("Refund", "Void"))
    assert_waits((refund | void, void("o")), (refund, refund("o")), "Void")


def test_a_removed_field_strands_no_run():
    got, (short, long) = [], classes("dataclass")
    misdirect(version(got, long, long("o", 500)), version(got, short, short("o"))).advance(MINUTE)
    assert got == [short("o")]


def test_a_new_server_runs_the_request_of_an_old_one():
    got, (old, new) = [], classes("dataclass")
    misdirect(version(got, old, old("o")), version(got, new, new("o", 500)))
    assert got == [new("o")]


def test_a_key_that_no_version_declares_reaches_the_step():
    got, value = [], {"order": "o", "note": "late"}
    misdirect(*(version(got, classes("typed dict")[0], value) for _ in range(2)))
    assert got == [value]
