"""What is wrong with a declaration is said when the functions are loaded."""

from dataclasses import dataclass, field
from typing import Annotated

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._app.module import Addresses, write


@dataclass
class NoDefault:
    name: str


@dataclass
class TwoNames:
    a: int = 0
    b: Annotated[int, sf.State(name="a")] = 0


@dataclass
class NoneIsNoDefault:
    limit: int | None = 10


@dataclass
class Good:
    names: list[str] = field(default_factory=list)


class Struct(msgspec.Struct):
    name: str = ""


OTHER_STRUCT = msgspec.defstruct("Struct", [("number", int)])


def declare(state, message):
    app = sf.App("shop")

    async def function(ctx, message):
        pass

    function.__annotations__ = {"ctx": state, "message": message}
    app.function(function)
    return app


@pytest.mark.parametrize(
    ("state", "message", "text"),
    [
        (sf.Context[NoDefault], str, "NoDefault needs a default for each field"),
        (sf.Context[TwoNames], str, "two fields of TwoNames have the same name"),
        (sf.Context[NoneIsNoDefault], str, "limit may be None, which is stored as no value: let None be its default"),
        (sf.Context[int], str, "cannot be a state: use a dataclass"),
        (sf.Context[Good], Struct | OTHER_STRUCT, "two of its messages have the type shop/Struct"),
        (sf.Context[Good], dict, "cannot be a message: use a dataclass"),
        (int, str, "its first parameter needs the annotation Context"),
    ],
)
def test_a_wrong_declaration_names_the_function(state, message, text):
    with pytest.raises(TypeError, match=f"the function shop/function: .*{text}"):
        declare(state, message).functions()


def test_structs_work_as_state_and_message():
    assert declare(sf.Context[Struct], Struct).names() == ["shop/function"]


def test_a_function_without_annotations_is_refused():
    app = sf.App("shop")

    @app.function
    async def bare(ctx, message):
        pass

    with pytest.raises(TypeError, match="the function shop/bare: its first parameter needs the annotation"):
        app.functions()


def test_two_functions_of_one_name_are_refused():
    app = sf.App("shop")
    app.function("a")(lambda ctx, message: None)
    with pytest.raises(ValueError, match="two functions shop/a"):
        app.function("a")(lambda ctx, message: None)


def test_the_records_of_a_topic_have_one_type():
    app = sf.App("shop")

    @app.function(topic="t")
    def one(ctx: sf.Context, message: str) -> None: ...

    @app.function(topic="t")
    def two(ctx: sf.Context, message: int) -> None: ...

    with pytest.raises(TypeError, match=r"the records of the topic t are of the type io.statefun.types/string for shop/one"):
        write(app, Addresses())
