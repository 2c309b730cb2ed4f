"""What a function sets outside the fields of its state fails the call, and is named."""

import threading
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cached_property
from typing import Any, ClassVar

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit


@dataclass
class Line:
    cents: int = 0


@dataclass
class Cart:
    calls: int = 0
    note: str = ""
    last: Line = field(default_factory=Line)

    @cached_property
    def doubled(self) -> int:
        return 2 * self.calls

    @cached_property
    def notes(self) -> list[str]:
        return [self.note]


@dataclass
class Lines:
    calls: int = 0
    lines: sf.Map[str, Line] = field(default_factory=sf.Map)


@dataclass
class Indexed:
    calls: int = 0

    def __post_init__(self) -> None:
        self.index, self.lock = [self.calls], threading.Lock()
        if self.calls:
            self.is_known = True


@dataclass
class Nested:
    calls: int = 0
    lines: list[Line] = field(default_factory=list)
    carts: dict[str, Cart] = field(default_factory=dict)
    entries: sf.Map[str, Cart] = field(default_factory=sf.Map)
    indexed: list[Indexed] = field(default_factory=list)


@dataclass
class Numbered:
    calls: int = 0
    first: Line = field(default_factory=Line)
    lines: list[Line] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.token = uuid.uuid4()
        for position, line in enumerate([self.first, *self.lines]):
            vars(line).update(position=position, cart=self)


class Struct(msgspec.Struct, dict=True):
    calls: int = 0


def misspelt() -> Line:
    vars(line := Line())["cnts"] = 1
    return line


def play(cls: Any, change: Callable[[Any], object], calls: int = 3) -> None:
    app = sf.App("t")

    @app.function
    def f(ctx: sf.Context[cls], message: str) -> None:
        ctx.state.calls += 1
        change(ctx.state)

    kit = TestKit(app)
    for _ in range(calls):
        kit.send(f, "a", "go")
    assert kit.state(f, "a").calls == calls


def set_on_entry(state: Lines) -> None:
    state.lines["a"] = Line()
    vars(state.lines["a"])["cnts"] = 1


def set_beside_a_large_field(state: Any) -> None:
    if state.calls == 1:
        state.note = "x" * 5000
    else:
        state.totl = 1
        assert type(state) is not Cart  # The note is still unread.


@pytest.mark.parametrize(
    ("cls", "change", "name"),
    [
        (Cart, lambda state: setattr(state, "totl", 1), "Cart.totl"),
        (Cart, lambda state: setattr(state, "lsat", None), "Cart.lsat"),
        (Cart, lambda state: setattr(state, "itself", state), "Cart.itself"),
        (Cart, lambda state: setattr(state.last, "cnts", 1), "Line.cnts"),
        (Cart, lambda state: state.notes.append("a"), "Cart.notes"),
        (Numbered, lambda state: state.lines.append(misspelt()), "Line.cnts"),
        (Cart, set_beside_a_large_field, "Cart.totl"),
        (Lines, lambda state: setattr(state, "totl", 1), "Lines.totl"),
        (Lines, set_on_entry, "Line.cnts"),
        (Nested, lambda state: state.lines.append(misspelt()), "Line.cnts"),
        (Nested, lambda state: state.carts.update(a=Cart(last=misspelt())), "Line.cnts"),
        (Nested, lambda state: state.entries.update({"a": Cart(last=misspelt())}), "Line.cnts"),
        (Struct, lambda state: setattr(state, "totl", 1), "Struct.totl"),
        (Indexed, lambda state: state.index.append(7), "Indexed.index"),
    ],
)
def test_a_lost_attribute_fails_the_call(cls: Any, change: Callable[[Any], object], name: str) -> None:
    with pytest.raises(ValueError, match=f"{name} is set, but is no field"):
        play(cls, change)


@pytest.mark.parametrize("change", [lambda state: setattr(state, "totl", 1), lambda state: state.lines.append(misspelt())])
def test_no_later_attempt_loses_the_attribute(change: Callable[[Any], object]) -> None:
    app = sf.App("t")

    @app.function
    def f(ctx: sf.Context[Nested], message: str) -> None:
        ctx.state.carts["a"] = Cart(note="x" * 1000)
        change(ctx.state)

    for _ in range(150):
        with pytest.raises(ValueError, match="is no field"):
            TestKit(app).send(f, "a", "go")


def test_a_cached_property_is_no_lost_attribute() -> None:
    play(Cart, lambda state: (state.doubled, state.notes))
    play(Nested, lambda state: state.carts.setdefault("a", Cart()).doubled)


@pytest.mark.parametrize("change", [lambda state: None, lambda state: setattr(state, "index", [state.calls])], ids=["stale", "kept up"])
def test_what_the_class_makes_itself_is_not_lost(change: Callable[[Any], object]) -> None:
    play(Indexed, change)


def test_a_class_that_makes_attributes_is_seldom_made_for_their_sake() -> None:
    made: list[int] = []

    @dataclass
    class Counted:
        calls: int = 0

        def __post_init__(self) -> None:
            self.index = [self.calls]
            made.append(self.calls)

    play(Counted, lambda state: None, calls=150)
    assert made.count(140) == 2  # to check the call that has stored it, and for the next call


def test_what_an_inner_class_makes_itself_is_not_lost() -> None:
    play(Nested, lambda state: state.indexed.append(Indexed(state.calls)))


def test_what_a_state_gives_its_parts_is_not_lost() -> None:
    play(Numbered, lambda state: state.lines.append(Line()))


def test_large_values_are_seldom_walked(monkeypatch: pytest.MonkeyPatch) -> None:
    def change(state: Nested) -> None:
        state.carts["a"] = Cart(note="x" * 100_000, last=Line() if state.calls == 1 else misspelt())

    monkeypatch.setattr("statefun_kafka._app.attributes._DEEP_SAMPLE", 20)
    play(Nested, change, calls=5)
    with pytest.raises(ValueError, match=r"Line\.cnts is set"):
        play(Nested, change, calls=20)


@dataclass
class Shared:
    items = []  # noqa: RUF012


class SharedStruct(msgspec.Struct):
    calls: int = 0
    items = []


class Registered:
    registry: ClassVar[dict[str, int]] = {}


@dataclass
class Constants(Registered):
    calls: int = 0
    lines: list[Line] = field(default_factory=list)
    PRICES = {"tea": 3}  # noqa: RUF012
    cache: ClassVar[dict[str, int]] = {}

    def add(self, message: str) -> None:
        self.lines.append(misspelt())


def test_an_empty_collection_without_an_annotation_is_refused() -> None:
    play(Constants, lambda state: None)
    with pytest.raises(TypeError, match=r"Shared\.items has no annotation, so all ids would share it"):
        play(Shared, lambda state: None)
    with pytest.raises(TypeError, match=r"SharedStruct\.items has no annotation"):
        play(SharedStruct, lambda state: None)


def test_a_shared_collection_with_content_may_be_read_but_not_changed() -> None:
    @dataclass
    class Cart:
        calls: int = 0
        items = {"gifts": ["card"]}  # noqa: RUF012

    play(Cart, lambda state: state.items["gifts"].count("card"))
    with pytest.raises(TypeError, match=r"Cart\.items has no annotation, so all ids would share it"):
        play(Cart, lambda state: state.items["gifts"].append("tea"))


@dataclass
class SharedSum(Shared):
    def add(self, message: str) -> None: ...


@pytest.mark.parametrize(("cls", "name"), [(Constants, "Line.cnts"), (SharedSum, "SharedSum.items")])
def test_the_value_of_a_window_has_the_same_rules(cls: Any, name: str) -> None:
    def play_window() -> None:
        app = sf.App("t")

        @app.window(size=timedelta(hours=1))
        def lines(ctx: sf.Context, window: sf.Window[cls]) -> None: ...

        TestKit(app).send(lines, "a", "go")

    with pytest.raises((TypeError, ValueError), match=name):
        play_window()
