"""A kept value comes back as it was, also after its class has changed, or is refused by name."""

import copy
import json
import random
import threading
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, make_dataclass
from datetime import datetime
from decimal import Decimal
from enum import Enum, Flag
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypedDict, TypeVar
from zoneinfo import ZoneInfo

import msgspec
import pytest
from test_workflow_values import Card, Color, Voucher, draw, exact

import statefun_kafka as sf
from statefun_kafka._codec.kept import Keeper
from statefun_kafka._codec.write import Unfit
from statefun_kafka.testing import TestKit

pydantic = pytest.importorskip("pydantic")

T = TypeVar("T")


def back(value, annotation=None, later=None):
    annotation = annotation or type(value)
    return Keeper(later or annotation).read(Keeper(annotation).write(value))


class Point(NamedTuple):
    x: int
    when: datetime


class Priced(TypedDict):
    price: Decimal
    card: Card


@dataclass
class Wrapped(Generic[T]):
    inner: T


@dataclass(frozen=True)
class GoldCard(Card):
    limit: int = 5


@dataclass
class Tree:
    tags: set[str]
    children: "list[Tree]"


class Row(msgspec.Struct, array_like=True, tag=True):
    n: int
    note: str | msgspec.UnsetType = msgspec.UNSET


class Linked(msgspec.Struct, rename={"kind": "@type"}):
    kind: str


class Money:
    def __init__(self, cents):
        self.cents = cents

    def __repr__(self):
        return f"Money({self.cents!r})"


class Page(pydantic.BaseModel, Generic[T], extra="allow"):
    items: list[T] = pydantic.Field(default_factory=list)
    _cursor: int = 0


Rights = Flag("Rights", "READ WRITE")
Planet = Enum("Planet", {"EARTH": (1, 2)})
NOON = datetime(2030, 1, 1, 12)
VALUES = [
    (Point, Point(1, NOON)),
    (Priced, {"price": Decimal("1.10"), "card": Card("1")}),
    (Wrapped[Card], Wrapped(Card("1"))),
    (Card, GoldCard("1")),
    (Tree, Tree({"a"}, [Tree(set(), [])])),
    (Row, Row(1)),
    (Linked, Linked("Person")),
    (Money, Money(Decimal(5))),
    (Page[Card], Page[Card](items=[Card("1")], more=[1])),
    (pydantic.RootModel[list[int]], pydantic.RootModel[list[int]]([1])),
    (list[Card] | list[Voucher] | dict[str, Card], [Voucher("1")]),
    (Card | dict[str, str], {"number": "1"}),
    (Card | dict[str, str], Card("1")),
    (Sequence[Mapping[Color, str | datetime]], ({Color.RED: NOON}, {Color.RED: NOON.isoformat()})),
    (Any, {"@type": "Card", 1: (b"\xff", {2}), None: float("-inf")}),
    (Any, [Counter("aab"), OrderedDict(b=1), defaultdict(list, a=[1]), deque([1], 3)]),
    (Any, datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))),
    (tuple[Path, IPv4Address, Rights, Planet], (Path("/a"), IPv4Address("192.0.2.1"), Rights.READ | Rights.WRITE, Planet.EARTH)),
    (pydantic.IPvAnyAddress, IPv4Address("192.0.2.1")),
    (Literal["a", Color.RED], Color.RED),
    (pydantic.HttpUrl, pydantic.TypeAdapter(pydantic.HttpUrl).validate_python("https://example.com")),
    (tuple[pydantic.SecretStr, pydantic.SecretBytes], (pydantic.SecretStr("s"), pydantic.SecretBytes(b"s"))),
]


@pytest.mark.parametrize(("annotation", "value"), VALUES)
def test_a_value_comes_back_as_it_was(annotation, value):
    for each in (annotation, annotation | frozenset[int]):  # the set rules out the shortcut
        came = back(value, each)
        assert repr(came) == repr(value)
        assert came == value or annotation is Money


def test_random_values_come_back_also_if_their_class_gets_or_loses_a_hook():
    for seed in range(300):
        kind, value = draw(random.Random(seed))
        hook = {"__post_init__": lambda self: None}
        classes = [make_dataclass("Box", [("content", kind)], namespace=each) for each in ({}, hook)]
        for first, later in (classes, classes[::-1]):
            if "\\ud83d" in repr(value):
                with pytest.raises(Unfit, match="content"):
                    back(first(value))
            else:
                assert exact(back(first(value), later=later).content) == exact(value), seed


@pytest.mark.parametrize(
    ("annotation", "value", "error"),
    [
        (dict, {"a": [Card("1")]}, r"value\['a'\]\[0\] is a Card, which its annotation does not name"),
        (range, range(3), "is a range, which cannot be stored"),
        (Any, {1: defaultdict(lambda: 1)}, "default_factory"),
    ],
)
def test_what_cannot_be_kept_is_refused_by_name(annotation, value, error):
    with pytest.raises(Unfit, match=error):
        Keeper(annotation).write(value)


def order(*fields, **options):
    return make_dataclass("Order", fields, **options)


@pytest.mark.parametrize(
    ("fields", "outcome"),
    [
        ([("net_cents", Annotated[int, msgspec.Meta(gt=9)])], "Order(net_cents=5)"),
        ([("net_cents", float)], "Order(net_cents=5)"),
        ([("net_cents", Decimal)], "Order(net_cents=Decimal('5'))"),
        ([("netCents", int, 0)], "Order(netCents=5)"),
        ([], "Order()"),
        ([("net_cents", int), ("note", str | None)], "Order(net_cents=5, note=None)"),
        ([("net_cents", int), ("note", str)], "value.note is not stored: give the new field a default"),
        ([("amount", int, 0)], "value.net_cents is stored, and the class has amount in its place: keep the old field beside the new one"),
        ([("net_cents", str)], "value.net_cents is a stored int that is no str: declare the type that it had"),
    ],
)
def test_a_changed_class_gets_the_stored_value_or_says_why_not(fields, outcome):
    try:
        found = repr(back(order(("net_cents", int))(5), later=order(*fields)))
    except Unfit as fault:
        found = str(fault)
    assert found == outcome


def test_a_union_that_grows_keeps_the_class_or_says_that_it_cannot_tell():
    assert back(Card("1"), later=Voucher | Card) == Card("1")
    with pytest.raises(Unfit, match="no Order or Card"):
        back(Card("1"), later=order(("number", str)) | Card)
    with pytest.raises(Unfit, match="stored Voucher"):
        back(Voucher("1"), Card | Voucher, later=Card)


def test_a_hook_gives_only_what_is_not_stored():
    def hook(self):
        self.lines.append("fee")
        self.lock, self.luck, self.count = threading.Lock(), random.random(), len(self.lines)

    first = order(("lines", list[str]), namespace={"__post_init__": hook})([])
    came = back(first)
    assert (came.lines, came.luck, came.lock.locked()) == (["fee"], first.luck, False)
    later = order(("lines", list[str]), ("count", int, field(init=False)), namespace={"__post_init__": hook})
    assert repr(back(order(("lines", list[str]))([]), later=later)) == "Order(lines=[], count=1)"


def test_a_model_keeps_what_was_given_and_its_private_attributes():
    page = Page[int](more=1)
    page._cursor = 7
    came = back(page)
    assert (came, came._cursor, came.model_dump(exclude_unset=True)) == (page, 7, {"more": 1})


def test_each_mark_is_read_and_written_as_releases_have_stored_it():
    @dataclass
    class Visit:
        at: datetime

        def __post_init__(self):
            self.count = 0

    class Guest(pydantic.BaseModel, extra="allow"):
        visit: Visit
        room: int = 1
        _token: str = ""

    stored = (
        b'{"visit":{"at":{"@type":"datetime","@value":"2026-01-02T03:00:00+01:00","@with":"Europe/Berlin"},"@more":{"count":2}},'
        b'"@unset":{"room":1},"@extra":{"pet":"cat"},"@private":{"_token":"t"}}'
    )
    guest = Keeper(Guest).read(stored)
    assert (guest.visit.at.tzinfo, guest.visit.count, guest.pet, guest._token) == (ZoneInfo("Europe/Berlin"), 2, "cat", "t")
    assert Keeper(Guest).write(guest) == stored


def test_the_sets_that_come_of_a_kept_set_are_sorted_too():
    letters = back(set("qwertzuiop"), set[str])
    for each in (letters, letters - {"q"}, {"a"} | letters, letters.union("ab"), copy.deepcopy(letters), back(frozenset(letters))):
        assert list(each) == sorted(each)
    assert (letters.pop(), repr(letters & {"z", "i"})) == ("e", "{'i', 'z'}")


@dataclass
class Line:
    count: int = 1


@dataclass
class Basket:
    lines: dict[str, list[Line]]
    sizes: frozenset[int] = frozenset()
    currency: str = "EUR"


@pytest.mark.parametrize("key", ["lines", "Lines"])
def test_a_plain_function_writes_equal_objects_as_equal_json(key):
    app = sf.App("t")

    @app.function(web=Basket)
    async def function(ctx: sf.Context, basket: Basket) -> None:
        decoded = msgspec.json.decode(b'{"lines":{"a":[{}]},"sizes":[0,8]}', type=Basket)
        for each in (basket.lines, basket, decoded, Basket({"a": [Line()]}, frozenset([0, 8]))):
            ctx.publish("out", each)

    kit = TestKit(app)
    kit.post(function, "x", {key: {"a": [{}]}, "sizes": [8, 0]})
    lines = {"a": [{"count": 1}]}
    assert [json.loads(each.value) for each in kit.published("out")] == [lines] + [{"lines": lines, "sizes": [0, 8], "currency": "EUR"}] * 3


def test_a_dataclass_of_an_older_state_is_published_with_its_new_field():
    def version(line):
        app, state = sf.App("t"), make_dataclass("State", [("lines", list[line], field(default_factory=list))])

        @app.function
        async def function(ctx: sf.Context[state], _: int) -> None:
            ctx.state.lines.append(line())
            ctx.publish("out", ctx.state.lines)

        return app

    kit = TestKit(version(make_dataclass("Line", [])))
    kit.send("t/function", "x", 1)
    kit.deploy(version(Line))
    kit.send("t/function", "x", 1)
    assert kit.published("out")[1].json() == [{"count": 1}] * 2
