"""A state that has got another name does not begin with its default."""

from dataclasses import field, make_dataclass
from datetime import timedelta
from typing import Annotated, Any

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit


def adding(*names: str, kind: Any = int, removed: tuple[str, ...] = ()) -> sf.App:
    """Adds each message to all fields, and publishes the first."""
    is_map = kind == sf.Map[str, int]
    fields = [(name, kind, field(default_factory=sf.Map) if is_map else field(default=0)) for name in names]
    cls = make_dataclass("Account", fields, namespace={"__removed_keys__": removed})
    app = sf.App("t", backlog_order="arrival")

    @app.function
    def account(ctx: sf.Context[cls], cents: int) -> None:
        for name in reversed(names):
            before = getattr(ctx.state, name)
            if is_map:
                total = before["all"] = before.get("all", 0) + cents
            else:
                total = before + cents
                setattr(ctx.state, name, total)
        ctx.publish("out", total)

    return app


def totals(kit: TestKit) -> list[int]:
    return [each.json() for each in kit.published("out")]


def with_500(first: sf.App, second: sf.App) -> TestKit:
    kit = TestKit(first)
    kit.send("t/account", "ada", 500)
    kit.deploy(second)
    return kit


@pytest.mark.parametrize("kind", [int, sf.Map[str, int]])
def test_a_renamed_state_fails_the_calls_of_the_addresses_that_have_it(kind: Any) -> None:
    kit = with_500(adding("total", kind=kind), adding("cents", kind=kind))
    with pytest.raises(ValueError, match="no field takes the stored state total, and cents would begin"):
        kit.send("t/account", "ada", 1)
    kit.send("t/account", "bob", 7)
    kit.deploy(adding("total", kind=kind))
    kit.send("t/account", "ada", 1)
    with pytest.raises(ValueError, match="no field takes the stored state cents"):
        kit.send("t/account", "bob", 1)
    assert totals(kit) == [500, 7, 501]


def test_a_field_that_keeps_its_stored_name_goes_on() -> None:
    kit = with_500(adding("total"), adding("cents", kind=Annotated[int, sf.State(name="total")]))
    kit.send("t/account", "ada", 1)
    assert totals(kit) == [500, 501]


def test_added_and_removed_states_and_their_rollbacks_fail_nothing() -> None:
    kit = with_500(adding("total"), adding("total", "fees"))
    for names in ("total",), ("total", "fees"), ("fees",):
        kit.send("t/account", "ada", 1)
        kit.deploy(adding(*names))
    kit.send("t/account", "ada", 1)
    assert totals(kit) == [500, 501, 502, 503, 3]


def test_a_class_lists_a_removed_state_and_the_old_version_goes_on_beside_it() -> None:
    kit = with_500(adding("total"), adding("visits", removed=("total",)))
    kit.send("t/account", "ada", 1)
    kit.deploy(adding("total"))
    kit.send("t/account", "ada", 1)
    assert totals(kit) == [500, 1, 501]


def test_an_operator_names_a_removed_state(monkeypatch: pytest.MonkeyPatch) -> None:
    kit = with_500(adding("total", "fees"), adding("visits"))
    with pytest.raises(ValueError, match="STATEFUN_REMOVED_KEYS=fees,total"):
        kit.send("t/account", "ada", 1)
    monkeypatch.setenv("STATEFUN_REMOVED_KEYS", "fees,other,total")
    kit.send("t/account", "ada", 1)
    assert totals(kit) == [500, 1]


def test_an_expired_value_is_not_missed() -> None:
    kit = with_500(adding("total", kind=Annotated[int, sf.State(expire_after_write=timedelta(hours=1))]), adding("cents"))
    kit.advance(timedelta(hours=2))
    kit.send("t/account", "ada", 1)
    assert totals(kit) == [500, 1]
