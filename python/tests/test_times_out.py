"""What times_out makes of the module."""

import json
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka._app.declarations import listing
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._app.reaches import notes_on_cycles, reaches, timed_out
from statefun_kafka.testing import TestKit

REPLIES = "ctx.reply('answer')"


def shop(times_out, asks=("quote",), **others):
    """An order that asks some functions. Each of the others is a body, or a topic with a body."""
    text = f"""
from datetime import timedelta
import statefun_kafka as sf
app = sf.App("t", backlog_order="time")
@app.function(topic="orders", times_out={times_out!r})
def order(ctx: sf.Context, m: str) -> None:
    if m == "place":
        ctx.send(order, ctx.id, "late", after=timedelta(seconds=2)); {sends(*asks)}
"""
    for name, each in ({"quote": REPLIES} | others).items():
        topic, body = each if isinstance(each, tuple) else ("()", each)
        text += f"@app.function(topic={topic})\ndef {name}(ctx: sf.Context, m: str) -> None: {body}\n"
    scope = {"__name__": __name__}
    exec(text, scope)
    return scope["app"]


def sends(*names):
    return "; ".join(f"ctx.send({name}, ctx.id, 'ask')" for name in names)


def test_a_timeout_is_no_cycle(caplog):
    app = shop(["quote"])
    assert write(app, Addresses()).endswith("kind: statefun-kafka.v1/timers\nspec:\n  function: t/order\n  timesOut: [t/quote]\n")
    assert (reaches(app), notes_on_cycles(app)) == ({"orders": ["t/quote"]}, [])
    TestKit(app).produce("orders", "place", key="a")
    assert not caplog.records


@pytest.mark.parametrize(("times_out", "calls"), [(["quote"], 2), (None, 1)])
def test_only_a_timeout_fires_while_the_replier_is_down(times_out, calls):
    kit = TestKit(shop(times_out))
    with kit.hold("t/quote"):
        kit.produce("orders", "place", key="a")
        kit.advance(timedelta(days=1))
        assert kit.calls("t/order") == calls
    assert kit.calls("t/order") == 3 - calls


def test_an_empty_list_keeps_the_wait():
    without, meant = shop(None), shop([])
    assert reaches(without) == {"orders": ["t/quote", "t/order"]}
    added = "---\nkind: statefun-kafka.v1/timers\nspec:\n  function: t/order\n  timesOut: []\n"
    assert write(meant, Addresses()) == write(without, Addresses()) + added


def test_a_server_lists_its_timeouts_but_still_takes_calls_under_the_old_module():
    before, after = (json.loads(listing(shop(each))) for each in (None, ["quote"]))
    before["parts"]["timers of t/order"] = {"timesOut": ["t/quote"]}
    assert after == before


def test_an_unknown_name_of_the_own_namespace_gets_a_warning(caplog):
    timed_out(shop(["t/qoute", "bank/rate"]))
    assert [each.getMessage().partition(",")[0] for each in caplog.records] == ["t/order times out t/qoute"]


@pytest.mark.parametrize(
    ("asks", "other", "is_timed_out", "comes_back"),
    [
        pytest.param(["quote"], REPLIES, True, False, id="replies to the quote"),
        pytest.param(["quote"], sends("order"), True, False, id="answers in place of the quote"),
        pytest.param(["quote"], ("'prices'", REPLIES), True, False, id="also reads a topic"),
        pytest.param(["quote", "other"], "pass", True, False, id="never replies"),
        pytest.param(["quote", "other"], REPLIES, False, True, id="also replies to the order"),
        pytest.param(["quote"], ("'payments'", sends("order")), False, True, id="forwards records"),
        pytest.param(["quote"], ("sf.Topic('payments', reaches=['order'])", "pass"), False, False, id="is declared to forward"),
    ],
)
def test_a_function_behind_the_quote(asks, other, is_timed_out, comes_back):
    app = shop(["quote"], asks, quote=sends("other", "order"), other=other)
    assert timed_out(app) == {"t/order": ["t/other", "t/quote"] if is_timed_out else ["t/quote"]}
    assert ("t/order" in reaches(app)["orders"]) == comes_back


def test_names_may_be_functions_or_those_of_other_programs():
    app = sf.App("t")

    @app.function
    def quote(ctx: sf.Context, m: str) -> None: ...

    @app.function(topic="orders", times_out=[quote, "bank/rate"])
    def order(ctx: sf.Context, m: str) -> None: ...

    assert timed_out(app) == {"t/order": ["bank/rate", "t/quote"]}


def test_wrong_names_are_refused():
    with pytest.raises(TypeError, match="times_out='quote' is no list of functions"):
        shop("quote")
    with pytest.raises(ValueError, match="t/order times out 'qoute', which is no function"):
        write(shop(["qoute"]), Addresses())
