"""How a function gets the JSON that the worker's decoders and producers in other languages write."""

import dataclasses
import json
import math
import random
from base64 import b64encode
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Generic, Literal, NamedTuple, NotRequired, TypedDict, TypeVar
from uuid import UUID

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._codec.read import Reader
from statefun_kafka._wire.protobuf import address, function_head, typed_value
from statefun_kafka.testing._answer import write_call

try:
    import pydantic
except ImportError:
    pydantic = None

T = TypeVar("T")
STYLES = ["dataclass", "struct", *(["pydantic"] if pydantic else [])]
styles = pytest.mark.parametrize("style", STYLES)


def declare(style, name, **fields):
    """A class. A field is an annotation, or an annotation and a default."""
    pairs = {key: each if isinstance(each, tuple) else (each,) for key, each in fields.items()}
    if style == "pydantic":
        return pydantic.create_model(name, **{key: (*each, ...)[:2] for key, each in pairs.items()})
    if style == "struct":
        return msgspec.defstruct(name, [(key, *each) for key, each in pairs.items()], kw_only=True)
    made = [(key, each[0], *each[1:]) for key, each in pairs.items()]
    return dataclasses.make_dataclass(name, made, kw_only=True)


def receiver(cls, typename=None, caller=b"", registry=None):
    """What gives JSON to a function that takes the class, and returns what the function has got."""
    app, got = sf.App("t", registry=registry), []

    def function(ctx, message):
        got.append(message)

    function.__annotations__ = {"ctx": sf.Context, "message": cls}
    app.function("f", topic="in")(function)
    name = (typename or f"t/{cls.__name__}").encode()

    def receive(text):
        data = text if isinstance(text, bytes) else text.encode()
        app.call(write_call(address(function_head("t/f"), "x"), {}, [(caller, typed_value(name, data))]))
        return got.pop()

    return receive


def read(cls, text):
    """The message, which must be the same when the SDK has learned its keys."""
    receive = receiver(cls)
    first = receive(text)
    assert repr(receive(text)) == repr(first)
    return first


def refusal(cls, text):
    receive = receiver(cls)
    for _ in range(2):
        with pytest.raises(sf.InvalidMessage) as raised:
            receive(text)
    return str(raised.value).partition("cannot be read: ")[2]


class Status(Enum):
    NEW = "new"
    PAID = "paid"


class Level(IntEnum):
    LOW = 0
    HIGH = 1


AT = datetime(2026, 12, 31, 23, 59, 59, 999999, UTC)
CET = timezone(timedelta(hours=1))

TAKEN = [
    (int, '"9223372036854775807"', 2**63 - 1),
    (int, '"-450"', -450),
    (int, '"0"', 0),
    (int, "1200.0", 1200),
    (int, "1.2e3", 1200),
    (int, "1.2345678E7", 12345678),
    (int, "9007199254740993.0", 9007199254740993),
    (int, '"9007199254740993.0"', 9007199254740993),
    (int, '{"long":5}', 5),
    (str | None, '"null"', "null"),
    (int | None, '"7"', 7),
    (int | None, "null", None),
    (int | str, '"7"', "7"),
    (int | float, "7.0", 7.0),
    (float, "5", 5.0),
    (float, '"12.30"', 12.3),
    (float, '"NaN"', math.nan),
    (float, '"-Infinity"', -math.inf),
    (float, "NaN", math.nan),
    (list[float | None], "[-Infinity,null]", [-math.inf, None]),
    (float, "-0.0", -0.0),
    (float, "0.10000000000000000555", 0.1),
    (float, "123456789012345680000", 1.2345678901234568e20),
    (float, "9007199254740992", 2.0**53),
    (float, "1.9999999999999998E23", 2e23),
    (Decimal, '"12.30"', Decimal("12.30")),
    (Decimal, "0.12345678901234567890123456789012345", Decimal("0.12345678901234567890123456789012345")),
    (Decimal, '{"value":"12.30"}', Decimal("12.30")),
    (Decimal, '{"value":"+zI=","precision":4,"scale":2}', Decimal("-12.30")),
    (bool, '"true"', True),
    (list[str], "null", []),
    (list[str] | None, "null", None),
    (list[list[int]], '[null,["1"]]', [[], [1]]),
    (set[int], '["1"]', {1}),
    (tuple[int, ...], "null", ()),
    (tuple[int, float | None], '["1",null]', (1, None)),
    (dict[str, int], "null", {}),
    (dict[str, int], '{"orderId":"1"}', {"orderId": 1}),
    (dict[int, int], '{"-7":"1"}', {-7: 1}),
    (dict[bool, int], '{"true":"1","false":2}', {True: 1, False: 2}),
    (dict[str, int] | None, '{"map":{"map":1}}', {"map": 1}),
    (dict[int, str], '[[7,"a"],[8,"b"]]', {7: "a", 8: "b"}),
    (dict[bool, str], '[[true,"a"]]', {True: "a"}),
    (Level | int, '"HIGH"', Level.HIGH),
    (list[int] | list[str], "[]", []),
    (dict[str, int] | None, '{"map":1}', {"map": 1}),
    (Status, '"paid"', Status.PAID),
    (Status, '"PAID"', Status.PAID),
    (Level, '"HIGH"', Level.HIGH),
    (Status | int, "7", 7),
    (Status | str, '{"string":"paid"}', "paid"),
    (str | Status, '{"com.shop.State":"PAID"}', Status.PAID),
    (float | str, '{"double":"Infinity"}', math.inf),
    (datetime, '"2026-12-31T23:59:59.999999999Z"', AT),
    (datetime, '"2026-12-31T23:59:59.9999999+00:00"', AT),
    (datetime, '"9999-12-31T23:59:59.999999999Z"', AT.replace(year=9999)),
    (datetime, '"2026-02-01T04:15+01:00[Europe/Paris]"', datetime(2026, 2, 1, 4, 15, tzinfo=CET)),
    (datetime, '"2026-02-01T04:15:00.000+01"', datetime(2026, 2, 1, 4, 15, tzinfo=CET)),
    (datetime, "[2026,2,1,4,15,7,5000]", datetime(2026, 2, 1, 4, 15, 7, 5)),
    (date, '{"year":2026,"month":2,"day":1}', date(2026, 2, 1)),
    (date, "[2026,2,1]", date(2026, 2, 1)),
    (time, '"04:15"', time(4, 15)),
    (time, '"23:59:59.999999999"', AT.time()),
    (timedelta, '"1.500s"', timedelta(seconds=1.5)),
    (timedelta, '"-0.000001999s"', timedelta(microseconds=-1)),
    (timedelta, '"315576000000s"', timedelta(seconds=315576000000)),
    (timedelta, '"1h30m0.5s"', timedelta(minutes=90, seconds=0.5)),
    (timedelta, '"PT-1H-30M"', timedelta(minutes=-90)),
    (timedelta, '"-P1DT0.0000019S"', -timedelta(days=1, microseconds=1)),
    (timedelta, '"26:30:00"', timedelta(hours=26.5)),
    (timedelta, '"-2.03:00:00.0000019"', -timedelta(days=2, hours=3, microseconds=1)),
    (timedelta, '"-1 day, 23:58:30"', timedelta(seconds=-90)),
    (dict[timedelta, int], '{"-2 days, 1:00:00":1}', {timedelta(hours=-47): 1}),
    (timedelta, '"3 days, 4:05:06.5"', timedelta(days=3, hours=4, minutes=5, seconds=6.5)),
    (date, '"2026-02-01 00:00:00"', date(2026, 2, 1)),
    (date | datetime, '"2026-02-01 00:00:00Z"', datetime(2026, 2, 1, tzinfo=UTC)),
    (int, '{"scale":0,"value":"B8Y="}', 1990),
    (date, "20485", date(2026, 2, 1)),
    (date, '"2026-02-01T00:00:00.000Z"', date(2026, 2, 1)),
    (date | datetime, '"2026-02-01T00:00:00Z"', datetime(2026, 2, 1, tzinfo=UTC)),
    (time, '{"hours":4,"minutes":15,"seconds":0,"nanos":5000}', time(4, 15, 0, 5)),
    (timedelta, '"P0Y0M-1DT-2H0M0S"', timedelta(hours=-26)),
    (float | int, '{"long":5}', 5),
    (int | float, '{"double":5}', 5.0),
    (float | None, '{"long":5}', 5.0),
    (str | None, '{"com.shop.Size":"M"}', "M"),
    (str | int, '{"com.shop.Size":"M"}', "M"),
    (str | int, '{"long":5}', 5),
    (str | int, '{"long":"2026-02-01T04:15:00.000Z"}', "2026-02-01T04:15:00.000Z"),
    (str | date, '{"int":"2026-02-01"}', date(2026, 2, 1)),
    (str | Status, '{"com.shop.State":"PAID"}', Status.PAID),
    (list[str] | None, '{"array":["a"]}', ["a"]),
    (tuple[int, int] | None, '{"array":[1,2]}', (1, 2)),
    (Any, '{"aB":[1.0,"2",1.2345678E7]}', {"aB": [1.0, "2", 12345678.0]}),
]


@styles
@pytest.mark.parametrize("key", ["the_value", "theValue"])
@pytest.mark.parametrize(("annotation", "text", "expected"), TAKEN)
def test_a_value_with_one_meaning_is_taken(style, key, annotation, text, expected):
    got = read(declare(style, "M", the_value=annotation), f'{{"{key}":{text}}}').the_value
    assert type(got) is type(expected)
    assert repr(got) == repr(expected) or (got == expected and isinstance(got, datetime))


REFUSED = [
    (int, "1200.5"),
    (int, "1.00000000000000000001"),
    (int, '"1200.5"'),
    (int, '"x"'),
    (int, '""'),
    (int, "null"),
    (int | None, '"null"'),
    (Status | None, '"null"'),
    (datetime | None, '"null"'),
    (int, "1e999999999"),
    (int, "9" * 5000),
    (float, "9007199254740993"),
    (float, '"9007199254740993"'),
    (float, "1e999"),
    (float | str, "NaN"),
    (int, "Infinity"),
    (Any, "NaN"),
    (timedelta, '"999999999 days, 24:00:00"'),
    (str, "5"),
    (str, '"\\ud83d"'),
    (str, '{"bytes":"aGk="}'),
    (Any, "[1e999]"),
    (Any, '{"\\ud83d":1}'),
    (Status, '"GONE"'),
    (Level, "7"),
    (list[int], "[1,null]"),
    (dict[int, int], '{"1":1,"1.0":2}'),
    (dict[int, int], "[[1,1],[1,2]]"),
    (date, "[2026,2,30]"),
    (date, '"2026-01-31T23:00:00.000Z"'),
    (date, "20260201"),
    (str, '{"long":5}'),
    (timedelta, '"9999999999999999999h"'),
]
# Pydantic has rules of its own for these, on which programs rely.
REFUSED_BY_MSGSPEC = [
    (bool, "1"),
    (int, "true"),
    (int, '"007"'),
    (datetime, '"1769919300"'),
    (datetime, "1769919300"),
    (timedelta, "5"),
    (float, '"0.12345678901234567890123"'),
]


@pytest.mark.parametrize(
    ("style", "annotation", "text"),
    [(style, *case) for style in STYLES for case in REFUSED + REFUSED_BY_MSGSPEC * (style != "pydantic")],
    ids=lambda each: str(each)[:30],
)
def test_any_other_value_is_refused_by_name(style, annotation, text):
    cls = declare(style, "M", rows=list[declare(style, "Inner", the_value=(annotation, 0))])
    for key in ("the_value", "theValue"):
        assert refusal(cls, f'{{"rows":[{{"{key}":{text}}}]}}').startswith("rows[0].the_value")


@pytest.mark.parametrize("key", ["the_value", "theValue"])
def test_null_is_no_bytes(key):
    assert read(declare("dataclass", "M", the_value=bytes), f'{{"{key}":null}}').the_value == b""


@pytest.mark.parametrize("text", ['"+/8="', '"-_8"', '{"bytes":"+/8="}'])
def test_bytes_are_base64(text):
    assert read(declare("dataclass", "M", data=bytes), f'{{"data":{text}}}').data == b"\xfb\xff"


def test_a_text_in_a_union_is_of_the_first_type_that_fits_but_bytes_come_last():
    cls = declare("dataclass", "M", a=Status | str, b=bytes | str, c=bytes | str)
    assert read(cls, '{"a":"paid","b":"aGk=","c":{"bytes":"aGk="}}') == cls(a=Status.PAID, b="aGk=", c=b"hi")


@styles
def test_a_key_is_found_in_any_spelling(style):
    cls = declare(style, "M", order_id=(str, ""), line_1=(int, 0))
    for key in ("order_id", "orderId", "OrderID", "order-id", "ORDER_ID", "order\\u0049d"):
        assert read(cls, f'{{"{key}":"a","line1":2,"other":[1e999,"\\ud83d"]}}') == cls(order_id="a", line_1=2)
    assert read(cls, '{"orderId":"b","order_id":"a","OrderId":5}').order_id == "a"
    assert read(cls, '{"orderId":"a","OrderId":"a"}').order_id == "a"
    assert read(cls, b'\xef\xbb\xbf{"orderId":"a"}').order_id == "a"
    assert refusal(cls, '{"orderId":"a","OrderId":"b"}').startswith("order_id: the keys orderId and OrderId")


def test_a_private_field_has_only_its_own_key():
    cls = declare("dataclass", "M", _total=(int, 0), from_=(str, ""))
    assert read(cls, '{"total":"x","from":"a"}') == cls(from_="a")


@styles
def test_a_key_that_may_mean_two_fields_is_refused(style):
    cls = declare(style, "M", user_name=(str, ""), username=(str, ""))
    assert read(cls, '{"userName":"a","username":"b"}') == cls(user_name="a", username="b")
    assert refusal(cls, '{"USERNAME":"a"}') == "the key USERNAME may mean user_name or username"


@styles
def test_a_field_that_is_not_set_is_none_only_if_it_may_be(style):
    cls = declare(style, "M", id=int, note=str | None, tags=(tuple[str, ...], ("new",)))
    assert read(cls, '{"id":1,"tags":null}') == cls(id=1, note=None, tags=())
    assert "id" in refusal(cls, '{"note":"a"}')


@styles
def test_keys_that_were_ignored_hide_no_later_spelling(style):
    cls = declare(style, "M", order_id=(str, ""))
    receive = receiver(cls)
    for number in range(300):
        assert receive(f'{{"order_id":"a","orderId":"b","k{number}":1}}').order_id == "a"
        assert receive(f'{{"orderId":"b","k{number}":1}}').order_id == "b"
        assert receive(f'{{"k{number}":1}}').order_id == ""


@styles
def test_a_union_of_classes_is_read_by_type_or_by_fit(style):
    paid, refunded = declare(style, "Paid", cents=int), declare(style, "Refunded", cents=int)
    held = declare(style, "Held", cents=int, held_by=str)
    cls = declare(style, "M", events=list[paid | refunded | held | None])
    text = '{"events":[{"@type":"com.shop.Refunded","cents":"5"},{"cents":6,"heldBy":"a"},null,{"com.shop.Paid":{"cents":7}}]}'
    assert read(cls, text).events == [refunded(cents=5), held(cents=6, held_by="a"), None, paid(cents=7)]
    assert refusal(cls, '{"events":[{"cents":5}]}') == 'events[0]: it may be Paid or Refunded: name the class with "@type"'
    assert refusal(cls, '{"events":[{"@type":"Lost","cents":5}]}').startswith('events[0]: "@type" is Lost')
    assert refusal(cls, '{"events":[{"cents":5,"heldBy":7}]}').startswith("events[0].held_by: ")
    assert refusal(cls, '{"events":[5]}').startswith("events[0]")


@styles
def test_a_class_may_share_a_union_with_a_map_or_a_text(style):
    paid = declare(style, "Paid", cents=(int, 0))
    receive = receiver(declare(style, "M", a=(paid | dict[str, int] | None, None), b=(paid | str | None, None)))
    assert receive('{"a":{"@type":"Paid","cents":1}}').a == paid(cents=1)
    assert receive('{"a":{"map":{"cents":1}}}').a == {"cents": 1}
    receive = receiver(declare(style, "M", b=paid | str))
    assert [receive('{"b":{"string":"x"}}').b for _ in range(2)] == ["x", "x"]


def test_a_record_of_a_topic_names_its_class():
    paid, refunded = declare("dataclass", "Paid", cents=int), declare("dataclass", "Refunded", cents=int)
    receive = receiver(paid | refunded, "t/Paid")
    assert receive('{"@type":"com.shop.Refunded","cents":5}') == refunded(cents=5)
    assert receive('{"cents":5}') == paid(cents=5)
    client = address(function_head("statefun.http/request"), "1")
    assert receiver(paid | refunded, "t/Paid", client)('{"@type":"Refunded","cents":5}') == paid(cents=5)


def test_a_record_with_a_schema_is_of_the_only_class_whose_fields_it_has():
    paid, refunded = declare("dataclass", "Paid", id=str, cents=(int, 0)), declare("dataclass", "Refunded", id=str, reason=str)
    taken = paid | refunded | declare("dataclass", "Reminder")
    receive = receiver(taken, "t/Paid", registry="http://registry")
    assert receive('{"id":"a","reason":"late"}') == refunded(id="a", reason="late")
    assert receive('{"id":"a","cents":5,"reason":"none"}') == paid(id="a", cents=5)
    assert receive('{"id":"a"}') == paid(id="a")
    assert receiver(taken, "t/Paid")('{"id":"a","reason":"late"}') == paid(id="a")


@pytest.mark.parametrize("style", ["dataclass", "struct"])
@pytest.mark.parametrize(
    "text",
    [
        '{"total_cents":5,"lines":[{"sold_at":"2026-12-31T23:59:59.999999Z"}],"more":1}',
        '{"total_cents":5,"lines":[{"sold_at":"2026-12-31T23:59:59.999999999Z"}]}',
        '{"totalCents":"5","lines":[{"soldAt":"2026-12-31T23:59:59.999999999Z"}],"more":1}',
    ],
)
def test_common_messages_take_a_shortcut(style, text, monkeypatch):
    line = declare(style, "Line", sold_at=datetime, note=(str | None, None))
    cls = declare(style, "M", total_cents=(int, 0), lines=list[line])
    receive = receiver(cls)
    receive(text)
    monkeypatch.delattr(Reader, "rewritten")
    assert receive(text) == cls(total_cents=5, lines=[line(sold_at=AT)])


@dataclass
class Sum:
    of: "Sum | Product | int"


@dataclass
class Product:
    of: "Sum | Product | int"


@dataclass
class Link:
    next_link: "Link | None" = None
    size: int = 0


def test_deep_values_are_read_or_refused_at_once():
    assert "it may be Sum or Product" in refusal(Sum, '{"of":' * 100 + "1" + "}" * 100)
    link, depth = receiver(Link)('{"nextLink":' * 499 + '{"size":"1"}' + "}" * 499), 1
    while link.next_link:
        link, depth = link.next_link, depth + 1
    assert (depth, link.size) == (500, 1)
    assert refusal(Link, '{"nextLink":' * 200_000 + "null" + "}" * 200_000) == "it is nested too deeply"


class Point(NamedTuple):
    x: int
    y: float = 0.0


class Extra(TypedDict):
    gift_note: NotRequired[str]


@dataclass
class Page(Generic[T]):
    page_items: list[T] = field(default_factory=list)


@dataclass
class Numbers(Page[int]):
    point: Point | None = None
    extra: Extra | None = None
    pages: Page[Decimal] | None = None
    small: Annotated[int, msgspec.Meta(lt=10)] = 0
    raw: msgspec.Raw = field(default_factory=msgspec.Raw)
    sloppy: str = None
    unset: int | msgspec.UnsetType = msgspec.UNSET


def test_the_other_types_of_msgspec_follow_the_same_rules():
    text = '{"pageItems":["1"],"point":["2"],"extra":{"giftNote":"a"},"pages":{"pageItems":[1.10]},"raw":[1.10],"sloppy":null}'
    assert receiver(Numbers)(text) == Numbers([1], Point(2), {"gift_note": "a"}, Page([Decimal("1.10")]), raw=msgspec.Raw(b"[1.10]"))
    assert receiver(Numbers)('{"unset":"1"}').unset == 1
    assert refusal(Numbers, '{"small":"10"}').startswith("small: ")


class Add(msgspec.Struct, tag=True, rename="kebab", forbid_unknown_fields=True):
    item_count: int = 0


class Drop(msgspec.Struct, tag=True):
    item_count: int = 0


def test_a_struct_keeps_its_tag_and_its_names():
    cls = declare("struct", "M", steps=list[Add | Drop])
    assert read(cls, '{"steps":[{"type":"Drop","item_count":1},{"type":"Add","item-count":2}]}').steps == [Drop(1), Add(2)]
    assert read(cls, '{"steps":[{"type":"Drop","itemCount":1},{"type":"Add","item_count":2}]}').steps == [Drop(1), Add(2)]
    assert read(Add, '{"@type":"shop.Add","itemCount":"2"}') == Add(2)
    assert "other" in refusal(Add, '{"other":1}')
    assert "type" in refusal(cls, '{"steps":[{"type":"Lost","item_count":1,"x":1}]}')


def test_a_class_that_json_cannot_fill_is_refused_when_the_function_is_loaded():
    with pytest.raises(TypeError, match=r"M\.size cannot be read from JSON"):
        Reader(declare("dataclass", "M", size=dict[str, tuple[Sum | Product, Literal[1.5]]]))


if pydantic:

    class Early(pydantic.BaseModel):
        late: "Late | None" = None
        lists: "list[Late] | list[Link]" = pydantic.Field(default_factory=list)
        anything: pydantic.JsonValue = None

    class Late(pydantic.BaseModel):
        unit_count: int

    def test_a_model_may_name_a_later_class_and_any_json():
        got = read(Early, '{"late":{"unitCount":1},"lists":[{"Size":2}],"anything":{"string":[1.5]}}')
        assert refusal(Early, '{"lists":[{"unitCount":1,"size":1}]}').startswith("lists: it may be")
        assert got == Early(late=Late(unit_count=1), lists=[Link(size=2)], anything={"string": [1.5]})

    def test_a_model_that_would_not_decode_base64_is_refused():
        class Photo(pydantic.BaseModel):
            image: bytes | None
            decoded: pydantic.Base64Bytes
            pages: dict[str, list[bytes]] | None = None

        class Note(pydantic.BaseModel, val_json_bytes="utf8"):
            text: bytes

        receiver(Note)
        with pytest.raises(TypeError, match=r": Photo\.image, Photo\.pages would get the base64.*val_json_bytes"):
            receiver(Photo)('{"image":"aGk=","decoded":"aGk="}')

    def test_a_model_keeps_its_aliases_and_validators():
        class Line(pydantic.BaseModel, extra="allow"):
            cents: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("amount", "sum"), serialization_alias="total")
            city: str = pydantic.Field("", validation_alias=pydantic.AliasPath("address", "city"))
            tags: list[str] = pydantic.Field(default_factory=list)
            strict: pydantic.StrictInt = 0
            at: pydantic.AwareDatetime | None = None

            @pydantic.field_validator("tags", mode="before")
            @classmethod
            def split(cls, value):
                return ["none"] if value is None else value.split(",")

        got = read(Line, '{"Sum":"5","address":{"city":"Oslo"},"tags":null,"more":1.5,"at":"2026-02-01T04:15Z[UTC]"}')
        assert (got.cents, got.city, got.tags, got.model_extra["more"], got.at.minute) == (5, "Oslo", ["none"], 1.5, 15)
        assert read(Line, '{"total":5,"Tags":"a,b"}').model_dump(include={"cents", "tags"}) == {"cents": 5, "tags": ["a", "b"]}
        assert refusal(Line, '{"strict":"5"}').startswith("strict: ")

        class Renames(pydantic.BaseModel):
            order_id: str = ""
            unit_count: int = 0

            @pydantic.model_validator(mode="before")
            @classmethod
            def rename(cls, value):
                return {**value, "order_id": value["orderId"] + value["suffix"]}

        assert read(Renames, '{"orderId":"a","suffix":"b","unitCount":"2"}').model_dump() == {"order_id": "ab", "unit_count": 2}

    def test_models_mix_with_other_classes():
        class Cat(pydantic.BaseModel, val_json_bytes="base64"):
            kind: Literal["cat"]
            chip_id: bytes = b""

        class Dog(pydantic.BaseModel):
            kind: Literal["dog"]
            chip_id: int = 0

        class Pets(pydantic.RootModel):
            root: list[Annotated[Cat | Dog, pydantic.Field(discriminator="kind")]]

        text = '[{"kind":"dog","chipId":"7"},{"kind":"cat","chipId":"+/8="}]'
        expected = [Dog(kind="dog", chip_id=7), Cat(kind="cat", chip_id=b"\xfb\xff")]
        assert read(Pets, text).root == expected
        assert read(declare("dataclass", "M", pets=Pets), f'{{"pets":{text}}}').pets.root == expected
        assert read(declare("dataclass", "M", pets=list[Cat | Dog]), f'{{"pets":{text}}}').pets == expected
        assert "kind" in refusal(Pets, '[{"kind":"fox"}]')


@pytest.mark.parametrize(
    "body", [b'{"name":"Ada \\ud83d"}', b'["\\ude00,}\\""]', b'{"a":1e999}', b"9" * 5000, b"[" * 200_000 + b"]" * 200_000], ids=len
)
def test_an_answer_whose_json_python_cannot_read_comes_as_text(body):
    receive = receiver(sf.Answer, "statefun.http/Answer")
    got = receive(b'{"tag":{"json":[1]},"status":201,"headers":{"a":"b"},"json":%b}' % body)
    assert got == sf.Answer(tag={"json": [1]}, status=201, headers={"a": "b"}, text=body.decode())
    assert receive(b'{"tag":%b,"status":200,"json":[1]}' % body) == sf.Answer(tag=body.decode(), status=200, json=[1])
    with pytest.raises(sf.InvalidMessage):
        receive(b'{"status":"x","json":%b}' % body)


class Maker:
    """Makes random classes. For each type it has a function that gives a value, and JSON for it as some producer writes it."""

    def __init__(self, seed, style):
        self.rng = random.Random(seed)
        self.style = style
        self.exact = True  # write as the SDK does
        self.protobuf = False  # write keys in camelCase, and values in the first two ways
        self.count = 0

    def spell(self, *ways):
        return ways[0] if self.exact else self.rng.choice(ways[:2] if self.protobuf else ways)

    def whole(self):
        n = self.rng.choice([0, 1, -1]) * self.rng.getrandbits(self.rng.choice([4, 31, 54, 64]))
        return n, self.spell(f"{n}", f'"{n}"', f"{n}.0", f"{Decimal(n):e}")

    def real(self):
        x = self.rng.uniform(-1, 1) * 10.0 ** self.rng.randint(-30, 30)
        return x, self.spell(repr(x), f'"{x!r}"', f"{x:.17g}", f"{Decimal(repr(x)):f}")

    def decimal(self):
        d = Decimal(f"{self.rng.getrandbits(120)}e-{self.rng.randint(1, 20)}")
        return d, self.spell(f'"{d}"', f"{d}")

    def moment(self):
        at = datetime(2000, 1, 1, tzinfo=UTC) + timedelta(microseconds=self.rng.getrandbits(52))
        text = at.strftime("%Y-%m-%dT%H:%M:%S.%f")
        return at, self.spell(f'"{text}Z"', f'"{text}{self.rng.randint(0, 999):03}Z"', f'"{text}9+00"')

    def span(self):
        micros = self.rng.randint(-(10**13), 10**13)
        span = timedelta(microseconds=micros)
        return span, self.spell(msgspec.json.encode(span).decode(), f'"{Decimal(micros).scaleb(-6):f}s"')

    def status(self):
        member = self.rng.choice(list(Status))
        return member, self.spell(f'"{member.value}"', f'"{member.name}"')

    def text(self):
        text = self.rng.choice(["", "12", "NaN", "null", 'é"\\\n😀', "2026-01-01T00:00:00.123456789Z"])
        return text, json.dumps(text, ensure_ascii=self.rng.random() < 0.5)

    def uuid(self):
        value = UUID(int=self.rng.getrandbits(128))
        return value, f'"{value}"'

    def binary(self):
        data = self.rng.randbytes(self.rng.randint(0, 5))
        return data, self.spell(f'"{b64encode(data).decode()}"', f'"{b64encode(data, b"-_").decode().rstrip("=")}"')

    def type(self, depth):
        scalars = {int: self.whole, float: self.real, Decimal: self.decimal, datetime: self.moment, timedelta: self.span}
        scalars |= {Status: self.status, str: self.text, UUID: self.uuid} | ({} if self.style == "pydantic" else {bytes: self.binary})
        kind = self.rng.choice(["scalar", "scalar", "list", "map", "optional", "record", "union"]) if depth else "scalar"
        if kind == "scalar":
            return self.rng.choice(list(scalars.items()))
        return getattr(self, kind)(depth - 1)

    def list(self, depth):
        annotation, make = self.type(depth)

        def value():
            items = [make() for _ in range(self.rng.randint(0, 2))]
            text = "[" + ",".join(each for _, each in items) + "]"
            return [each for each, _ in items], text if items else self.spell(text, "null")

        return list[annotation], value

    def map(self, depth):
        annotation, make = self.type(depth)

        def value():
            items = {self.rng.randint(-9, 9): make() for _ in range(self.rng.randint(0, 2))}
            text = "{" + ",".join(f'"{key}":{each[1]}' for key, each in items.items()) + "}"
            return {key: each[0] for key, each in items.items()}, text if items else self.spell(text, "null")

        return dict[int, annotation], value

    def optional(self, depth):
        annotation, make = self.type(depth)

        def value():
            made, text = make() if self.rng.random() < 0.7 else (None, "null")
            return (None if text == "null" else made), text

        return annotation | None, value

    def record(self, depth):
        self.count += 1
        names = self.rng.sample(["id", "order_id", "total_net_cents", "line_2", "url_path"], self.rng.randint(1, 4))
        types = {name: self.type(depth) for name in names}
        cls = declare(
            self.style, f"C{self.count}", **{name: self.rng.choice([each[0], (each[0], "the default")]) for name, each in types.items()}
        )

        def value():
            made = {name: make() for name, (_, make) in types.items()}
            members = [f'"{self.key(name)}":{text}' for name, (_, text) in made.items()] + ['"more":[1.5]'] * self.rng.randint(0, 1)
            self.rng.shuffle(members)
            return cls(**{name: each for name, (each, _) in made.items()}), "{" + ",".join(members) + "}"

        return cls, value

    def key(self, name):
        pascal = name.title().replace("_", "")
        camel = pascal[0].lower() + pascal[1:]
        return camel if self.protobuf else self.spell(name, name, pascal, camel, name.replace("_", "-"), name.upper())

    def union(self, depth):
        branches = [self.record(depth), self.record(depth)]

        def value():
            cls, make = self.rng.choice(branches)
            made, text = make()
            return made, f'{{"@type":"com.shop.{cls.__name__}",{text[1:]}'

        return branches[0][0] | branches[1][0], value


@styles
@pytest.mark.parametrize("seed", range(30))
def test_random_classes_read_their_values_in_every_spelling(style, seed):
    maker = Maker(seed, style)
    cls, make = maker.record(3)
    reader = Reader(cls)
    for _ in range(12):
        maker.exact, maker.protobuf = maker.rng.choice([(True, False), (False, True), (False, False)])
        expected, text = make()
        assert reader.read(text.encode()) == expected, text
        assert reader.rewritten(text.encode()) == expected, text
        # A damaged message is refused, or both ways agree on it.
        at = maker.rng.randrange(len(text))
        damaged = (text[:at] + maker.rng.choice(['"', "", "9", "null", ".", "e", "_", "{}"]) + text[at + 1 :]).encode()
        assert outcome(reader.read, damaged) == outcome(reader.rewritten, damaged), damaged


def outcome(read, data):
    try:
        return read(data)
    except ValueError:
        return "refused"
