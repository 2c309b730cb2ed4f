"""Neither the small arguments of steps nor their order may change under a run."""

import pytest
from test_workflow import MINUTE, Go, Note, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Misfit, Workflow, same_steps


def version(wrap, *orders):
    app = sf.App("t")

    @app.step
    def price(article: type(wrap(""))) -> int:
        return len(repr(article)) - len(repr(wrap("")))

    def code_for(articles):
        async def code(wf: Workflow, go: Go) -> None:
            prices = [f"{each}={await wf.run(price, wrap(each))}" for each in articles.split()]
            await wf.sleep(MINUTE)
            wf.publish("out", " ".join(prices))

        return code

    earlier = [each if callable(each) else code_for(each) for each in orders[1:]]
    app.workflow("w", version=len(orders), earlier=earlier)(code_for(orders[0]))
    return app


def deployed(wrap, *orders):
    kit = TestKit(version(wrap, "a bb ccc"))
    kit.send("t/w", "x", Go())
    kit.deploy(version(wrap, *orders))
    kit.advance(MINUTE)
    return out(kit)


@pytest.mark.parametrize("wrap", [str, Note, lambda text: {"id": text}])
@pytest.mark.parametrize("order", ["bb a ccc", "bb ccc a"])
def test_uses_of_a_step_that_trade_places_do_not_get_each_others_results(wrap, order):
    with pytest.raises(Misfit, match=r"gets the arguments of .* in a loop over a set"):
        deployed(wrap, order)
    assert deployed(wrap, order, "a bb ccc") == ["a=1 bb=2 ccc=3"]


@pytest.mark.parametrize("order", ["A bb ccc", "new a bb", "bb ccc last"])
def test_a_run_waits_for_the_code_that_gives_its_steps_their_arguments(order):
    with pytest.raises(Misfit, match=r'"run price" gets .*arguments .*same_steps'):
        deployed(str, order)
    assert deployed(str, order, "a bb ccc") == ["a=1 bb=2 ccc=3"]
    assert deployed(str, order, same_steps()) == [" ".join(f"{each}={n + 1}" for n, each in enumerate(order.split()))]


def test_long_texts_may_be_edited():
    assert deployed(lambda text: text * 300, "A bb ccc") == ["A=300 bb=600 ccc=900"]


def after_the_first_step(before, *orders):
    """The output, and the articles whose steps have run since the deployment."""
    kit, ran = TestKit(app := version(str, before)), []
    with kit.hold(app.steps["price"].egress):
        kit.send("t/w", "x", Go())
        kit.deploy(app := version(str, *orders))
        app.steps["price"].code = lambda article: ran.append(article) or len(article)
    kit.advance(MINUTE)
    return out(kit), ran


@pytest.mark.parametrize(("before", "after"), [("a", "new a"), ("a bb", "bb a"), ("a bb ccc", "ccc bb a")])
def test_a_use_that_is_put_before_a_passed_one_does_not_make_that_run_twice(before, after):
    with pytest.raises(Misfit, match=r'"run price" gets .*earlier='):
        after_the_first_step(before, after)
    assert after_the_first_step(before, after, before) == after_the_first_step(before, before)
    assert after_the_first_step(before, after, same_steps())[1] == ["a", *after.split()[1:]]


def loop_over(items):
    app = sf.App("t")

    @app.step
    def double(text: str) -> str:
        return text * 2

    async def all_of(wf):
        for each in items:
            wf.publish("out", await wf.run(double, str(each)))

    @app.workflow("w")
    async def code(wf: Workflow, go: Go) -> None:
        await all_of(wf)

    kit = TestKit(app)
    kit.send("t/w", "x", Go())
    return out(kit)


@pytest.mark.parametrize("items", [{"a", "b"}, frozenset({("a", 1), ("b", 2)})])
def test_the_first_test_names_a_loop_of_steps_over_a_set(items):
    with pytest.raises(TypeError, match=r"test_workflow_order.py:\d+: .* write sorted"):
        loop_over(items)
    assert len(loop_over(sorted(items))) == 2


def test_a_set_of_numbers_has_one_order_in_all_processes():
    assert loop_over({1, 2}) == ["11", "22"]
