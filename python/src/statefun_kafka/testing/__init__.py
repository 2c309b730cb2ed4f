"""Runs functions in a test, without a worker, Kafka or a network.

::

    kit = TestKit(app)
    kit.send(greeter, "Ada", "hello")
    kit.advance(timedelta(days=1))
    assert kit.published("greetings") == [Record("Ada", "Hello Ada"), Record("Ada", "We miss you")]

The functions are called by the code that serves them, with requests as a worker writes them.
"""

from ._async_kit import AsyncTestKit
from ._kit import TestKit
from ._outputs import DeadLetter, Record, SentMessage, SentRequest
from ._refusals import Deployment
from ._web import Response

__all__ = ["AsyncTestKit", "DeadLetter", "Deployment", "Record", "Response", "SentMessage", "SentRequest", "TestKit"]
