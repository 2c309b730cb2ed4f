"""The functions of calls_test.go. They must run on the package of each release since 0.5.0."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from decimal import Decimal

import statefun_kafka as sf
from statefun_kafka.workflow import Cancel, Failed, Result, Retry, Timeout, Workflow

MOMENT, HOUR = timedelta(milliseconds=50), timedelta(hours=1)

app = sf.App("shop")


@dataclass
class Order:
    story: str
    price: Decimal = Decimal("1.10")


@dataclass
class Sale:
    cents: int


@dataclass
class Stock:
    sold: list[Order] = field(default_factory=list)


class Declined(Failed):
    pass


@app.function
def stock(ctx: sf.Context[Stock], order: Order) -> None:
    ctx.state.sold.append(order)
    ctx.publish("sold", order)
    ctx.send(stock, "reminder", order, after=HOUR)
    ctx.reply(len(ctx.state.sold))


@app.step(attempts=2)
async def charge(order: Order) -> Order:
    if order.story == "declined":
        raise Declined("no credit")
    if order.story == "broken":
        raise OSError("the bank is down")
    return order


@app.step(attempts=1, timeout=MOMENT)
async def hang() -> None:
    await asyncio.Event().wait()


@app.workflow(web=Order, signals=[Sale], keep_steps=True)
async def order(wf: Workflow, start: Order) -> Order:
    wf.show({"number": str(wf.uuid())})
    match start.story:
        case "refused":
            raise Declined("at once")
        case "restarted":
            await wf.sleep(MOMENT)
            return wf.restart(Order("paid"))
        case "long":  # Its journal gets pages.
            await wf.gather(*(wf.run(charge, Order("x" * 900)) for _ in range(6)), limit=2)
        case "hanging":
            await wf.run(hang)
        case "late":
            with suppress(Timeout), wf.timeout(MOMENT):
                await wf.receive(Sale)
        case "expired":
            with wf.timeout(MOMENT):
                await wf.receive(Sale)
        case "waiting":
            with wf.timeout(HOUR):
                await wf.receive(Sale)
    try:
        return await wf.run(charge, start)
    finally:
        wf.publish("orders", await wf.call(stock, "tea", start, int))


@app.workflow(queue=True)
async def queue(wf: Workflow, start: Order) -> None:
    raise Declined(start.story)


@app.workflow(web=Order, signals=[Sale])
async def day(wf: Workflow, start: Order) -> str:
    """Makes all other calls."""

    async def ask(to: sf.Function, id: str, message: object) -> None:
        with suppress(Failed):
            await wf.call(to, id, message, Order)

    for id, message in ("signalled", Sale(1)), ("cancelled", Cancel()):
        wf.send(order, id, Order("waiting"))
        await wf.sleep(MOMENT)
        wf.send(order, id, message)
        await ask(order, id, Result())
    stories = "paid", "declined", "broken", "refused", "restarted", "long", "hanging", "late", "expired"
    await wf.gather(*(ask(order, each, Order(each)) for each in stories), *(ask(queue, "one", Order(each)) for each in "abc"))
    wf.send(order, "broken", Retry(force=True))
    await ask(order, "broken", Result())
    for cents in 1, 2:
        wf.send("go/till", "one", Sale(cents))
        await wf.receive(Sale)
    return "closed"
