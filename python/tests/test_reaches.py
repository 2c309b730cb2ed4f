"""The ways of records, as they are found in the code."""

import functools
import importlib
import sys
import textwrap

import pytest

import statefun_kafka as sf
from statefun_kafka._app.declarations import listing
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._app.reaches import reaches
from statefun_kafka.workflow import Workflow

PROGRAM = """
import contextlib, functools, types
from dataclasses import dataclass
import statefun_kafka as sf
app = sf.App("t")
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


def reached(setup, body):
    scope = {"__name__": __name__}
    exec(PROGRAM.format(setup=setup, body=body), scope)
    return reaches(scope["app"])["payments"]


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
        app = sf.App("t")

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
