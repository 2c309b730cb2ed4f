"""A replay gives the result of a step to no other request, however deep in its arguments an edit lies."""

from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any, NamedTuple

import pydantic
import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Misfit, Workflow, same_steps


@dataclass(frozen=True)
class Money:
    cents: int
    currency: str = "EUR"


@dataclass
class Order:
    total: Money
    due: date | None = None


class Transfer(NamedTuple):
    source: str
    target: str
    cents: int = 5


class Invoice(pydantic.BaseModel):
    net: int = 0
    tax: int = 0
    lines: list[Money] = []
    secret: pydantic.SecretStr | None = None


class Plain:
    def __init__(self, cents):
        self.cents = cents


class Speed(Enum):
    SLOW = 0
    FAST = 1


def app_of(value, annotation=None, **options):
    app = sf.App("t")

    @app.step
    def charge(what: annotation or type(value)) -> None:
        pass

    @app.workflow("w", signals=[int], **options)
    async def code(wf: Workflow, start: str) -> None:
        await wf.run(charge, value)
        await wf.receive(int)

    return app


def begun(*args):
    kit = TestKit(app_of(*args))
    kit.send("t/w", "x", "go")
    return kit


def ends_with(kit, app):
    kit.deploy(app)
    kit.send("t/w", "x", 1)
    return kit.state("t/w", "x").ended.state == "done"


EDITS = {
    "a nested amount": (Order(Money(5)), Order(Money(6))),
    "an amount that was zero": (Order(Money(0)), Order(Money(6))),
    "a nested text": (Order(Money(5)), Order(Money(5, "USD"))),
    "a date for None": (Order(Money(5)), Order(Money(5), date(2030, 1, 1))),
    "a date": (date(2030, 1, 1), date(2030, 1, 2)),
    "a time": (datetime(2030, 1, 1, tzinfo=UTC), datetime(2030, 1, 1, 1, tzinfo=UTC)),
    "a duration": (timedelta(days=1), timedelta(days=2)),
    "bytes": (b"a", b"b"),
    "a NamedTuple": (Transfer("ada", "bob"), Transfer("ada", "bob", 6)),
    "swapped names": (Transfer("Ada L", "Bob M"), Transfer("Bob M", "Ada L")),
    "swapped fields": (Invoice(net=5, tax=1), Invoice(net=1, tax=5)),
    "a list in a model": (Invoice(lines=[Money(5)]), Invoice(lines=[Money(6)])),
    "a secret": (Invoice(secret="a"), Invoice(secret="b")),
    "an ordinary object": (Plain(5), Plain(6)),
    "a further item": ([], [5]),
    "the order of amounts": ([5, 6], [6, 5]),
    "a recipient": (["ada@example.com"], ["bob@example.com"]),
    "a key": ({1: 5}, {2: 5}),
    "a set": ({5, 6}, {5, 7}),
    "a decimal": ([Decimal("1.5")], [Decimal("1.6")]),
    "a float": ({"rate": [0.5]}, {"rate": [0.25]}),
    "one of very many": ([5] * 5000, [5] * 2500 + [6] + [5] * 2499),
    "an enum": ([Speed.SLOW], [Speed.FAST], list[Speed]),
}


@pytest.mark.parametrize("edit", EDITS)
def test_a_run_waits_until_its_step_gets_the_same_values_again(edit):
    old, new, *annotation = EDITS[edit]
    kit = begun(old, *annotation)
    with pytest.raises(Misfit, match='"run charge" gets other arguments than in the run'):
        ends_with(kit, app_of(new, *annotation))
    assert ends_with(kit, app_of(old, *annotation))


def holder(*fields):
    inner = make_dataclass("Inner", [(name, Any, default) for name, default in fields])
    return make_dataclass("Holder", [("inner", inner)])(inner())


HARMLESS = {
    "the order of keys": ({"a": {"b": 1, "c": 2}}, {"a": {"c": 2, "b": 1}}),
    "the order of fields": (holder(("a", 1), ("b", 2)), holder(("b", 2), ("a", 1))),
    "fields that are zero": (holder(("a", 1), ("b", ""), ("c", None)), holder(("a", 1), ("d", 0.0), ("e", Decimal(0)))),
    "a new field with its default": (holder(("a", 1)), holder(("a", 1), ("b", 7))),
    "a prompt among messages": ([{"role": "system", "content": "Be kind."}], [{"role": "system", "content": "Be brief."}]),
    "a long text": ({"a": {"terms": "a" * 201}}, {"a": {"terms": "b" * 300}}),
    "a list that was made of a set": (["ada", "bob"], ["bob", "ada"]),
}


@pytest.mark.parametrize("edit", HARMLESS)
def test_a_run_goes_on_after_an_edit_that_changes_no_request(edit):
    old, new = HARMLESS[edit]
    assert ends_with(begun(old), app_of(new))


def test_a_default_that_was_zero_is_no_new_field():
    with pytest.raises(Misfit):
        ends_with(begun(holder(("a", 1), ("fee", 0))), app_of(holder(("a", 1), ("fee", 500))))


def test_same_steps_takes_other_values():
    assert ends_with(begun([5]), app_of([6], earlier=[same_steps()]))


def test_a_stored_entry_without_the_checksum_goes_on(monkeypatch):
    with monkeypatch.context() as as_released:
        as_released.setattr("statefun_kafka.workflow._replay.attempts.needs_value_checksum", lambda *_: False)
        kit = begun([5])
    assert ends_with(kit, app_of([6]))


def test_the_checksum_never_changes():
    value = [Order(Money(5), date(2030, 1, 1)), Transfer("a b", "c"), {1: 1.5, "k": 2.0}, {"b", "a"}, Speed.SLOW, Decimal("1.50"), b"x"]
    (entry,) = begun(value, list[Order | Transfer | Speed | Any]).state("t/w", "x").journal.steps[:1]
    assert entry.value_checksum == 3328627553


def test_a_retry_stores_the_values_of_its_fix():
    def version(cents):
        app = sf.App("t")

        @app.step
        def charge(lines: list[int]) -> None:
            if lines == [5]:
                raise Failed("too little")

        @app.workflow("w", signals=[int])
        async def code(wf: Workflow, start: str) -> None:
            await wf.run(charge, lines=[cents])
            await wf.receive(int)

        return app

    kit = TestKit(version(5))
    kit.send("t/w", "x", "go")
    kit.deploy(version(6))
    kit.retry("t/w", "x", accept_key_change=True)
    with pytest.raises(Misfit):
        ends_with(kit, version(7))
    assert ends_with(kit, version(6))


def test_a_replay_walks_a_long_conversation_only_a_few_times():
    app = sf.App("t")

    @app.step
    def ask(messages: list[int]) -> None:
        pass

    @app.workflow("w", keep_steps=True)
    async def code(wf: Workflow, start: str) -> None:
        for turn in range(10):
            await wf.run(ask, [1] * (1000 + turn))

    kit = TestKit(app)
    kit.send("t/w", "x", "go")
    assert [number for number, each in enumerate(kit.state("t/w", "x").history.steps, 1) if each.value_checksum] == [1, 2, 4, 8]
