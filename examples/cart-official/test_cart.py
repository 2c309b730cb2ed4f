"""Tests of the cart without a worker: the function is called with a context that records what it does."""

import unittest
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

from cart import ITEM, REMINDER, call, cart
from statefun import Context, Message, message_builder
from statefun.request_reply_pb2 import ToFunction


def item(name: str) -> Message:
    return message_builder("example/cart", "c-7", value={"name": name}, value_type=ITEM)


class CartTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        self.context = Mock(spec=Context, storage=SimpleNamespace(names=None))
        self.context.address.id = "c-7"

    async def test_each_item_replaces_the_reminder(self) -> None:
        await cart(self.context, item("tea"))
        await cart(self.context, item("milk"))
        self.assertEqual(self.context.storage.names, ["tea", "milk"])
        self.context.cancel_delayed_message.assert_called_with("reminder")
        delay, reminder, token = self.context.send_after.call_args.args
        self.assertEqual((delay.total_seconds(), reminder.target_id, token), (5, "c-7", "reminder"))

    async def test_the_reminder_names_the_items(self) -> None:
        await cart(self.context, item("tea"))
        await cart(self.context, message_builder("example/cart", "c-7", value={}, value_type=REMINDER))
        mail = self.context.send_egress.call_args.args[0]
        self.assertEqual(mail.typename, "example/mails")
        self.assertIn(b"In your cart: tea", mail.raw_value())

    async def test_a_message_of_another_type_is_an_error(self) -> None:
        with self.assertRaisesRegex(TypeError, "io.statefun.types/string"):
            await cart(self.context, message_builder("example/cart", "c-7", str_value="tea"))

    async def test_the_worker_gets_the_text_of_an_exception(self) -> None:
        request = ToFunction()
        request.invocation.target.namespace, request.invocation.target.type, request.invocation.target.id = "example", "cart", "c-7"
        request.invocation.state.add(state_name="names")
        request.invocation.invocations.add().argument.typename = "example/Other"
        with self.assertLogs():
            answer = await call(Mock(read=AsyncMock(return_value=request.SerializeToString())))
        self.assertEqual((answer.status, answer.text), (500, "TypeError: a cart takes no message of type example/Other"))


if __name__ == "__main__":
    unittest.main()
