"""The arguments of steps may change under a run. Their order may not."""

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
    with pytest.raises(Misfit, match="in another order"):
        deployed(wrap, order)
    assert deployed(wrap, order, "a bb ccc") == ["a=1 bb=2 ccc=3"]


def test_other_arguments_fit():
    assert deployed(str, "A BB ccc") == ["A=1 BB=2 ccc=3"]


@pytest.mark.parametrize("order", ["new a bb", "bb ccc last"])
def test_a_version_in_which_arguments_have_moved_is_the_last_choice_and_is_logged(order, caplog):
    assert (deployed(str, order, "a bb ccc"), caplog.text) == (["a=1 bb=2 ccc=3"], "")
    assert deployed(str, order) == deployed(str, order, "fits-not") != []
    assert "may give a step the result of another" in caplog.text


def test_edited_arguments_take_the_new_version_only_if_the_old_one_is_gone(caplog):
    assert deployed(str, "A ccc ccc", "a bb ccc") == ["a=1 bb=2 ccc=3"]
    assert (deployed(str, "A ccc ccc"), caplog.text) == (["A=1 ccc=2 ccc=3"], "")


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
    with pytest.raises(Misfit, match=r'would repeat "run price".*earlier='):
        after_the_first_step(before, after)
    assert after_the_first_step(before, after, before) == after_the_first_step(before, before)
    assert after_the_first_step(before, after, same_steps())[1] == ["a", *after.split()[1:]]


def test_an_edit_of_one_of_two_uses_that_differ_only_in_long_arguments_fits(caplog):
    first, second = "1" * 300, "2" * 300
    assert after_the_first_step(f"{first} {second}", f"short {second}")[1] == [first, second]
    assert "may give a step the result of another" in caplog.text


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
