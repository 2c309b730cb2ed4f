"""A stored value that no field takes is never dropped in silence."""

from contextlib import ExitStack
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from typing import Any, TypedDict

import msgspec
import pydantic
import pytest

import statefun_kafka as sf
from statefun_kafka._app.state import Cell
from statefun_kafka._codec.strays import Strays
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

HOUR = timedelta(hours=1)


def of_dataclass(*names, **more):
    return make_dataclass("Sum", [(name, int, 0) for name in names], namespace=more, frozen=True)


def of_struct(*names, **more):
    return msgspec.defstruct("Sum", [(name, int, 0) for name in names], namespace=more, frozen=True, tag=True)


def of_model(*names, **more):
    own = {"__annotations__": dict.fromkeys(names, int), "model_config": {"frozen": True}}
    return type("Sum", (pydantic.BaseModel,), own | dict.fromkeys(names, 0) | more)


HOLDERS = {
    "alone": lambda cls: (cls | None, lambda value: value),
    "list": lambda cls: (list[cls] | None, lambda value: [value]),
    "set": lambda cls: (frozenset[cls] | None, lambda value: frozenset([value])),
    "dict": lambda cls: (dict[int, tuple[str, cls]] | None, lambda value: {7: ("a", value)}),
}


def app_of(cls, place):
    """An application that keeps a Sum in a place, and reads it an hour later."""
    app = sf.App("t", backlog_order="arrival")
    if place == "journal":

        @app.workflow("f")
        async def flow(wf: Workflow, start: cls) -> None:
            await wf.sleep(HOUR)

        return app
    annotation, hold = HOLDERS.get(place, HOLDERS["alone"])(cls)
    state = make_dataclass("State", [("kept", annotation, None)])

    @app.function("f")
    def keep(ctx: sf.Context[state], message: cls | str) -> None:
        if ctx.caller is None:
            ctx.send("t/f", "other" if place == "timer of another id" else ctx.id, message if "timer" in place else "read", after=HOUR)
            ctx.state.kept = None if "timer" in place else hold(message)
        else:
            assert "timer" in place or ctx.state.kept

    return app


def deploy(first, second, place, **values):
    kit = TestKit(app_of(first, place))
    kit.send("t/f", "a", first(**values))
    kit.deploy(app_of(second, place))
    kit.advance(HOUR)


@pytest.mark.parametrize("make", [of_dataclass, of_struct, of_model])
@pytest.mark.parametrize("place", [*HOLDERS, "timer", "timer of another id", "journal"])
def test_a_value_goes_only_if_it_is_zero_or_listed(make, place, monkeypatch):
    newer = make("cents", "points")
    for other in (make("cents"), make("cents", "bonus")):
        with pytest.raises(Exception, match=r"\.points is stored"):
            deploy(newer, other, place, points=7)
    deploy(make("cents"), newer, place, cents=500)
    deploy(newer, make("cents"), place, cents=500, points=0)
    deploy(newer, make("cents", __removed_keys__=["points"]), place, points=7)
    monkeypatch.setenv("STATEFUN_REMOVED_KEYS", "other,points")
    deploy(newer, make("cents"), place, points=7)


@pytest.mark.parametrize("inner", [of_dataclass("cents"), of_dataclass("cents", "points")])
def test_stored_json_with_all_keys_is_not_searched(inner, monkeypatch):
    """The search would cost a tenth of a call. A value that lacks a key still gets its default as an attribute of its own."""
    searched = []
    monkeypatch.setattr(Strays, "check", lambda _, value, data: searched.append(data))
    cell = Cell("kept", dict[str, list[inner | None]], "t")
    value = cell.read(b'{"a":[{"cents":5},null]}')
    assert vars(value["a"][0]) == vars(inner(5))
    assert bool(searched) == hasattr(inner, "points")


def struct(*fields, **options):
    return msgspec.defstruct("Sum", fields, frozen=True, **options)


OLD, NEW = of_struct("points"), of_struct("bonus")
HOLDER = struct(("a", OLD))


class Other(TypedDict, total=False):
    amount: int


class Trimmed(pydantic.BaseModel):
    bonus: int = 0
    trim = pydantic.model_validator(mode="before")(lambda given: given)


@pytest.mark.parametrize("place", ["alone", "timer"])
@pytest.mark.parametrize(
    ("first", "value", "second"),
    [
        (struct(("points", bool, True)), False, struct(("enabled", bool, True))),
        (struct(("points", int), array_like=True), 7, struct(array_like=True)),
        (struct(("points", OLD), array_like=True), OLD(7), struct(("points", NEW), array_like=True)),
        (struct(("points", frozenset[HOLDER])), frozenset([HOLDER(OLD(7))]), struct(("points", frozenset[struct(("a", NEW))]))),
        (struct(("points", dict[str, int])), {"cents": 7}, struct(("points", Other))),
        (of_model("points"), 7, sf.typename("t/Sum")(Trimmed)),
        (
            pydantic.create_model("Sum", points=(of_model("points"), ...)),
            {"points": 7},
            pydantic.create_model("Sum", sum=(of_model("bonus"), pydantic.Field(validation_alias=pydantic.AliasChoices("sum", "points")))),
        ),
    ],
)
def test_a_renamed_field_is_noticed_however_its_holder_is_written(place, first, value, second):
    with pytest.raises(ValueError, match="is stored, and no field takes it"):
        deploy(first, second, place, points=value)


def test_the_tag_of_a_request_loses_no_value():
    with pytest.raises(ValueError, match=r"tag\.points is stored"):
        sf.Answer(status=200, tag={"points": 7}).tag_as(of_dataclass("bonus"))


def test_a_record_that_an_address_forwards_to_itself_may_have_other_keys():
    app, cls = sf.App("t"), of_dataclass("cents")

    @app.function(topic="in")
    def rekey(ctx: sf.Context, message: cls) -> None:
        ctx.publish("out", message.cents) if ctx.caller else ctx.forward(rekey, "ada")

    kit = TestKit(app)
    kit.produce("in", {"cents": 5, "note": "x"}, key="ada")
    assert [each.json() for each in kit.published("out")] == [5]


def relay(cls, way):
    """An application whose function or workflow t/last gets a Sum from another of its functions."""
    app = sf.App("t")

    @app.function
    def first(ctx: sf.Context, message: cls) -> None:
        ctx.reply(message) if ctx.caller else ctx.send("t/middle" if way == "forward" else "t/last", "b", message)

    @app.function
    def middle(ctx: sf.Context, message: cls) -> None:
        ctx.forward("t/last", "b")

    async def run(wf: Workflow, start: cls) -> None:
        wf.publish("out", start.cents)

    def call(ctx: sf.Context, message: cls) -> None:
        ctx.publish("out", message.cents) if ctx.caller else ctx.send(first, "a", message)

    app.workflow("last")(run) if way == "start" else app.function("last")(call)
    return app


def waiting_message(first, second, way):
    kit = TestKit(relay(first, way))
    with kit.hold("t/last"):
        kit.send("t/first", "a", first(cents=5, points=7))
        kit.deploy(relay(second, way))
    return [each.json() for each in kit.published("out")]


@pytest.mark.parametrize("make", [of_dataclass, of_struct, of_model])
@pytest.mark.parametrize("way", ["send", "forward", "start"])
def test_a_message_that_waits_through_a_deployment_loses_no_value(make, way):
    with pytest.raises(ValueError, match=r"Sum\.points is stored"):
        waiting_message(make("cents", "points"), make("cents", "bonus"), way)
    assert waiting_message(make("cents", "points"), make("cents", __removed_keys__=["points"]), way) == [5]


def test_a_reply_that_waits_through_a_deployment_loses_no_value():
    kit = TestKit(relay(old := of_dataclass("cents", "points"), "reply"))
    reply = ExitStack()
    with kit.hold("t/first"):
        kit.send("t/last", "b", old(5, 7))
        reply.enter_context(kit.hold("t/last"))
    kit.deploy(relay(of_dataclass("cents"), "reply"))
    with pytest.raises(ValueError, match=r"Sum\.points is stored"):
        reply.close()


@pytest.mark.parametrize("way", ["wider class", "value", "forward"])
def test_a_message_that_another_class_has_written_may_have_other_keys(way):
    app, cls, wider = sf.App("t"), of_dataclass("cents"), of_dataclass("cents", "points")
    value = sf.Value("t/Sum", b'{"cents":5,"points":7}')

    @app.function
    def last(ctx: sf.Context, message: cls) -> None:
        ctx.publish("out", message.cents)

    @app.function
    def first(ctx: sf.Context, message: cls) -> None:
        ctx.forward(last, "b") if way == "forward" else ctx.send(last, "b", value if way == "value" else wider(5, 7))

    kit = TestKit(app)
    kit.send(first, "a", value)
    assert [each.json() for each in kit.published("out")] == [5]


class Aliased(pydantic.BaseModel):
    amount: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("amount", "cents"))


class Migrating(pydantic.BaseModel):
    amount: int = 0

    @pydantic.model_validator(mode="before")
    @classmethod
    def migrate(cls, given: Any) -> Any:
        return {"amount": given["cents"]} if "cents" in given else given


@dataclass
class Old:
    kept: dict[str, int] = field(default_factory=dict)


@pytest.mark.parametrize(("cls", "is_taken"), [(Aliased, True), (Migrating, True), (dict[str, int], True), (Other, False)])
def test_a_key_that_a_class_takes_in_another_way_is_no_stray(cls, is_taken):
    def version(state):
        app = sf.App("t")

        @app.function("f")
        def keep(ctx: sf.Context[state], cents: int) -> None:
            ctx.state.kept = ctx.state.kept or {"cents": cents}

        return app

    kit = TestKit(version(Old))
    kit.send("t/f", "a", 500)
    kit.deploy(version(make_dataclass("New", [("kept", cls | None, None)])))
    if is_taken:
        assert "500" in str(kit.state("t/f", "a").kept)
    else:
        with pytest.raises(ValueError, match=r"kept\['cents'\] is stored"):
            kit.send("t/f", "a", 1)
