"""A large field of a state is decoded at its first use, and a function cannot tell."""

import copy
import pickle
import random
from collections import Counter
from dataclasses import asdict, dataclass, field, replace

import msgspec
import pytest
from test_json import pydantic

import statefun_kafka as sf
from statefun_kafka._app import state as _state
from statefun_kafka._wire.protobuf import address
from statefun_kafka.testing._answer import read_answer, write_call

made = []


@dataclass
class Line:
    cents: int

    def __post_init__(self):
        made.append(self.cents)


def cart_class(name, **options):
    @sf.typename("test/Basket")
    @dataclass(**options)
    class Cart:
        __qualname__ = name
        visits: int = 0
        lines: list[Line] = field(default_factory=list)
        counts: dict[str, int] = field(default_factory=Counter)
        notes: list[str] | None = None

        def visit(self):
            self.visits += 1

    return Cart


Cart, Slotted = cart_class("Cart"), cart_class("Slotted", slots=True)


def stored(**others):
    values = {"lines": [{"cents": n} for n in range(400)], "counts": {"k" * 5000: 1}, "notes": ["n" * 5000]} | others
    return {b"visits": None} | {name.encode(): (b"test/json", msgspec.json.encode(value)) for name, value in values.items()}


def answer_of(cls, states, *steps):
    """Makes one call, with a message for each step."""
    app = sf.App("test")

    @app.function
    def cart(ctx: sf.Context[cls], message: int) -> None:
        ctx.publish("out", repr(steps[message](ctx)))

    return read_answer(app.call(write_call(address(cart.head, "a"), states, [(b"", app._encode(n)) for n in range(len(steps))])))


@pytest.mark.parametrize("cls", [Cart, Slotted])
def test_a_large_field_that_is_not_used_is_neither_decoded_nor_written(cls):
    made.clear()
    answer = answer_of(cls, stored(), lambda ctx: ctx.state.visit(), lambda ctx: ctx.state.notes.append("more"))
    assert (made, list(answer.states)) == ([], [b"visits", b"notes"])


USES_OF_LINES = [
    lambda ctx: len(ctx.state.lines),
    lambda ctx: ctx.state.lines.append(Line(1)),
    lambda ctx: ctx.state.lines.append((1, 2)),
    lambda ctx: setattr(ctx.state.lines[0], "cents", 7),
    lambda ctx: setattr(ctx.state, "lines", [Line(2)]),
    lambda ctx: setattr(ctx.state, "lines", None),
    lambda ctx: setattr(ctx, "state", replace(ctx.state, visits=9)),
    lambda ctx: ctx.state,
    lambda ctx: asdict(ctx.state),
    lambda ctx: vars(ctx.state),
    lambda ctx: copy.copy(ctx.state),
    lambda ctx: ctx.state == copy.deepcopy(ctx.state),
    lambda ctx: pickle.loads(pickle.dumps(ctx.state)),
    lambda ctx: ctx.publish("out", ctx.state),
    lambda ctx: ctx.publish("out", {"within": ctx.state}),
    lambda ctx: ctx.send("test/cart", "b", ctx.state),
    lambda ctx: ctx.send("other/cart", "b", ctx.state),
    lambda ctx: ctx.send("other/cart", "b", sf.Answer(json=ctx.state)),
    lambda ctx: ctx.request("pay", sf.Request(tag=ctx.state)),
]
STEPS = [
    *USES_OF_LINES,
    *[lambda ctx: ctx.state.visit(), lambda ctx: ctx.state.counts.update("ab"), lambda ctx: setattr(ctx.state, "notes", None)] * 5,
    lambda ctx: setattr(ctx, "state", type(ctx.state)()),
    lambda ctx: setattr(ctx, "state", ctx.state),
    lambda ctx: delattr(ctx.state, "notes"),
    lambda ctx: msgspec.to_builtins(ctx.state),
    lambda ctx: pydantic and pydantic.TypeAdapter(dict).dump_json({"within": ctx.state}),
]


@pytest.mark.parametrize("cls", [Cart, Slotted])
def test_a_call_ends_as_if_all_fields_were_decoded_at_once(cls, monkeypatch):
    def outcome(steps, large):
        monkeypatch.setattr(_state, "LARGE", large)
        try:
            return answer_of(cls, stored(lines=[{"cents": 1}]), *steps)
        except (ValueError, TypeError, AttributeError, IndexError) as error:
            return repr(error)

    chance = random.Random(1)
    for steps in [[step] for step in STEPS] + [chance.choices(STEPS, k=3) for _ in range(150)]:
        assert outcome(steps, 0) == outcome(steps, 1 << 30), [step.__code__.co_firstlineno for step in steps]


@pytest.mark.parametrize("use", USES_OF_LINES)
def test_a_large_value_that_does_not_fit_is_refused_by_each_use(use):
    with pytest.raises(ValueError, match="the state lines cannot be read") as caught:
        answer_of(Cart, stored(lines=["x" * 5000]), use)
    assert not isinstance(caught.value, sf.InvalidMessage)


def test_a_large_value_of_another_type_is_refused_without_a_use():
    with pytest.raises(TypeError, match="the state lines holds a value of the type old/json"):
        answer_of(Cart, stored() | {b"lines": (b"old/json", stored()[b"lines"][1])}, lambda ctx: ctx.state.visit())


def test_the_unread_state_of_another_call_is_saved():
    kept = []
    answer_of(Cart, stored(), lambda ctx: kept.append(ctx.state))
    assert answer_of(Cart, stored(lines=[]), lambda ctx: setattr(ctx, "state", kept[0])).states == {b"lines": stored()[b"lines"]}


@dataclass
class Hooked(Cart):
    def __post_init__(self):
        assert type(self.lines) is list


class Struct(msgspec.Struct):
    lines: list[Line] = msgspec.field(default_factory=list)


MODELS = [pydantic.create_model("Model", lines=(list[Line], []))] if pydantic else []


@pytest.mark.parametrize("cls", [Hooked, Struct, *MODELS, cart_class("Frozen", frozen=True)])
def test_a_class_that_would_notice_gets_all_fields_at_once(cls):
    classes = []
    assert answer_of(cls, stored(), lambda ctx: classes.append(type(ctx.state))).states == {}
    assert classes == [cls]


@dataclass(eq=False)
class Compared(Cart):
    def __eq__(self, other):
        return type(self) is type(other) and self.visits == other.visits


@dataclass
class Merged(Cart):
    def merge(self, *others):
        return all(isinstance(other, type(self)) for other in others)


@dataclass
class Registered(Cart):
    @property
    def label(self):
        return {Registered: "known"}.get(type(self))


@pytest.mark.parametrize(
    ("cls", "use"),
    [(Compared, lambda state: state == Compared()), (Merged, lambda state: state.merge(Merged())), (Registered, lambda state: state.label)],
)
def test_the_methods_of_a_state_see_its_own_class(cls, use):
    results = []
    answer_of(cls, stored(), lambda ctx: results.append(bool(use(ctx.state))))
    assert results == [True]
