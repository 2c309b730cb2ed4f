"""States, messages and tags that the package of a release has written are read by today's as they were written, and the other way round.

The test is the worker between the two. It writes calls and reads answers with the private modules of the release, which never change.
"""

import asyncio
import dataclasses
import enum
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from types import ModuleType
from typing import Annotated, Any
from uuid import UUID

import msgspec
import pydantic
import pytest
import released
import statefun_kafka as today
from released._wire.protobuf import address, function_head, typed_value
from released.testing._answer import Answer, read_answer, read_value, write_call
from told_names import without_names

MOMENT = datetime(2026, 1, 31, 10, 0, 4, 120_000, tzinfo=UTC)


class Color(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Item:
    name: str
    cents: int = 0


@dataclasses.dataclass
class Cart:
    items: list[Item]
    since: datetime
    color: Color
    price: Decimal
    photo: bytes
    note: str | None = None


class Card(msgspec.Struct, tag=True, rename="camel", omit_defaults=True):
    last_digits: str
    limit: int = 0


class Cash(msgspec.Struct, tag=True):
    coins: tuple[int, ...]


class Wallet(msgspec.Struct):
    means: list[Card | Cash]
    owner: UUID


class Street(pydantic.BaseModel):
    name: str


class Person(pydantic.BaseModel):
    first_name: str = pydantic.Field(alias="firstName")
    born: date
    street: Street


SIMPLE = ["", "Grüße 🍵", "long " * 100, 0, -1, 2**63 - 1, 0.0, -2.5, 1e300, False, True]
RECORDS = [
    Item("tea"),
    Cart([Item("tea", 250), Item("milk")], MOMENT, Color.RED, Decimal("2.50"), b"\x00\xff"),
    Card("1234"),
    Wallet([Card("1234", 500), Cash((1, 2))], UUID(int=7)),
    Person(firstName="Ada", born=date(1815, 12, 10), street=Street(name="St James's Square")),
]
OTHERS = [b"", b"\x00\xff", MOMENT, MOMENT.date(), timedelta(days=1, microseconds=5), Decimal("2.50"), UUID(int=7), Color.RED]
COLLECTIONS = [
    (list[int], []),
    (list[Item], [Item("tea", 250)]),
    (set[int], {1, 2}),
    (tuple[str, float], ("tea", 1.0)),
    (dict[str, list[bool]], {"a": [True]}),
    (Card | Cash, Cash((5,))),
    (int | str, "7"),
]


def typed(*values: Any) -> list[tuple[Any, Any]]:
    return [(type(value), value) for value in values]


def short(value: Any) -> str:
    return repr(value)[:30]


# Each makes a class of states with one field, which is None at first.
HOLDERS: dict[str, Callable[[Any], Any]] = {
    "dataclass": lambda of: dataclasses.make_dataclass("Kept", [("kept", of | None, None)]),
    "msgspec": lambda of: msgspec.defstruct("Kept", [("kept", of | None, None)]),
    "pydantic": lambda of: pydantic.create_model(
        "Kept", __config__=pydantic.ConfigDict(arbitrary_types_allowed=True), kept=(of | None, None)
    ),
}

GO = typed_value(b"io.statefun.types/string", b"")


def call(sf: ModuleType, body: Callable[[Any, Any], None], message: bytes, of: Any = str, state: Any = None, stored: Any = None) -> Answer:
    """Calls a function on a package with one message, and again if it asks for states."""
    app = sf.App("shop")

    @app.function
    def function(ctx: sf.Context[state], message: of) -> None:
        body(ctx, message)

    def send(states: dict[bytes, Any]) -> Answer:
        answer = app.call(write_call(address(function_head("shop/function"), "ada"), states, [(b"", message)]))
        return read_answer(without_names(answer if isinstance(answer, bytes) else asyncio.run(answer)))

    answer = send({})
    return send({name: (stored or {}).get(name) for name in answer.missing}) if answer.missing else answer


def read_today(read: Callable[[Any, Any], Any], message: bytes, **declared: Any) -> Any:
    """What a function on today's package finds in its context and message."""
    found = []
    call(today, lambda ctx, message: found.append(read(ctx, message)), message, **declared)
    [value] = found
    return value


def assert_same(read: Any, written: Any) -> None:
    assert read == written
    assert repr(read) == repr(written)  # to Python, 1, 1.0 and True are equal


def store(state: Any, value: Any) -> dict[bytes, Any]:
    stored = call(released, lambda ctx, _: setattr(ctx.state, "kept", value), GO, state=state).states
    assert stored
    return stored


@pytest.mark.parametrize("holder", HOLDERS)
@pytest.mark.parametrize(("of", "value"), [*typed(*SIMPLE, *RECORDS, *OTHERS), *COLLECTIONS, (dict[int, str], {7: "tea"})], ids=short)
def test_a_state(holder: str, of: Any, value: Any) -> None:
    state = HOLDERS[holder](of)
    assert_same(read_today(lambda ctx, _: ctx.state.kept, GO, state=state, stored=store(state, value)), value)


@pytest.mark.parametrize(
    ("of", "value", "how"),
    [
        (int, -7, {"type": "io.statefun.types/int"}),
        (float, 0.5, {"type": "io.statefun.types/float"}),
        (Color, Color.RED, {"type": "io.statefun.types/string"}),
        (Item, Item("tea"), {"type": "other/Item", "name": "older"}),
        (int, 7, {"expire_after_write": timedelta(days=1)}),
    ],
    ids=short,
)
def test_a_state_with_settings(of: Any, value: Any, how: dict[str, Any]) -> None:
    then, now = (HOLDERS["dataclass"](Annotated[of, sf.State(**how)]) for sf in (released, today))
    assert_same(read_today(lambda ctx, _: ctx.state.kept, GO, state=now, stored=store(then, value)), value)


@pytest.mark.parametrize("after", [None, timedelta(days=30)], ids=short)
@pytest.mark.parametrize("value", [*SIMPLE, *RECORDS], ids=short)
def test_a_message(value: Any, after: timedelta | None) -> None:
    answer = call(released, lambda ctx, _: ctx.send("shop/function", "ada", value, after=after, headers={"by": "Grace"}), GO)
    [sent] = [*answer.messages, *answer.delayed]
    message, headers = read_today(lambda ctx, message: (message, ctx.message.headers), sent.value, of=type(value))
    assert_same(message, value)
    assert headers == [("by", b"Grace")]


def test_a_message_with_a_type_name() -> None:
    then, now = (sf.typename("other/Item")(dataclasses.make_dataclass("Named", [("name", str)])) for sf in (released, today))
    [sent] = call(released, lambda ctx, _: ctx.send("shop/function", "ada", then("tea")), GO).messages
    assert_same(read_today(lambda _, message: message, sent.value, of=now), now("tea"))


@pytest.mark.parametrize(("of", "value"), [*typed(*SIMPLE, *RECORDS, *OTHERS), *COLLECTIONS], ids=short)
def test_a_tag(of: Any, value: Any) -> None:
    [(_, request)] = call(released, lambda ctx, _: ctx.request("bank", released.Request(tag=value)), GO).outputs
    tag = msgspec.json.decode(read_value(request)[1], type=dict[str, msgspec.Raw])["tag"]
    answer = typed_value(b"statefun.http/Answer", msgspec.json.encode({"status": 200, "tag": tag}))
    read = read_today(lambda _, answer: answer, answer, of=today.Answer)
    assert_same(read.tag_as(of), value)


class Line(pydantic.BaseModel):
    cents: int = pydantic.Field(0, validation_alias="unitCents")


@pytest.mark.parametrize("holder", HOLDERS)
@pytest.mark.parametrize(("of", "value"), [*typed(*SIMPLE, *RECORDS, *OTHERS, Line(unitCents=450)), *COLLECTIONS], ids=short)
def test_the_release_reads_a_state_of_today(holder: str, of: Any, value: Any) -> None:
    state, found = HOLDERS[holder](of), []
    stored = call(today, lambda ctx, _: setattr(ctx.state, "kept", value), GO, state=state).states
    call(released, lambda ctx, _: found.append(ctx.state.kept), GO, state=state, stored=stored)
    assert_same(found, [value])


@pytest.mark.parametrize("value", [*SIMPLE, *RECORDS, Line(unitCents=450)], ids=short)
def test_the_release_reads_a_message_of_today(value: Any) -> None:
    [sent], found = call(today, lambda ctx, _: ctx.send("shop/function", "ada", value), GO).messages, []
    call(released, lambda _, message: found.append(message), sent.value, of=type(value))
    assert_same(found, [value])
