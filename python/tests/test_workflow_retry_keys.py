"""A retry promises only the keys that its preview has placed. It goes on without them only if asked to."""

import json

import pytest
from test_workflow_fixes import CHECKS, Shop

import statefun_kafka as sf
from statefun_kafka.workflow import Retry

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
UNPLACED += ["create pay:card2 find"]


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
    ["pay:card", "pay:card2", "pay:fee pay:card@deposit", ["pay:card", parses("pay:rest")]]
    + [[lambda rows, check=CHECKS[name]: "pay:card@deposit" if check(rows) else ""] for name in ("false", "sum", "several", "unpacks")],
)
def test_a_placed_step_keeps_its_key(fix):
    shop = NumberedShop("pay:card")
    assert preview(shop, fix) == {}
    shop.kit.retry("t/w", "x")
    first, second = shop.keys["card"] + shop.keys["card2"]
    assert first == second


def test_other_arguments_before_an_exception_are_allowed_without_a_promise():
    assert preview(NumberedShop("pay:card"), ["pay:fee", parses("pay:card")]) == {"keysMayChange": ["run pay"]}


def test_the_preview_tells_of_other_refusals():
    assert "fits no version" in preview(Shop("find pay:card"), "create pay:card")["refusal"]
