"""A shopping cart that sends a reminder when nothing was added to it for five seconds."""

from dataclasses import dataclass, field
from datetime import timedelta

import statefun_kafka as sf

app = sf.App("example", backlog_order="time")


@dataclass
class Item:
    name: str


@dataclass
class Reminder:
    pass


@dataclass
class Cart:
    names: list[str] = field(default_factory=list)


@app.function(topic="items")
async def cart(ctx: sf.Context[Cart], message: Item | Reminder) -> None:
    match message:
        case Item(name):
            ctx.state.names.append(name)
            ctx.cancel("reminder")  # a new item replaces the reminder that waits
            ctx.send(cart, ctx.id, Reminder(), after=timedelta(seconds=5), token="reminder")
        case Reminder():
            ctx.publish("mails", "In your cart: " + ", ".join(ctx.state.names))
