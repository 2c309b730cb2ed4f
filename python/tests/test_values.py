"""What messages and states can be, and what happens to values that cannot be kept."""

from __future__ import annotations

import asyncio
import functools
import sys
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from enum import StrEnum
from typing import Annotated, Any, Literal, NewType

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._app.state import Layout
from statefun_kafka._wire.protobuf import state_spec
from statefun_kafka.testing import TestKit


class Step(StrEnum):
    NEW = "new"
    PAID = "paid"


Name = NewType("Name", str)


@dataclass
class Order:
    step: Step = Step.NEW
    numbers: list[float] = field(default_factory=list)
    kind: Literal["a", "b"] = "a"
    name: Name = Name("")
    old: Annotated[Step, sf.State(type="io.statefun.types/string")] = Step.NEW


def played(change: Any, state: Any = Order, message: Any = str, value: Any = "x") -> Any:
    """Calls a function twice that changes its state, and gives the state."""
    app = sf.App("test")

    async def function(ctx: Any, message: Any) -> None:
        change(ctx.state, message)

    function.__annotations__ = {"ctx": sf.Context[state], "message": message}
    bound = app.function(function)
    kit = TestKit(app)
    kit.send(bound, "x", value)
    kit.send(bound, "x", value)
    return kit.state(bound, "x")


def test_enums_and_types_with_names_are_kept():
    def change(state, message):
        state.step, state.kind, state.name, state.old = Step.PAID, "b", Name("n"), Step.PAID
        state.numbers.append(1.5)

    assert played(change) == Order(Step.PAID, [1.5, 1.5], "b", Name("n"), Step.PAID)


@pytest.mark.parametrize("number", ["text", float("nan")])
def test_a_state_that_could_not_be_read_again_is_not_saved(number):
    with pytest.raises(ValueError, match=r"the state numbers cannot be saved: numbers\[0\] (could not be read again|is nan)"):
        played(lambda state, message: state.numbers.append(number))


def test_a_text_that_is_no_unicode_is_refused():
    with pytest.raises(ValueError, match=r"the state name cannot be saved: .*surrogates"):
        played(lambda state, message: setattr(state, "name", "\ud800"))


@pytest.mark.parametrize(("message", "value"), [(float, 5), (int, True), (int | float, 5), (str, ""), (str, "x" * 3_000_000)])
def test_what_type_checkers_let_pass_arrives(message, value):
    def check(state, got):
        assert got == value
        assert isinstance(got, message)

    played(check, message=message, value=value)


def test_classes_within_functions_can_name_each_other():
    app = sf.App("test")

    @app.function
    async def count(ctx: sf.Context[Count], message: Lines) -> None:
        ctx.state.lines += message.lines

    @dataclass
    class Count:
        lines: list[Line] = field(default_factory=list)

    class Lines(msgspec.Struct):
        lines: list[Line]

    @dataclass
    class Line:
        n: int

    kit = TestKit(app)
    kit.send(count, "x", Lines([Line(3)]))
    assert kit.state(count, "x") == Count([Line(3)])


def test_pydantic_models_are_messages_and_states():
    pydantic = pytest.importorskip("pydantic")
    model = pydantic.create_model("Line", name=(str, pydantic.Field("", alias="theName")))
    cart = pydantic.create_model(
        "Cart", lines=(list[model], []), last=(model | None, None), total=(int, pydantic.Field(0, alias="theTotal"))
    )

    def change(state, message):
        state.lines.append(message)
        state.last, state.total = message, state.total + 1

    tea = model(theName="tea")
    assert played(change, cart, model, tea) == cart(lines=[tea, tea], last=tea, theTotal=2)


def plain(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*arguments: Any) -> Any:
        return function(*arguments)

    return wrapper


def in_a_task(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*arguments: Any) -> Any:
        return asyncio.ensure_future(function(*arguments))

    return wrapper


@pytest.mark.parametrize("decorator", [plain, in_a_task, lambda function: functools.partial(function)])
def test_decorated_functions_are_waited_for(decorator):
    app = sf.App("test")

    async def late(ctx: sf.Context[Order], message: str) -> None:
        await asyncio.sleep(0)
        ctx.state.name = Name(ctx.state.name + message)

    function = app.function("late")(decorator(late))
    kit = TestKit(app)
    kit.send(function, "x", "a")
    assert kit.state(function, "x").name == "a"


class Soon:
    def __await__(self) -> Any:
        yield


def test_a_function_that_does_not_say_that_it_is_async_is_refused():
    app = sf.App("test")

    @app.function
    def hidden(ctx: sf.Context, message: str) -> Any:
        return Soon()

    with pytest.raises(TypeError, match="declare it with async def"):
        TestKit(app).send(hidden, "x", "")


def test_a_context_ends_with_its_message():
    kept = []
    app = sf.App("test")

    @app.function
    def keep(ctx: sf.Context, message: str) -> None:
        kept.append(ctx)
        if message == "fail":
            raise KeyError(message)

    kit = TestKit(app)
    kit.send(keep, "x", "")
    with pytest.raises(KeyError):
        kit.send(keep, "x", "fail")
    for context in kept:
        with pytest.raises(RuntimeError, match="its context can no longer be used"):
            context.publish("topic", "late")


def test_bytes_of_any_kind_are_published_as_they_are():
    app = sf.App("test")

    @app.function
    def write(ctx: sf.Context, message: str) -> None:
        for value in (b"\xff", bytearray(b"\xff"), memoryview(b"\xff")):
            ctx.publish("out", value)

    kit = TestKit(app)
    kit.send(write, "x", "")
    assert [record.value for record in kit.published("out")] == [b"\xff"] * 3


def test_only_functions_of_applications_get_messages():
    app = sf.App("test")

    @app.function
    def send(ctx: sf.Context, message: str) -> None:
        ctx.send(plain, ctx.id, message)  # type: ignore[arg-type]

    with pytest.raises(TypeError, match=r"it needs the decorator @app\.function"):
        TestKit(app).send(send, "x", "")


@pytest.mark.parametrize("value", ["lost", ""])
def test_a_state_in_an_older_encoding_is_saved_only_if_it_can_be_read(value):
    with pytest.raises(ValueError, match="the state old cannot be saved: old could not be read again"):
        played(lambda state, message: setattr(state, "old", value))


@dataclass
class Renamed:
    new: Annotated[str, sf.State(name="old", expire_after_write=timedelta(seconds=1))] | None = None


def test_how_a_state_is_stored_may_stand_within_a_union():
    (cell,) = Layout(Renamed, "test").cells
    assert cell.spec == state_spec("old", "io.statefun.types/string", 1, 1000)


@pytest.mark.skipif(sys.version_info < (3, 12), reason="it has no type statement")
def test_a_type_alias_with_parameters_keeps_them():
    names: dict[str, Any] = {}
    exec("type Many[T] = list[T]", names)
    state = make_dataclass("Orders", [("orders", names["Many"][Order], field(default_factory=list))])
    assert played(lambda state, message: state.orders.append(Order()), state).orders == [Order(), Order()]
