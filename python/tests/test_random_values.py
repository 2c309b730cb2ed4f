"""Random types and values, nested in dataclasses, structs and models, as states, messages, timers, tags, steps and signals."""

import dataclasses
import enum
import itertools
import math
import os
import random
from collections import OrderedDict, defaultdict
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, Literal, NamedTuple, Optional, TypedDict
from uuid import UUID

import msgspec
import pytest
from test_round_trips import Animal, Box, Dog, Step, as_message, as_state, as_tag, as_timer, holder

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

try:
    import pydantic
except ImportError:
    pydantic = None

SEED = int(os.environ.get("VALUES_SEED", "1"))


class Size(enum.Enum):
    S = 1
    M = 2


class Rights(enum.Flag):
    READ = 1
    WRITE = 2


MOMENT = datetime(2026, 1, 31, 10, 0, 4, 120_001)

KEYS = {
    str: ["", "1", "null", "Grüße 🍵", '\x00"\\'],
    int: [0, -1, 2**53 + 1, -(2**63)],
    UUID: [UUID(int=7)],
    date: [date.min, date.max, MOMENT.date()],
    Step: [Step.NEW],
}
SCALARS = KEYS | {
    bool: [False, True],
    float: [0.0, -0.0, 0.1, 5e-324, 1.7e308, 1e22],
    Decimal: [Decimal("2.50"), Decimal("1E+30"), Decimal("-0"), Decimal("0.1234567890123456789012345678901")],
    bytes: [b"", b"abc"],
    datetime: [MOMENT, MOMENT.replace(tzinfo=UTC), MOMENT.replace(tzinfo=timezone(timedelta(hours=-3, minutes=-30)))],
    time: [time.min, MOMENT.time()],
    timedelta: [timedelta(), timedelta(days=-1, microseconds=1), timedelta(days=400)],
    Size: list(Size),
    Rights: [Rights.READ, Rights.READ | Rights.WRITE],
    Literal["a", "b"]: ["a", "b"],
    int | str: [7, "7"],
    int | float: [1, 1.0],
    Animal: [Animal("cat")],
    Any: [1, 1.0, "a", [None, True], {"a": {"b": []}}],
}
# What programs put into a field although it is not of its type, or although JSON has no form for it.
STRAYS = [math.inf, math.nan, 1, True, 2**70, 2**53 + 1, 1.5, "1", "\ud800", b"\xff", (), (1,), {1}, {1: 2}, MOMENT, Decimal(1), Size.S]
STRAYS += [Step.NEW, Dog("Rex"), [None], defaultdict(int), OrderedDict(a=1), bytearray(b"a"), UUID(int=1)]


class Maker:
    """Makes an annotation together with a function that makes its values."""

    def __init__(self, numbers, strays):
        self.random, self.strays, self.names = numbers, strays, itertools.count()

    def any(self, depth):
        kinds = [self.collection, self.mapping, self.optional, self.record, self.record] if depth else [self.scalar]
        annotation, make = self.random.choice([self.scalar, *kinds])(depth - 1)
        return annotation, lambda: self.random.choice(STRAYS) if self.random.random() < self.strays else make()

    def scalar(self, _, scalars=SCALARS):
        annotation = self.random.choice(list(scalars))
        return annotation, lambda: self.random.choice(scalars[annotation])

    def some(self, make):
        return [make() for _ in range(self.random.randrange(3))]

    def collection(self, depth):
        cls = self.random.choice([list, tuple, set, frozenset])
        annotation, make = self.any(depth) if cls in (list, tuple) else self.scalar(0, KEYS)
        return cls[annotation, ...] if cls is tuple else cls[annotation], lambda: cls(self.some(make))

    def mapping(self, depth):
        (keys, key), (values, value) = self.scalar(0, KEYS), self.any(depth)
        return dict[keys, values], lambda: dict(self.some(lambda: (key(), value())))

    def optional(self, depth):
        annotation, make = self.any(depth)
        return Optional[annotation], lambda: self.random.choice([None, make()])  # noqa: UP045

    def record(self, depth):
        name = f"Record{next(self.names)}"
        made = {f"field_{index}": self.any(depth) for index in range(self.random.randint(1, 3))}
        fields = [(key, annotation) for key, (annotation, _) in made.items()]
        kind = self.random.choice(["dataclass", "struct", "tuple", "dict", "generic", *["model", "model"] * bool(pydantic)])
        if kind == "generic":
            return Box[fields[0][1]], lambda: Box(made["field_0"][1]())
        if kind == "model":
            return self.model(name, made)
        if kind == "struct":
            options = {option: self.random.random() < 0.5 for option in ("array_like", "omit_defaults", "tag")}
            cls = msgspec.defstruct(name, fields, rename=self.random.choice([None, "camel"]), **options)
        elif kind == "dataclass":
            cls = dataclasses.make_dataclass(name, fields, slots=self.random.random() < 0.5)
        else:
            cls = NamedTuple(name, fields) if kind == "tuple" else TypedDict(name, dict(fields))
        return cls, lambda: cls(**{key: make() for key, (_, make) in made.items()})

    def model(self, name, made):
        aliases = {key: self.random.choice([None, "alias", "validation_alias", "serialization_alias"]) for key in made}
        fields = {key: (made[key][0], pydantic.Field(None, **({how: f"other_{key}"} if how else {}))) for key, how in aliases.items()}
        try:
            cls = pydantic.create_model(name, **fields)
        except pydantic.PydanticUserError:  # it knows no structs, and before Python 3.12 not this TypedDict
            return self.scalar(0)
        return cls, lambda: cls.model_construct(**{key: make() for key, (_, make) in made.items()})


def spelled(value):
    """The value with the class of each of its parts. To Python, 1, 1.0 and True are equal, and so are 2.5 and 2.50."""
    if isinstance(value, dict):
        return type(value), [(spelled(key), spelled(each)) for key, each in value.items()]
    if isinstance(value, set | frozenset):
        return isinstance(value, set), sorted(map(repr, value))  # A workflow gets a subclass with a fixed order.
    if isinstance(value, list | tuple):
        return type(value), list(map(spelled, value))
    names = getattr(type(value), "model_fields", None) or getattr(type(value), "__match_args__", None)
    return type(value), [spelled(getattr(value, name)) for name in names] if names else str(value)


def after_a_replay(app, signals, code, *messages):
    """What the code of a workflow gives when its run has slept."""
    got = []

    @app.workflow(signals=signals)
    async def run(wf: Workflow, start: str) -> None:
        value = await code(wf)
        await wf.sleep(timedelta(minutes=1))
        got.append(value)

    @app.function
    def sender(ctx: sf.Context, message: str) -> None:
        for each in ("start", *messages):
            ctx.send(run, "x", each)

    kit = TestKit(app)
    app.names_mistakes = False  # Its hook would take most of the time, because each value has a new class.
    kit.send(sender, "x", "")
    kit.advance(timedelta(minutes=2))
    return got.pop()


def as_step(annotation, value):
    app = sf.App("test")

    @app.step(attempts=1)
    async def echo(held: annotation) -> annotation:
        return held

    return after_a_replay(app, [], lambda wf: wf.run(echo, value))


def as_signal(annotation, value):
    cls = holder(annotation)
    return after_a_replay(sf.App("test"), [cls], lambda wf: wf.receive(cls), cls(value)).held


def cases_of(way):
    return 80 if way in (as_step, as_signal) else 400  # A workflow takes much longer to load.


WAYS = pytest.mark.parametrize("way", [as_state, as_message, as_timer, as_tag, as_step, as_signal])


@WAYS
@pytest.mark.usefixtures("each_call_replays")
def test_values_of_the_declared_types_come_back_as_they_were(way):
    for case in range(cases_of(way)):
        annotation, make = Maker(random.Random(f"{SEED} {case}"), 0).any(3)
        value = make()
        assert spelled(way(annotation, value)) == spelled(value), f"VALUES_SEED={SEED}, case {case}"


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@WAYS
@pytest.mark.usefixtures("each_call_replays")
def test_other_values_come_back_equal_or_are_refused_by_name(way):
    refusals = []
    cases = cases_of(way)
    for case in range(cases):
        annotation, make = Maker(random.Random(f"{SEED} {case}"), 0.25).any(3)
        value = make()
        try:
            back = way(annotation, value)
        except ValueError as error:
            refusals.append(str(error))
        else:
            assert back == value or spelled(back) == spelled(value), f"VALUES_SEED={SEED}, case {case}"
    assert 0.02 < len(refusals) / cases < 0.9
    assert [text for text in refusals if " cannot be " not in text or "held" not in text] == []
