from datetime import timedelta

from cart import Item, app, cart
from statefun_kafka.testing import TestKit


def test_a_new_item_replaces_the_reminder() -> None:
    kit = TestKit(app)
    kit.send(cart, "c-7", Item("tea"))
    kit.advance(timedelta(seconds=4))
    kit.send(cart, "c-7", Item("milk"))
    kit.advance(timedelta(seconds=5))
    assert [mail.value for mail in kit.published("mails")] == ["In your cart: tea, milk"]
