"""The application of the production day, in all its editions.

Each edition raises the fee, reads one more topic with a new class, and adds a field to the
argument of a step. EDITIONS lists the editions of all releases up to this one: "1 2 1" is the
third release, which goes back to the first edition.

Steps write their effects to effects.jsonl, and the test steers them with files beside it.
"""

import asyncio
import json
import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import astuple, dataclass, make_dataclass
from datetime import timedelta
from functools import reduce
from operator import or_
from pathlib import Path
from typing import Any

import django
import statefun_kafka as sf
from django.conf import settings
from django.db import Error, connection, models
from statefun_kafka.workflow import Failed, Timeout, Workflow

EDITIONS = [int(word) for word in os.environ["EDITIONS"].split()]
EDITION = EDITIONS[-1]

DATABASE = {"HOST": "127.0.0.1", "PORT": os.environ["DATABASE_PORT"], "USER": "postgres", "NAME": "postgres"}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **DATABASE}})
django.setup()

app = sf.App("shop", backlog_order="arrival")


def effect(step: str, order: str, **amounts: int) -> None:
    line = {"step": step, "order": order, "key": sf.step_key(), "server": os.getpid(), **amounts}
    with Path("effects.jsonl").open("a") as file:
        file.write(json.dumps(line) + "\n")


def steered(name: str) -> bool:
    return Path(name).exists()


@dataclass
class Entry:
    id: str
    cents: int


@dataclass
class Reminder:
    id: str
    balance: int


@dataclass
class Account:
    balance: int = 0


# The first edition reads no topic, so its module has no ingress that could name the cluster.
PAYMENTS = {f"payments-{n}": make_dataclass(f"Payment{n}", [("id", str), ("cents", int)]) for n in range(2, EDITION + 1)}
AccountMessage = reduce(or_, PAYMENTS.values(), Entry | Reminder)


@app.function(topic=PAYMENTS)
async def account(ctx: sf.Context[Account], message: AccountMessage) -> None:
    if isinstance(message, Reminder):
        ctx.send(mailer, message.id, f"your balance was {message.balance}")
        return
    ctx.state.balance += message.cents
    ctx.publish("out", Entry(message.id, ctx.state.balance), key=f"ledger/{ctx.id}")
    ctx.send(account, ctx.id, Reminder(message.id, ctx.state.balance), after=timedelta(seconds=1))


@app.function
async def mailer(ctx: sf.Context, message: str) -> None:
    ctx.publish("out", message, key=f"mail/{ctx.id}")


@dataclass
class Profile:
    owner: str = ""


@app.function(web=[Profile], read=["owner"])
async def profile(ctx: sf.Context[Profile], message: Profile) -> None:
    ctx.state = message
    ctx.reply(message)


@dataclass
class Place:
    cents: int
    extra: str = ""


@dataclass
class Return:
    pass


class Booking(models.Model):
    key = models.TextField(primary_key=True)
    order = models.TextField()

    class Meta:
        app_label = os.environ["SITE"]


Voucher = make_dataclass("Voucher", [(f"bonus_{n}", int, 0) for n in range(1, max(EDITIONS) + 1)])


@app.step
def charge(order: str, cents: int) -> None:
    effect("charge", order, cents=cents)


@app.step
async def refund(order: str, cents: int) -> None:
    effect("refund", order, cents=cents)


@app.step
async def grant(order: str, voucher: Voucher, asked: int) -> None:
    effect("grant", order, cents=sum(astuple(voucher)), asked=asked)


@app.step(attempts=20, concurrent=10)
def book(order: str) -> int:
    effect("book", order)
    database_is_back = steered("database-is-back")
    try:
        Booking.objects.get_or_create(key=sf.step_key(), order=order)
        return Booking.objects.filter(order=order).count()
    except Error:
        effect("book:stale" if database_is_back else "book:failed", order)
        raise


@app.step
async def pack(order: str) -> str:
    """Is slow enough that most restarts meet an attempt."""
    effect("pack", order)
    await asyncio.sleep(1.5)
    return f"parcel {order}"


@app.step(attempts=1, concurrent=1)
def engrave(order: str) -> str:
    effect("engrave", order)
    while steered("engraver-is-busy"):
        time.sleep(0.1)
    return "engraved"


@app.step(attempts=1, losses=2)
def scan(order: str) -> str:
    effect("scan", order)
    if steered("scanner-crashes"):
        os.kill(os.getpid(), signal.SIGKILL)
    raise Failed("the picture cannot be read")


EXTRAS = {"pack": pack, "engrave": engrave, "scan": scan}


def order_of(edition: int) -> Callable[..., Any]:
    async def order(wf: Workflow, place: Place) -> None:
        price = place.cents + 1000 * edition
        await wf.run(charge, wf.id, price)
        await wf.run(grant, wf.id, Voucher(*[100] * edition), 100 * edition)
        rows = await wf.run(book, wf.id)
        wf.send(account, wf.id, Entry(wf.id, place.cents))
        try:
            extra = await wf.run(EXTRAS[place.extra], wf.id) if place.extra else "none"
        except Failed:
            extra = "failed"
        with wf.timeout(timedelta(days=14)):
            await wf.receive(Return)
        await wf.sleep(timedelta(milliseconds=100))
        await wf.run(refund, wf.id, price)
        with suppress(Timeout), wf.timeout(timedelta(milliseconds=100)):
            await wf.receive(Return)
            extra = "returned twice"  # After the end of the run, the client would be refused.
        wf.publish("out", {"cents": place.cents, "rows": rows, "extra": extra}, key=f"receipt/{wf.id}")

    order.__name__ = order.__qualname__ = f"order_{edition}"
    return order


EARLIER = {n: order_of(n) for n in reversed(EDITIONS) if n != EDITION}
app.workflow("order", signals=[Return], web=[Place, Return], version=EDITION, earlier=EARLIER)(order_of(EDITION))

if __name__ == "__main__":
    with connection.schema_editor() as editor:
        editor.create_model(Booking)
