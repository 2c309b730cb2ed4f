"""The arguments of steps may change under a run. Their order may not."""

import pytest
from test_workflow import MINUTE, Go, Note, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Misfit, Workflow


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

    app.workflow("w", earlier=list(map(code_for, orders[1:])))(code_for(orders[0]))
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


def test_edited_arguments_take_the_new_version_without_a_warning(caplog):
    assert (deployed(str, "A ccc ccc", "a bb ccc"), caplog.text) == (["A=1 ccc=2 ccc=3"], "")


def test_a_use_that_is_put_before_the_only_one_is_logged(caplog):
    kit = TestKit(app := version(str, "a"))
    with kit.hold(app.steps["price"].egress):
        kit.send("t/w", "x", Go())
        kit.deploy(version(str, "new a"))
    assert "may give a step the result of another" in caplog.text
