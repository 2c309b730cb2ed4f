"""What a function yields or returns is named, because nothing takes it."""

import types
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import wraps
from typing import Any

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

Code = Callable[..., Any]
KINDS = pytest.mark.parametrize("kind", ["function", "map", "window"])


@dataclass
class Seen:
    words: sf.Map[str, int] = field(default_factory=sf.Map)


@dataclass
class Count:
    n: int = 0

    def add(self, word: str) -> None:
        self.n += 1


def play(kind: str, code: Code) -> list[str]:
    """Has the code called twice, and returns what it has published."""
    app = sf.App("t", backlog_order="arrival")
    context, message = sf.Context[Seen] if kind == "map" else sf.Context, sf.Window[Count] if kind == "window" else str
    code.__annotations__ = {"ctx": context, "message": message}
    (app.window("f", topic="in", size=timedelta(seconds=1)) if kind == "window" else app.function("f", topic="in"))(code)
    kit = TestKit(app)
    for id in "ab":
        kit.send("t/f", id, "word")
    kit.advance(timedelta(minutes=1))
    return [each.value for each in kit.published("out")]


def yields(ctx: Any, message: Any) -> Any:
    yield "item"


async def yields_async(ctx: Any, message: Any) -> Any:
    yield "item"


@KINDS
@pytest.mark.parametrize("code", [yields, yields_async])
def test_a_generator_is_refused_when_it_loads(kind: str, code: Code) -> None:
    with pytest.raises(TypeError, match=r"the function t/f: it has a yield.*ctx\.publish.*test_results\.py"):
        play(kind, code)


@KINDS
@pytest.mark.parametrize("code", [yields, yields_async])
def test_a_call_that_returns_a_generator_fails(kind: str, code: Code) -> None:
    @wraps(code)
    def traced(ctx: Any, message: Any) -> Any:
        return code(ctx, message)

    async def passes_on(ctx: Any, message: Any) -> Any:
        return code(ctx, message)

    for each in traced, passes_on:
        with pytest.raises(TypeError, match="t/f returns a generator"):
            play(kind, each)


@KINDS
def test_a_decorator_may_run_a_generator(kind: str, caplog: pytest.LogCaptureFixture) -> None:
    @wraps(yields)
    def publishes(ctx: Any, message: Any) -> None:
        for item in yields(ctx, message):
            ctx.publish("out", item)

    async def returns_the_used_one(ctx: Any, message: Any) -> Any:
        async for item in (items := yields_async(ctx, message)):
            ctx.publish("out", item)
        return items

    assert play(kind, publishes) == ["item"] * 2
    assert not caplog.messages
    assert play(kind, returns_the_used_one) == ["item"] * 2


def test_a_decorator_may_be_a_generator_that_can_be_awaited() -> None:
    async def code(ctx: Any, message: Any) -> None:
        ctx.publish("out", "item")

    @types.coroutine
    @wraps(code)
    def traced(ctx: Any, message: Any) -> Any:
        yield from code(ctx, message).__await__()

    assert play("function", traced) == ["item"] * 2


def returns(ctx: Any, message: Any) -> bool:
    ctx.publish("out", "item")
    return False


async def returns_async(ctx: Any, message: Any) -> bool:
    return returns(ctx, message)


@KINDS
@pytest.mark.parametrize("code", [returns, returns_async])
def test_a_returned_object_that_is_no_data_fails_no_call(kind: str, code: Code) -> None:
    assert play(kind, code) == ["item"] * 2


@KINDS
@pytest.mark.parametrize("value", [Count(), {"ok": True}, 0, "done"])
def test_returned_data_fails_the_call(kind: str, value: object) -> None:
    with pytest.raises(TypeError, match=rf"t/f returns a value of the type {type(value).__name__}, .*ctx\.reply"):
        play(kind, lambda ctx, message: value)


@KINDS
def test_a_returned_call_that_nobody_awaits_fails_the_call(kind: str) -> None:
    async def forgets_await(ctx: Any, message: Any) -> Any:
        return returns_async(ctx, message)

    with pytest.raises(TypeError, match="t/f returns a call of returns_async, which would never run: await it"):
        play(kind, forgets_await)
