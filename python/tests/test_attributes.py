"""What a function sets outside the fields of its state is named, and fails no call."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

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
        (Cart, lambda state: state.doubled, "Cart.doubled"),
        (Cart, lambda state: setattr(state.last, "cnts", 1), "Line.cnts"),
        (Cart, set_beside_a_large_field, "Cart.totl"),
        (Lines, lambda state: setattr(state, "totl", 1), "Lines.totl"),
        (Lines, set_on_entry, "Line.cnts"),
        (Indexed, lambda state: state.index.append(7), "Indexed.index"),
    ],
)
def test_a_lost_attribute_gets_one_warning(cls: Any, change: Callable[[Any], object], name: str, caplog: pytest.LogCaptureFixture) -> None:
    play(cls, change)
    (warning,) = caplog.messages
    assert warning.startswith(f"{name} is set, but is no field, so it is not saved")


@pytest.mark.parametrize("change", [lambda state: None, lambda state: setattr(state, "index", [state.calls])], ids=["stale", "kept up"])
def test_what_the_class_makes_itself_gets_no_warning(change: Callable[[Any], object], caplog: pytest.LogCaptureFixture) -> None:
    play(Indexed, change)
    assert not caplog.messages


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
