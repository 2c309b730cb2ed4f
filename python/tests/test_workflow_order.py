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
