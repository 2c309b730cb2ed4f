"""The random numbers of a message."""

import random

import statefun_kafka as sf
from statefun_kafka.testing import TestKit


def test_each_message_has_the_numbers_of_its_own_id():
    app, drawn = sf.App("dice"), {}

    @app.function(topic="throws")
    async def dice(ctx: sf.Context, message: str) -> None:
        drawn[ctx.message.id] = [ctx.random().random(), ctx.random().random()]

    kit = TestKit(app)
    kit.send(dice, "ada", "first")
    kit.send(dice, "ada", "second")

    assert len(drawn) == 2
    for id, numbers in drawn.items():
        # A repeated call must draw the same numbers, also on a server of another release.
        seeded = random.Random(id)
        assert numbers == [seeded.random(), seeded.random()]
