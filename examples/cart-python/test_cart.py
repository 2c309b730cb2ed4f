from datetime import timedelta

from cart import Item, app, cart
from statefun_kafka.testing import Record, TestKit


def test_a_new_item_replaces_the_reminder() -> None:
    kit = TestKit(app)
    kit.send(cart, "c-7", Item("tea"))
    kit.advance(timedelta(seconds=4))
    kit.send(cart, "c-7", Item("milk"))
    kit.advance(timedelta(seconds=5))
    assert kit.published("mails") == [Record("c-7", "In your cart: tea, milk")]
