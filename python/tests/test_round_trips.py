"""A state, a message and a tag come back equal, or the call fails and names the field."""

import enum
import itertools
import json
import math
import random
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from typing import Annotated, Any, Generic, TypeVar
from uuid import UUID, uuid4

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka._codec.invalid import complaint
from statefun_kafka.testing import TestKit

T = TypeVar("T")


def declare(app, name, body, message=str, state=None):
    def function(ctx, message):
        body(ctx, message)

    function.__annotations__ = {"ctx": sf.Context[state], "message": message}
    return app.function(name)(function)


class Calls:
    """Calls a function that has a class of states, each time with another body."""

    def __init__(self, state=None, app=None):
        self.app = app or sf.App("test")
        self.function = declare(self.app, "function", lambda ctx, _: self.results.append(self.body(ctx)), state=state)
        self.kit = TestKit(self.app)
        self.results = []

    def __call__(self, body, id="x"):
        self.body = body
        self.kit.send(self.function, id, "")
        return self.results[-1]

    def set(self, name, value):
        self(lambda ctx: setattr(ctx.state, name, value))

    def get(self, name, id="x"):
        return self(lambda ctx: getattr(ctx.state, name), id)


def holder(annotation, **default):
    return make_dataclass("Holder", [("held", annotation, field(**default))])


def as_state(annotation, value):
    calls = Calls(holder(annotation | None, default=None))
    calls.set("held", value)
    return calls.get("held")


def as_message(annotation, value, after=None):
    app, got, cls = sf.App("test"), [], holder(annotation)
    receiver = declare(app, "receiver", lambda _, message: got.append(message.held), cls)
    calls = Calls(app=app)
    calls(lambda ctx: ctx.send(receiver, "y", cls(value), after=after))
    calls.kit.advance(timedelta(days=1))
    return got.pop()


def as_timer(annotation, value):
    return as_message(annotation, value, timedelta(hours=1))


def as_reply(annotation, value):
    app, got, cls = sf.App("test"), [], holder(annotation)
    other = declare(app, "other", lambda ctx, _: ctx.reply(cls(value)))
    asks = declare(app, "asks", lambda ctx, message: got.append(message.held) if message else ctx.send(other, "y", ""), str | cls)
    TestKit(app).send(asks, "x", "")
    return got.pop()


def through_request(tag, cls):
    app, got = sf.App("test"), []

    def body(ctx, message):
        got.append(message.tag_as(cls)) if message else ctx.request("bank", sf.Request(tag=tag))

    function = declare(app, "function", body, str | sf.Answer)
    kit = TestKit(app)
    kit.send(function, "x", "")
    kit.answer(*kit.requests("bank"), sf.Answer(status=200))
    return got.pop()


def as_tag(annotation, value):
    cls = holder(annotation)
    return through_request(cls(value), cls).held


WAYS = pytest.mark.parametrize("way", [as_state, as_message, as_timer, as_reply, as_tag])


class Step(enum.StrEnum):
    NEW = "new"


@dataclass
class Limit:
    most: float | None = None


@dataclass
class Animal:
    name: str = ""


@dataclass
class Dog(Animal):
    pass


@dataclass
class Job:
    priority: int
    work: Any = field(compare=False)


@dataclass
class Entity:
    id: int
    data: Any

    def __eq__(self, other):
        return self.id == other.id


@dataclass(eq=False)
class Unequal:
    n: int


@dataclass
class Price:
    cents: int

    def __post_init__(self):
        self.cents *= 100


@dataclass
class Stamped:
    id: UUID = field(init=False)

    def __post_init__(self):
        self.id = uuid4()


@dataclass
class Box(Generic[T]):
    content: T


class Terse(msgspec.Struct, omit_defaults=True, rename="camel"):
    first_name: str = "a"
    age: int | msgspec.UnsetType = msgspec.UNSET
    most: float | None = None


class Row(msgspec.Struct, array_like=True, tag=True):
    n: int
    most: float | None = None


class Text(str):
    pass


class ClocksGoBack(tzinfo):
    """A zone in the hour that it has twice. Not every system has the data for ZoneInfo."""

    def utcoffset(self, moment):
        return timedelta(hours=2 - moment.fold)


MOMENT = datetime(2026, 1, 31, 10, tzinfo=UTC)


@WAYS
@pytest.mark.parametrize(
    ("annotation", "value", "place"),
    [
        (Limit, Limit(math.inf), r"\.most is inf"),
        (list[dict[str, float | None]], [{}, {"a": None, "b": -math.inf}], r"\[1\]\['b'\] is -inf"),
        (list[Any], [2**70, math.nan], r"\[1\] is nan"),
        (Terse, Terse(most=math.inf), r"\.most is inf"),
        (Row, Row(1, math.nan), r"\.most is nan"),
        (list[Animal], [Animal(), Dog()], r"\[1\] would change from Dog to Animal"),
        (dict[str, Any], {"a": (1, 2)}, r"\['a'\] would change from tuple to list"),
        (dict[str, Any], {"a": {1}}, r"\['a'\] would change from set to list"),
        (dict[str, Any], {"a": Limit()}, r"\['a'\] would change from Limit to dict"),
        (list[object], [MOMENT], r"\[0\] would change from datetime to str"),
        (list, [Decimal("1.5")], r"\[0\] would change from Decimal to str"),
        (dict, {1: "a"}, r"\[1\], as a key, would change from int to str"),
        (dict, {1: "a", "1": "b"}, " would come back with another value"),
        (Sequence[int], (1,), " would change from tuple to list"),
        (list[float], [2**53 + 1], r"\[0\] .*float"),
        (list[Decimal], [0.1], r"\[0\] would change from float to Decimal"),
        (list[int], [None], r"\[0\] could not be read again"),
        (list[str], ["a", "\ud800"], r"\[1\] cannot be written"),
        (dict[str, Any], {"a": deque()}, r"\['a'\] cannot be written: JSON has no deque"),
        (Job, Job(1, (1, 2)), r"\.work would change from tuple to list"),
        (Entity, Entity(1, {2}), r"\.data would change from set to list"),
        (Price, Price(1), r"\.cents would come back with another value"),
        (Stamped, Stamped(), r"\.id would come back with another value"),
        (Box, Box(Limit()), r"\.content would change from Limit to dict"),
        (datetime, MOMENT.replace(tzinfo=timezone(timedelta(seconds=3208))), " would come back with another value"),
    ],
)
def test_a_value_that_would_change_is_refused_by_name(way, annotation, value, place):
    with pytest.raises(ValueError, match=f"cannot be (saved|sent|made): .*held{place}") as raised:
        way(annotation, value)
    assert complaint(raised.value) is None


@WAYS
@pytest.mark.parametrize(
    ("annotation", "value", "back"),
    [
        (float, 5, 5.0),
        (list[float], [5, -0.0], [5.0, -0.0]),
        (list[int], [2**70], [2**70]),
        (list[int | float], [1, 1.0], [1, 1.0]),
        (dict[int, int], {1: 2}, {1: 2}),
        (dict[str, int], defaultdict(int, a=1), {"a": 1}),
        (dict[str, int], Counter("aa"), {"a": 2}),
        (set[int], frozenset([1]), {1}),
        (str, "a", "a"),
        (list[str], [Step.NEW], ["new"]),
        (Step, "new", Step.NEW),
        (bytes, bytearray(b"a"), b"a"),
        (list[Decimal], [Decimal("1E+3"), Decimal("NaN"), Decimal("Infinity"), 2], list(map(Decimal, ["1E+3", "NaN", "Infinity", 2]))),
        (Box[Limit], Box(Limit(1.5)), Box(Limit(1.5))),
        (Terse, Terse(), Terse()),
        (Row, Row(1), Row(1)),
        (Job, Job(1, [2]), Job(1, [2])),
    ],
)
def test_an_equal_value_comes_back_in_its_declared_type(way, annotation, value, back):
    assert repr(way(annotation, value)) == repr(back)


@WAYS
def test_values_are_kept_that_python_calls_unequal_to_themselves(way):
    assert way(list[Unequal], [Unequal(3)])[0].n == 3
    for fold in (0, 1):
        moment = datetime(2026, 10, 25, 2, 30, tzinfo=ClocksGoBack(), fold=fold)
        assert way(datetime, moment).isoformat() == moment.isoformat()
        assert way(set[datetime], {moment}).pop().isoformat() == moment.isoformat()
        assert [key.isoformat() for key in way(dict[datetime, int], {moment: 1})] == [moment.isoformat()]


@pytest.mark.parametrize(
    ("annotation", "value"), [(bool, "no"), (bool, 2), (bool, []), (float, 2**53 + 1), (float, Decimal("0.1")), (bytes, 3), (int, 2**63)]
)
def test_a_simple_state_refuses_what_it_would_convert(annotation, value):
    with pytest.raises(ValueError, match="the state held cannot be saved: held "):
        Calls(holder(annotation, default=annotation())).set("held", value)


def test_a_simple_state_keeps_what_is_equal():
    assert [repr(as_state(*each)) for each in [(int, True), (bool, 1), (str, Text("a")), (float, math.inf), (float, math.nan)]] == [
        *("1", "True", "'a'", "inf", "nan")
    ]


def test_an_int_is_not_rounded_for_a_function_that_takes_floats():
    app = sf.App("test")
    function = declare(app, "function", lambda ctx, message: None, float)
    with pytest.raises(ValueError, match="a float cannot hold all digits"):
        TestKit(app).send(function, "x", 2**53 + 1)


@pytest.mark.parametrize(
    ("annotation", "first", "second"), [(Limit, Limit(), Limit(math.inf)), (Animal, Animal(), Dog()), (list[Any], [[]], [()])]
)
@pytest.mark.parametrize("stored", [False, True])
def test_a_change_that_leaves_the_json_as_it_was_is_noticed(annotation, first, second, stored):
    calls = Calls(holder(annotation | None, default=None) if stored else holder(annotation, default_factory=lambda: first))
    if stored:
        calls.set("held", first)
    with pytest.raises(ValueError, match="the state held cannot be saved"):
        calls.set("held", second)


def changing():
    """A factory whose value is often the same several times in a row."""
    numbers = random.Random(1)
    return lambda: numbers.choice("AB")


def in_dataclass(factory):
    return holder(str, default_factory=factory)


def in_struct(factory):
    return msgspec.defstruct("Holder", [("held", str, msgspec.field(default_factory=factory))])


def in_model(factory):
    pydantic = pytest.importorskip("pydantic")
    return pydantic.create_model("Holder", held=(str, pydantic.Field(default_factory=factory)))


def in_post_init(factory):
    def fill(self):
        self.held = self.held or factory()

    return make_dataclass("Holder", [("held", str, "")], namespace={"__post_init__": fill})


@pytest.mark.parametrize("nested", [False, True])
@pytest.mark.parametrize("make", [in_dataclass, in_struct, in_model, in_post_init])
def test_what_a_factory_gave_stays(make, nested):
    cls = make(changing())
    calls = Calls(holder(cls, default_factory=cls) if nested else cls)
    first, second = ([calls.get("held", str(id)) for id in range(30)] for _ in range(2))
    assert first == second


def test_a_default_of_today_is_still_that_day_tomorrow():
    today = [date(2026, 1, 31)]
    calls = Calls(holder(date, default_factory=lambda: today[0]))
    calls.get("held")
    today[0] += timedelta(days=1)
    assert calls.get("held") == date(2026, 1, 31)


@pytest.mark.parametrize(
    ("annotation", "default"),
    [
        (int, {"default": 5}),
        (Sequence[int], {"default": ()}),
        (list[int], {"default_factory": list[int]}),
        (list[int], {"default_factory": lambda: [1, 2]}),
        (Limit, {"default_factory": Limit}),
        (dict[str, int], {"default_factory": lambda: defaultdict(int)}),
        (Limit, {"default_factory": lambda: Limit(math.inf)}),
    ],
)
def test_a_default_that_is_always_the_same_is_not_stored(annotation, default):
    cls = holder(annotation, **default)
    calls = Calls(cls)
    assert calls.get("held") == calls.get("held") == cls().held
    (bound,) = calls.app.functions()
    assert bound.layout.changes(cls(), {b"held": None}) == []


@dataclass(frozen=True)
class Settings:
    names: tuple[str, ...] | None = None
    seen: list[str] = field(default_factory=list, hash=False)


@pytest.mark.parametrize("declared", ["default", "default_factory"])
def test_addresses_do_not_share_a_default(declared):
    shared = Settings()
    calls = Calls(holder(Settings, **{declared: shared if declared == "default" else lambda: shared}))
    calls(lambda ctx: ctx.state.held.seen.append("x"))
    assert (calls.get("held", "x").seen, calls.get("held", "y").seen) == (["x"], [])


def test_a_dict_comes_back_in_the_class_of_its_default():
    @dataclass
    class Counts:
        pages: dict[str, dict[str, int]] = field(default_factory=lambda: defaultdict(Counter))
        recent: dict[str, int] = field(default_factory=OrderedDict)
        visitors: dict[str, dict[str, int]] = field(default_factory=lambda: defaultdict(OrderedDict))

    def visit(page, by):
        def body(ctx):
            ctx.state.pages[page][by] += 1
            for recent in (ctx.state.recent, ctx.state.visitors["all"]):
                recent[page] = 1
                recent.move_to_end(page)

        calls(body)

    calls = Calls(Counts)
    for page, by in ("ax", "by", "az"):
        visit(page, by)
    assert calls.get("pages") == {"a": {"x": 1, "z": 1}, "b": {"y": 1}}
    assert list(calls.get("recent")) == list(calls.get("visitors")["all"]) == ["b", "a"]


def test_none_is_kept_where_it_is_a_value_and_deletes_elsewhere():
    for annotation, back in [(Any, None), (int, 5)]:
        calls = Calls(holder(annotation, default=5))
        calls.set("held", 6)
        calls.set("held", None)
        assert calls.get("held") == back


@dataclass
class Basket:
    cents: list[int] = field(default_factory=list)
    total: int = field(init=False)
    scratch: int = field(default=0, init=False, compare=False)

    def __post_init__(self):
        if min(self.cents, default=0) < 0:
            raise sf.InvalidMessage("a price is below zero")
        self.total = sum(self.cents)


def test_a_field_that_is_not_stored_may_be_computed_but_not_assigned():
    calls = Calls(Basket)
    calls.set("cents", [1, 2])
    calls.set("scratch", 1)
    assert calls.get("total") == 3
    with pytest.raises(ValueError, match="total is not stored"):
        calls.set("total", 4)


def test_a_stored_field_may_be_computed_but_not_assigned():
    @dataclass
    class Sum:
        cents: list[int] = field(default_factory=list)
        total: int = 0

        def __post_init__(self):
            self.total = sum(self.cents)

    calls = Calls(Sum)
    for cents in (1, 2):
        calls(lambda ctx, cents=cents: ctx.state.cents.append(cents))
    assert calls.get("total") == 3
    with pytest.raises(ValueError, match="the state total cannot be saved"):
        calls.set("total", 4)


def test_a_field_that_grows_whenever_the_state_is_made_is_not_taken_for_computed():
    growing = make_dataclass("Growing", [("n", int, 0)], namespace={"__post_init__": lambda self: setattr(self, "n", self.n + 1)})
    with pytest.raises(ValueError, match="the state n cannot be saved"):
        Calls(growing).get("n")


def test_a_value_is_kept_that_the_class_of_the_state_turns_back():
    @dataclass
    class Seen:
        ids: list[int] = field(default_factory=list)
        most: list[float | None] = field(default_factory=list)

        def __post_init__(self):
            self.ids = set(self.ids)

    calls = Calls(Seen)
    calls(lambda ctx: ctx.state.ids.add(7))
    assert calls.get("ids") == {7}
    for name, value in {"ids": {"a"}, "most": [math.inf]}.items():
        with pytest.raises(ValueError, match=f"the state {name} cannot be"):
            Calls(Seen).set(name, value)


def test_a_set_in_another_order_is_no_change():
    (bound,) = Calls(holder(set[int], default_factory=set)).app.functions()
    for stored, changed in [(b"[1,2]", False), (b"[2,1]", False), (b"[3,1]", True)]:
        assert bool(bound.layout.changes(bound.layout.cls({1, 2}), {b"held": (b"test/json", stored)})) == changed


def test_a_set_is_saved_whose_members_change_in_what_they_do_not_compare():
    item = make_dataclass("Item", [("id", int), ("count", int, field(compare=False))], frozen=True)
    calls = Calls(holder(set[item], default_factory=set))
    for count in (1, 2):
        calls.set("held", {item(7, count)})
    assert calls.get("held").pop().count == 2


@pytest.mark.parametrize("number", [float, type("Measured", (float,), {})])
@pytest.mark.parametrize("methods", [{}, {"__post_init__": lambda _: None}])
def test_a_float_of_32_bits_is_rounded_in_each_class_of_states(number, methods):
    small = Annotated[float, sf.State(type="io.statefun.types/float")]
    calls = Calls(make_dataclass("Small", [("held", small, 0.0)], namespace=methods))
    calls.set("held", number(0.1))
    assert calls.get("held") == 0.10000000149011612


def test_a_float_does_not_come_back_as_its_default_of_another_type():
    calls = Calls(holder(float, default=0))
    calls.set("held", 0.0)
    assert repr(calls.get("held")) == "0.0"


def test_a_float_that_an_older_state_has_as_json_is_not_stored_as_null():
    calls = Calls(holder(Annotated[float, sf.State(type="old/Number")], default=0.0))
    with pytest.raises(ValueError, match="held is inf"):
        calls.set("held", math.inf)


def test_a_state_that_its_class_would_refuse_or_change_is_not_saved():
    with pytest.raises(ValueError, match=r"the state Basket cannot be saved: .*below zero") as raised:
        Calls(Basket).set("cents", [-1])
    assert complaint(raised.value) is None
    doubling = make_dataclass("Doubling", [("n", int, 0)], namespace={"__post_init__": lambda self: setattr(self, "n", self.n * 2)})
    with pytest.raises(ValueError, match="the state n cannot be saved"):
        Calls(doubling).set("n", 1)
    with pytest.raises(TypeError, match="it would change from Dog to Animal"):
        Calls(Animal)(lambda ctx: setattr(ctx, "state", Dog()))


def test_a_type_that_cannot_be_stored_is_named_when_the_functions_are_loaded():
    with pytest.raises(TypeError, match="the state held cannot be stored"):
        Calls(holder(str | datetime, default="")).app.functions()


def test_a_state_of_32_bits_has_the_nearest_float():
    assert as_state(Annotated[float, sf.State(type="io.statefun.types/float")], 0.1) == pytest.approx(0.1)


@pytest.fixture
def pydantic():
    return pytest.importorskip("pydantic")


@WAYS
def test_pydantic_aliases_keep_their_values(way, pydantic):
    class Line(pydantic.BaseModel, extra="forbid"):
        read: int = pydantic.Field(0, validation_alias="readAs")
        written: int = pydantic.Field(0, serialization_alias="writtenAs")
        either: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("one", "two"))

        @pydantic.computed_field
        def total(self) -> int:
            return self.read + self.written

    class Order(pydantic.BaseModel):
        lines: dict[str, list[Line]]

    order = Order(lines={"a": [Line(readAs=450, written=2, two=3)]})
    assert way(list[Order], [order]) == [order]


@WAYS
def test_what_pydantic_would_lose_is_refused_by_name(way, pydantic):
    class Base(pydantic.BaseModel):
        n: int = 0

    class More(Base):
        m: int = 0

    class Model(pydantic.BaseModel, extra="allow"):
        left_out: int = pydantic.Field(0, exclude=True)
        secret: pydantic.SecretStr | None = None
        added: Annotated[int, pydantic.AfterValidator(lambda n: n and n + 1)] = 0
        base: Base | None = None
        most: float | None = None
        _private: int = 0

    private = Model()
    private._private = 1
    assert way(Model, Model(other=[1])) == Model(other=[1])
    for name, value in {
        "left_out": Model(left_out=1),
        "secret": Model(secret="hunter2"),
        "added": Model(added=1),
        "base": Model(base=More(m=1)),
        "most": Model(most=math.inf),
        "other": Model(other=(1,)),
        "_private": private,
    }.items():
        with pytest.raises(ValueError, match=rf"held\.{name} ") as raised:
            way(Model, value)
        assert "hunter2" not in str(raised.value)


def test_what_a_pydantic_state_has_besides_its_fields_is_not_lost_in_silence(pydantic):
    class State(pydantic.BaseModel, extra="allow"):
        n: int = 0
        _seen: int = 0

    calls = Calls(State)
    calls.set("n", 1)
    for name in ("_seen", "other"):
        with pytest.raises(ValueError, match=f"{name} is not stored"):
            Calls(State).set(name, 1)


@pytest.mark.parametrize("way", [as_state, as_message, as_tag])
def test_a_json_field_of_pydantic_keeps_its_value(way, pydantic):
    class Row(pydantic.BaseModel):
        sizes: pydantic.Json[list[int]] = pydantic.Field(validation_alias="readAs")
        free: dict[str, pydantic.Json[Any]]

    row = Row(readAs="[4, 5]", free={"digits": '"12"', "object": '{"a": null}'})
    assert way(Row, row) == row


def test_a_dict_whose_keys_are_bools_is_sent():
    assert as_message(dict[bool, int], {True: 1, False: 2}) == {True: 1, False: 2}
    calls = Calls()
    calls(lambda ctx: ctx.publish("out", {True: 1}))
    assert calls.kit.published("out")[0].value == '{"true":1}'
    with pytest.raises(ValueError, match=r"held.* would change from bool to str"):
        as_state(dict[str, Any], {"a": {True: 1}})
    with pytest.raises(ValueError, match="held cannot be written: JSON has no None as a key"):
        as_state(dict[str, int], {None: 1})


def test_a_pydantic_model_is_a_tag(pydantic):
    payment = pydantic.create_model("Payment", id=(str, ...))
    assert through_request(payment(id="p"), payment) == payment(id="p")
    assert through_request([payment(id="p")], list[payment]) == [payment(id="p")]


def test_a_tag_without_a_class_is_read_as_the_type_that_is_asked_for():
    tag = ({1: MOMENT}, Decimal("2.50"))
    assert through_request(tag, tuple[dict[int, datetime], Decimal]) == tag
    assert through_request(Box(Limit(1.5)), Box[Limit]) == Box(Limit(1.5))


def test_other_programs_get_json_whatever_python_would_read():
    message, calls = Box({"at": MOMENT, "pair": (1, 2)}), Calls()
    calls(lambda ctx: ctx.send("other/function", "y", message))
    assert calls.kit.sent("other/function")[0].message == Box({"at": "2026-01-31T10:00:00Z", "pair": [1, 2]})


@pytest.mark.parametrize(
    "write",
    [
        lambda ctx, value: ctx.publish("out", value),
        lambda ctx, value: ctx.send("other/function", "y", Box(value)),
        lambda ctx, value: ctx.send("other/function", "y", sf.Answer(json=value)),
        lambda ctx, value: ctx.request("bank", sf.Request(json=value)),
        lambda ctx, value: ctx.request("bank", sf.Request(tag=value)),
    ],
)
def test_nothing_is_written_with_null_in_place_of_a_number(write):
    Calls()(lambda ctx: write(ctx, {"a": [None, Limit(1e308), "null", 0xCB7FF0]}))
    with pytest.raises(ValueError, match=r"\['a'\]\[1\]\.most is nan"):
        Calls()(lambda ctx: write(ctx, {"a": [None, Limit(math.nan)]}))


def test_a_model_that_writes_inf_as_a_text_is_published(pydantic):
    class Model(pydantic.BaseModel, ser_json_inf_nan="strings"):
        most: float
        least: float | None = None

    calls = Calls()
    calls(lambda ctx: ctx.publish("out", Model(most=math.inf)))
    assert calls.kit.published("out")[0].value == '{"most":"Infinity","least":null}'


@dataclass
class Paid:
    cents: int


@dataclass
class Refunded:
    cents: int


@pytest.mark.parametrize(("registry", "other"), list(itertools.product([None, "http://registry.invalid"], [Paid, Limit])))
def test_a_record_for_a_registry_names_a_class_that_its_fields_do_not_tell(registry, other):
    calls = Calls(app=sf.App("test", registry=registry))
    calls(lambda ctx: ctx.publish("out", holder(list[other | Refunded])([Refunded(5)])))
    name = {"@type": "Refunded"} if registry and other is Paid else {}
    assert json.loads(calls.kit.published("out")[0].value) == {"held": [{**name, "cents": 5}]}


@pytest.mark.parametrize("other", [Paid, Limit])
def test_a_tag_has_a_union_of_dataclasses(other):
    assert as_tag(other | Refunded, Refunded(5)) == Refunded(5)
    with pytest.raises(ValueError, match=r"Request\.tag\.held"):
        as_tag(other | Refunded, Refunded("5"))


def test_a_tag_whose_class_cannot_be_read_is_read_as_a_dict():
    assert through_request(holder("Unknown")(5), dict) == {"held": 5}


def test_a_record_for_a_registry_has_inf_and_nan_as_the_worker_takes_them():
    calls = Calls(app=sf.App("test", registry="http://registry.invalid"))
    calls(lambda ctx: ctx.publish("out", {"a": [None, 0.1, math.inf, -math.inf], "b": Limit(math.nan)}))
    assert calls.kit.published("out")[0].value == '{"a":[null,0.1,"Infinity","-Infinity"],"b":{"most":"NaN"}}'
