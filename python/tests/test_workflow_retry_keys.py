"""A retry promises only the keys that its preview has placed. It goes on without them only if asked to."""

import json

import pytest
from test_workflow_changes import order_class
from test_workflow_fixes import CHECKS, Shop

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Retry, Workflow

PREVIEW = sf.Address("statefun.workflow/preview", "x")


class NumberedShop(Shop):
    def earlier(self, codes):
        return {}


def parses(rest):
    """A fix whose new step has a result for which no placeholder can stand in."""
    return lambda rows: rest if json.loads(str(rows))[1] else ""


def preview(shop, fix, **options):
    shop.kit.deploy(shop.app(fix))
    shop.kit.send("t/w", "x", Retry(**options), sender=PREVIEW)
    assert (shop.state(), len(shop.keys["card"])) == ("failed", 1)
    (reply,) = shop.kit.sent(PREVIEW.function)
    return json.loads(reply.message.data)


UNPLACED = [[parses("pay:card@deposit")], [parses("pay:card")], "pay:fee pay:card2", "pay:fee pay:card2@deposit", "create"]
UNPLACED += ["create pay:card2 find", "pay:card2", ["pay:fee", parses("pay:card")]]


@pytest.mark.parametrize("shop_of", [Shop, NumberedShop])
@pytest.mark.parametrize("fix", UNPLACED)
def test_a_key_that_may_change_has_to_be_accepted(fix, shop_of, caplog):
    shop = shop_of("pay:card")
    assert preview(shop, fix) == {"keysMayChange": ["run pay"], "needsAcceptance": True}
    with pytest.raises(ValueError, match="has refused"):
        shop.kit.retry("t/w", "x")
    assert '"run pay" was attempted, and gets another idempotency key' in caplog.text
    assert preview(shop, fix, accept_key_change=True) == {"keysMayChange": ["run pay"]}
    assert preview(shop, fix, new_key=True) == {}
    shop.kit.retry("t/w", "x", accept_key_change=True)
    assert shop.state() == "done"


@pytest.mark.parametrize(
    "fix",
    ["pay:card", "pay:fee pay:card@deposit", ["pay:card", parses("pay:rest")]]
    + [[lambda rows, check=CHECKS[name]: "pay:card@deposit" if check(rows) else ""] for name in ("false", "sum", "several", "unpacks")],
)
def test_a_placed_step_keeps_its_key(fix):
    shop = NumberedShop("pay:card")
    assert preview(shop, fix) == {}
    shop.kit.retry("t/w", "x")
    first, second = shop.keys["card"]
    assert first == second


def test_the_failed_step_keeps_its_key_if_its_class_has_only_got_a_field():
    def version(**fields):
        app, order = sf.App("t"), order_class("dataclass", **fields)

        @app.step
        def pay(order: order) -> None:
            keys.append(sf.step_key())
            raise Failed("declined")

        @app.workflow("w")
        async def code(wf: Workflow, cents: int) -> None:
            await wf.run(pay, order(cents=cents))

        return app

    keys, kit = [], TestKit(version(cents=0))
    kit.send("t/w", "x", 5)
    kit.deploy(version(cents=0, tip=0))
    kit.retry("t/w", "x")
    assert keys == [keys[0]] * 2


def test_the_preview_tells_of_other_refusals():
    assert "fits no version" in preview(Shop("find pay:card"), "create pay:card")["refusal"]
