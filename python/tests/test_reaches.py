"""The ways of records, as they are found in the code."""

import functools
import importlib
import sys
import textwrap

import pytest

import statefun_kafka as sf
from statefun_kafka._app.declarations import listing
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._app.reaches import notes_on_cycles, reaches, ways
from statefun_kafka.command import main
from statefun_kafka.workflow import Result, Workflow

PROGRAM = """
import contextlib, functools, types
from dataclasses import dataclass
import statefun_kafka as sf
app = sf.App("t", backlog_order="time")
NAMESPACE = "t"
@dataclass
class Payment:
    order: str
    def settle(self, ctx): ctx.send(order, self.order, self)
@app.function
def order(ctx: sf.Context, m: Payment) -> None: ctx.send(order, ctx.id, m)
@app.function
def relay(ctx: sf.Context, m: Payment) -> None: ctx.forward(order, m.order)
@app.function
def other(ctx: sf.Context, m: Payment) -> None: pass
{setup}
@app.function(topic="payments")
async def customer(ctx: sf.Context, m: Payment) -> None:
    {body}
"""


def app_of(setup, body):
    scope = {"__name__": __name__}
    exec(PROGRAM.format(setup=setup, body=body), scope)
    return scope["app"]


def reached(setup, body):
    return reaches(app_of(setup, body))["payments"]


def function(name, body, arguments=""):
    return f"@app.function({arguments})\ndef {name}(ctx: sf.Context, m: Payment) -> None: {body}\n"


@pytest.mark.parametrize(
    ("setup", "body"),
    [
        ("", "ctx.send(order, m.order, m)"),
        ("", "ctx.send('t/order', m.order, m)"),
        ("", "ctx.send(f'{NAMESPACE}/order', m.order, m)"),
        ("", "[ctx.send(order, each, m) for each in m.order]"),
        ("", "m.settle(ctx)"),
        ("ORDER = sf.Function('t/order')", "ctx.forward(ORDER, m.order)"),
        ("def a(ctx): b(ctx)\ndef b(ctx): a(ctx); ctx.forward(order, 'x')", "a(ctx)"),
        ("def make(to): return lambda ctx: ctx.forward(to, 'x')\npay = make(order)", "pay(ctx)"),
        ("def pay(ctx, *, to=order): ctx.forward(to, 'x')", "pay(ctx)"),
        ("pay = functools.partial(lambda to, ctx: ctx.forward(to, 'x'), order)", "pay(ctx)"),
        ("ROUTES = {'a': [order]}", "ctx.forward(ROUTES['a'][0], 'x')"),
        ("routes = types.SimpleNamespace(a=order, b=other)", "ctx.forward(routes.a, 'x')"),
        ("@functools.cache\ndef to(): return order", "ctx.forward(to(), 'x')"),
        ("@contextlib.contextmanager\ndef to(): yield order", "with to() as f: ctx.forward(f, 'x')"),
        (
            "class A:\n @staticmethod\n def to(): return order\n def unused(self): return other\nclass B(A): pass",
            "ctx.forward(B.to(), 'x')",
        ),
        ("@dataclass(slots=True)\nclass R:\n to: object\n def __call__(self, ctx): ctx.forward(self.to, 'x')\npay = R(order)", "pay(ctx)"),
    ],
)
def test_a_function_is_found_however_the_handler_names_it(setup, body):
    assert reached(setup, body) == ["t/order"]


@pytest.mark.parametrize(
    ("body", "want"),
    [
        ("ctx.forward(relay, 'x')", ["t/relay", "t/order"]),
        ("ctx.publish('order', m.order + app.namespace)", []),
        ("ctx.forward('elsewhere/f', 'x')", []),
        ("ctx.send(customer, ctx.id, m); ctx.send(ctx.function, ctx.id, m)", []),
        ("ctx.send(customer, m.order, m)", ["t/customer"]),
        ("ctx.forward(ctx.function, m.order)", ["t/customer"]),
    ],
)
def test_only_the_ways_of_the_records_count(body, want):
    assert reached("", body) == want


def test_the_search_runs_no_code_of_the_program():
    assert reached("class Lazy:\n def __getattribute__(self, name): raise SystemExit\nsettings = Lazy()", "settings.url") == []


@pytest.mark.parametrize(
    "line",
    [
        "ctx.forward(ways.orders.order, m)",
        "from .orders import order; ctx.forward(order, m)",
        "from . import orders; orders.pay(ctx)",
        "import ways.orders as o; o.pay(ctx)",
    ],
)
def test_a_function_is_found_in_another_module_of_an_installed_program(line, tmp_path, monkeypatch, request):
    package = tmp_path / "site-packages" / "ways"
    package.mkdir(parents=True)
    files = {
        "__init__": "import statefun_kafka as sf; app = sf.App('t'); from . import orders, payments",
        "orders": """
            from . import app, sf
            @app.function
            def order(ctx: sf.Context, m: str) -> None: pass
            @app.function
            def other(ctx: sf.Context, m: str) -> None: pass
            def pay(ctx): ctx.forward(order, "x")""",
        "payments": f"""
            import ways
            @ways.app.function(topic="payments")
            def customer(ctx: ways.sf.Context, m: str) -> None: {line}""",
    }
    for name, text in files.items():
        (package / f"{name}.py").write_text(textwrap.dedent(text))
    monkeypatch.syspath_prepend(package.parent)
    for name in ("ways", "ways.orders", "ways.payments"):
        request.addfinalizer(functools.partial(sys.modules.pop, name, None))
    assert reaches(importlib.import_module("ways").app) == {"payments": ["t/order"]}


def test_the_signals_of_a_workflow_reach_its_caller():
    app = sf.App("t")

    @app.workflow(signal_topics={"votes": int})
    async def child(wf: Workflow, start: str) -> None:
        await wf.receive(int)

    async def before(wf: Workflow, start: str) -> None:
        await wf.call(child, "x", start)

    @app.workflow(topic="starts", earlier=[before])
    async def parent(wf: Workflow, start: str) -> None:
        pass

    @app.workflow
    async def grandparent(wf: Workflow, start: str) -> None:
        await wf.call(parent, "x", start)

    assert reaches(app) == {"votes": ["t/parent", "t/grandparent"], "starts": ["t/child", "t/grandparent"]}


def test_a_topic_can_say_what_it_reaches():
    def app_with(given):
        app = sf.App("t", backlog_order="arrival")

        @app.function
        def order(ctx: sf.Context, m: str) -> None:
            pass

        @app.function(topic=sf.Topic("in", reaches=given))
        def customer(ctx: sf.Context, m: str) -> None:
            ctx.forward(order, m)

        return app

    assert "reaches: [t/order]" in write(app_with(None), Addresses())
    assert listing(app_with(None)) == listing(app_with([]))  # so a module from an earlier version still fits
    assert reaches(app_with([])) == {"in": []}
    assert reaches(app_with(["customer", sf.Function("bank/card")])) == {"in": ["t/customer", "bank/card"]}
    with pytest.raises(ValueError, match="reaches 'oder', which is no function"):
        reaches(app_with(["oder"]))
    with pytest.raises(ValueError, match="is no list of functions"):
        app_with("order")


@pytest.mark.parametrize(
    ("setup", "body"),
    [
        ("", "key = ID; ctx.send(customer, key, m)"),
        ("", "state, key = ctx.state, ID; ctx.send(customer, key, m, after=m.delay)"),
        ("", "a, key, b, c = 1, ID, m, m.order; same = also = key; ctx.send(customer, also, m)"),
        ("", "ctx.send(customer, (key := ID), await m.load() if key else [x for x in m.order if x])"),
        ("", "ctx.send(customer, str(ID), m)"),
        ("", 'ctx.send(customer, f"{ID}", m)'),
        ("import typing", "key = typing.cast(str, ID); ctx.send(customer, str(key), m)"),
        ("", "ctx.send(customer.name, ID, m)"),
        ("", "ctx.send(message=m, id=ID, to=customer)"),
        ("", "ctx.send(customer, ID, m, **m.options)"),
        ("", "ctx.send(customer, ID if m else ctx.id, m or 5, token=f'{m!r:>{m}}')"),
        ("", "me, send = ctx.function, ctx.send; send(me, ID, m)"),
        ("", "key = ID; [ctx.send(customer, key, each) for each in m.order]"),
        ("", "key = ID; later = lambda: ctx.send(customer, key, m); later()"),
        ("", "try: m.load()\n    except OSError: key = ID; ctx.send(customer, key, m)"),
        ("def remind(c, key): c.send(customer, key, 1)", "remind(ctx, key=ID)"),
        ("def send(c, to, key): c.send(to, key, 1)", "send(ctx, customer, ID); send(ctx, 'elsewhere/f', m.order)"),
        ("class R:\n def remind(self, key): self._ctx.send(customer, key, 1)", "R().remind(ID)"),
        ("routes = types.SimpleNamespace(me='t/customer')", "ctx.send(routes.me, ID, m)"),
    ],
)
def test_only_another_id_makes_a_cycle_however_it_is_spelled(setup, body):
    assert reached(setup, body.replace("ID", "ctx.id")) == []
    for other in ("m.id", "ctx.id + 'x'", "ctx.id[1:]", "ctx.id.lower()", "(m.order or ctx.id)"):
        assert reached(setup, body.replace("ID", other)) == ["t/customer"], other


@pytest.mark.parametrize("id", ["f'{ctx.id}-1'", "f'{ctx.id!r}'", "f'{ctx.id:>9}'", "str(int(ctx.id))", "(str if m else repr)(ctx.id)"])
def test_a_text_that_is_made_of_the_id_may_be_another_id(id):
    assert reached("", f"ctx.send(customer, {id}, m)") == ["t/customer"]


@pytest.mark.parametrize(
    ("topic", "sends_to", "is_written"),
    [("in", None, False), (sf.Topic("in", reaches=["order"]), None, True), ("in", ["order", "bank/account"], True)],
)
def test_without_an_order_the_module_has_reaches_only_for_the_timers_of_other_programs(topic, sends_to, is_written):
    app = sf.App("t")

    @app.function
    def order(ctx: sf.Context, m: str) -> None: ...

    @app.function(topic=topic, sends_to=sends_to)
    def customer(ctx: sf.Context, m: str) -> None:
        ctx.forward(order, m)

    assert ("reaches:" in write(app, Addresses())) == is_written


def ways_of(setup, body):
    found = ways(app_of(setup, body))["payments"]
    return {sender.removeprefix("t/"): " ".join(receivers).replace("t/", "") for sender, receivers in found.items()}


def test_the_ways_say_who_sends_to_whom():
    app = app_of("", "ctx.forward(relay, 'x'); ctx.forward(other, 'x')")
    assert """\
      reaches: [t/other, t/relay, t/order]
      ways:
        - from: t/customer
          to: [t/other, t/relay]
        - from: t/other
          to: []
        - from: t/relay
          to: [t/order]
        - from: t/order
          to: []
""" in write(app, Addresses())
    assert "ways:" not in write(app_of("", "pass"), Addresses())


def test_a_reply_is_a_way_only_to_an_asker_that_the_topic_reaches():
    setup = function("quote", "ctx.reply(m)") + function("elsewhere", "ctx.forward(quote, 'x')", "topic='others'")
    assert ways_of(setup, "ctx.forward(quote, 'x')") == {"customer": "quote", "quote": "customer"}


def test_a_message_to_another_id_is_a_way():
    assert ways_of("", "ctx.forward(customer, m.order)") == {"customer": "customer"}


@pytest.mark.parametrize(
    "body", ["ctx.send(m.to, m.order, m)", "".join(f"m = m.{name}; " for name in "abcdefgh") + "ctx.send(m.to, m.id, 1)"]
)
def test_a_function_whose_receivers_are_unknown_has_no_entry_unless_it_lists_them(body):
    assert ways_of(function("router", body), "ctx.forward(router, 'x')") == {"customer": "router"}
    listed = function("router", body, "sends_to=[other, 'bank/account']")
    assert ways_of(listed, "ctx.forward(router, 'x')") == {"customer": "router", "router": "bank/account other", "other": ""}


def test_a_topic_that_says_what_it_reaches_has_no_ways():
    assert ways_of(function("second", "pass", "topic=sf.Topic('payments', reaches=['order'])"), "ctx.forward(relay, 'x')") == {}


@pytest.mark.parametrize(
    "body",
    [
        "ctx.send(f't/{m.kind}', m.order, m)",
        "ctx.send(m.reply_to.function, m.order, m)",
        "print(ctx.caller); ctx.send(m.to, m.order, m)",
        "".join(f"m = m.{name}; " for name in "abcdefgh") + "ctx.send(m.to, m.id, 1)",
    ],
)
def test_all_timers_wait_for_a_function_whose_receivers_are_unknown(body):
    timed = function("deadline", "ctx.send(deadline, ctx.id, m, after=m.delay)")
    assert reached(timed, body) == ["t/deadline"]
    assert reached(timed + function("router", body, "sends_to=[]"), "ctx.forward(router, 'x')") == ["t/router"]


def test_a_variable_that_changes_may_be_another_id():
    assert reached("", "key = ctx.id\n    while key: ctx.send(customer, key, m); key = key.parent") == ["t/customer"]


@pytest.mark.parametrize(
    "body",
    [
        "ctx.reply(m)",
        "answer(ctx)",
        "ctx.send(*ctx.caller, m)",
        "ctx.send(ctx.caller.function, ctx.caller.id, m)",
        "to, key = ctx.caller; ctx.forward(to, key)",
    ],
)
def test_a_reply_goes_back_to_the_function_that_has_asked(body):
    setup = "def answer(c): c.reply(1)\n" + function("check", body, "topic='cards'")
    setup += function("shop", "ctx.forward(check, 'x')", "topic='sales'")
    want = {"payments": ["t/check", "t/customer"], "sales": ["t/check", "t/shop"], "cards": []}
    assert reaches(app_of(setup, "ctx.forward(check, 'x')")) == want


@pytest.mark.parametrize("body", ["m.reply(1)", "ctx.publish('out', ctx.caller.id)", "ctx.caller and ctx.send(check, ctx.id, m)"])
def test_a_look_at_the_caller_is_no_way_back(body):
    assert reached(function("check", body), "ctx.forward(check, 'x')") == ["t/check"]


def test_a_caller_may_be_kept_or_passed_on():
    keeps = function("stock", "ctx.send(*ctx.state.waiting, m); ctx.state.waiting = ctx.caller", "topic='goods'")
    want = {"payments": ["t/stock", "t/customer"], "goods": ["t/customer", "t/stock"]}
    assert reaches(app_of(keeps, "ctx.forward(stock, 'x')")) == want
    passes = function("check", "ctx.send(bank, 'x', Payment(ctx.caller))") + function("bank", "ctx.send(*m.order, m)")
    assert reached(passes, "ctx.forward(check, 'x')") == ["t/check", "t/bank", "t/customer"]


def test_a_function_is_listed_twice_where_one_mention_does_not_tell_its_cycle():
    check = function("check", "ctx.reply(m)")
    assert reached(check + function("cart", "ctx.forward(check, 'x')"), "ctx.forward(cart, 'x')") == ["t/cart", "t/check", "t/cart"]


def test_a_cycle_stands_before_the_functions_that_it_leads_to():
    setup = function("check", "ctx.reply(m)") + function("bill", "pass")
    assert reached(setup, "ctx.forward(bill, 'x'); ctx.forward(check, 'x')") == ["t/check", "t/bill", "t/customer"]


def test_a_way_between_two_readers_of_a_topic_is_named_like_a_cycle():
    audit = function("audit", "ctx.send(audit, ctx.id, m, at=m.date)", "topic='payments'")
    (note,) = notes_on_cycles(app_of(audit, "ctx.forward(audit, 'x')"))
    assert note.startswith("t/audit reads the topic payments and gets messages from another reader")
    assert "ctx.forward" in note


def test_a_workflow_answers_a_function_that_asks_for_its_result():
    app = sf.App("t")

    @app.workflow
    async def flow(wf: Workflow, start: str) -> None:
        pass

    @app.function(topic="starts")
    def starter(ctx: sf.Context, m: str) -> None:
        ctx.send(flow, ctx.id, m)

    assert reaches(app) == {"starts": ["t/flow"]}

    @app.function(topic="questions")
    def asker(ctx: sf.Context, m: str) -> None:
        ctx.send(flow, ctx.id, Result())

    assert reaches(app)["questions"] == ["t/flow", "t/asker"]


def test_a_function_can_say_whom_it_sends_to():
    def app_with(given):
        return app_of(function("check", "ctx.reply(m); ctx.forward(other, 'x')", f"sends_to={given}"), "ctx.forward(check, 'x')")

    assert reaches(app_with("[]"))["payments"] == ["t/check"]
    assert reaches(app_with("[relay, 'customer', 'bank/card']"))["payments"] == ["t/check", "t/relay", "bank/card", "t/order", "t/customer"]
    assert listing(app_with("[]")) == listing(app_with("None"))  # so a module without the way back still fits
    with pytest.raises(ValueError, match="t/check sends to 'oder', which is no function"):
        reaches(app_with("['oder']"))
    with pytest.raises(TypeError, match="is no list of functions"):
        app_with("'order'")


def test_module_names_only_a_cycle_that_slows_a_backlog(monkeypatch, capsys):
    check, ask, timer = function("check", "ctx.reply(m)"), "ctx.forward(check, 'x');", "ctx.send(customer, ctx.id, m, after=m.delay)"
    assert notes_on_cycles(app_of(check, ask)) == notes_on_cycles(app_of(check, timer)) == []
    app = app_of(check, ask + timer)
    monkeypatch.setattr("statefun_kafka.command.load", lambda _: app)
    monkeypatch.setattr(sys, "argv", ["statefun-kafka", "module", "shop.py"])
    main()
    out, note = capsys.readouterr()
    assert "cycle" not in out
    assert all(part in note for part in ("# note: t/customer is in a cycle", "from t/check,", "sends_to="))
    app.backlog_order = "arrival"
    assert notes_on_cycles(app) == []


def test_what_a_workflow_sends_after_a_reply_waits_for_the_replier():
    app = sf.App("t", backlog_order="arrival")

    @app.function
    def check(ctx: sf.Context, m: str) -> None:
        ctx.reply(m)

    @app.function
    def order(ctx: sf.Context, m: str) -> None:
        pass

    @app.workflow(topic="payments")
    async def flow(wf: Workflow, start: str) -> None:
        wf.send(order, wf.id, await wf.call(check, wf.id, start, str))

    assert ways(app)["payments"] == {"t/flow": ["t/check", "t/order"], "t/check": ["t/flow"], "t/order": []}
    assert "t/flow" not in reaches(app)["payments"]
