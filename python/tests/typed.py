"""What type checkers say of functions. They check this file; each line that has to be wrong says so, and is an error if it is not."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Never, assert_type

import statefun_kafka as sf
from statefun_kafka.client import AsyncClient, Client
from statefun_kafka.testing import AsyncTestKit, TestKit
from statefun_kafka.workflow import Cancel, Done, Result, Status, Workflow

app = sf.App("example", backlog_order="arrival")


@dataclass
class Item:
    name: str


@dataclass
class Reminder:
    pass


@dataclass
class Cart:
    names: list[str] = field(default_factory=list[str])


@app.function(topic="items")
async def cart(ctx: sf.Context[Cart], message: Item | Reminder) -> None:
    match message:
        case Item(name):
            ctx.state.names.append(name)
            ctx.cancel("reminder")
            ctx.send(cart, ctx.id, Reminder(), after=timedelta(seconds=5), token="reminder")
        case Reminder():
            ctx.publish("mails", "In your cart: " + ", ".join(ctx.state.names))


@dataclass
class Place:
    article: str


@dataclass
class Reserve:
    pass


@dataclass
class Reserved:
    done: bool


@dataclass
class Charge:
    key: str


@dataclass
class Refund:
    pass


@dataclass
class Charged:
    done: bool


@dataclass
class TooLate:
    pass


@dataclass
class Order:
    step: str = "new"
    article: str = ""


card = sf.Function[Charge | Refund]("bank/card")


@app.function(topic="orders")
async def order(ctx: sf.Context[Order], message: Place | Reserved | Charged | TooLate) -> None:
    state = ctx.state
    match state.step, message:
        case "new", Place(article):
            state.step, state.article = "reserving", article
            ctx.send(stock, article, Reserve())
            ctx.send(order, ctx.id, TooLate(), after=timedelta(minutes=1), token="late")
        case "reserving", Reserved(True):
            state.step = "charging"
            ctx.send(card, ctx.id, Charge(ctx.message.id))
        case "charging", Charged(True):
            state.step = "paid"
            ctx.cancel("late")
        case "charging", Charged(False) | TooLate():
            state.step = "refused"
            ctx.send(card, ctx.id, Refund())
        case _:
            pass


@app.function
def stock(ctx: sf.Context, message: Reserve) -> None:
    ctx.reply(Reserved(True))
    assert_type(ctx.state, None)


@app.function("more")
async def more(ctx: sf.Context[Cart], message: str | sf.Value) -> None:
    assert_type(ctx.state, Cart)
    ctx.send("any/function", ctx.id, Item("tea"))
    ctx.send(cart, ctx.id, Refund())  # type: ignore[arg-type]
    ctx.send(card, ctx.id, "text", after=timedelta(1))  # type: ignore[arg-type]
    ctx.send(cart, ctx.id, Item("tea"), at=timedelta(1))  # type: ignore[arg-type]
    ctx.request(app.service("bank", url="http://127.0.0.1/"), sf.Request(share=ctx.id))
    ctx.send(more, ctx.id, 5)  # type: ignore[arg-type]
    ctx.state.name = "x"  # type: ignore[attr-defined]
    ctx.state = Order()  # type: ignore[assignment]


@app.function  # type: ignore[arg-type]
def without_context(message: str) -> None: ...


@app.workflow(signals=Item)
async def saga(wf: Workflow, place: Place) -> None:
    reserving = wf.call(stock, "tea", Reserve(), Reserved)
    assert_type(await wf.gather(reserving, wf.receive(Item)), tuple[Reserved, Item])
    assert_type(await wf.request("bank", sf.Request()), sf.Answer)
    assert_type(await wf.call(saga, "child", place, None), None)
    wf.send(stock, "tea", Refund())  # type: ignore[arg-type]
    wf.sleep(5)  # type: ignore[arg-type]
    print((await reserving).name)  # type: ignore[attr-defined]
    return wf.restart(place)


def play() -> None:
    kit = TestKit(app)
    kit.send(cart, "c-7", Item("tea"))
    kit.send_all(cart, "c-7", Item("milk"), Reminder())
    kit.send(cart, "c-7", Place("tea"))  # type: ignore[arg-type]


async def play_async() -> None:
    kit = AsyncTestKit(app, repeat=True)
    async with kit.hold(cart):
        await kit.send(cart, "c-7", Item("tea"), topic="items")
    await kit.send(cart, "c-7", Place("tea"))  # type: ignore[arg-type]
    kit.advance(timedelta(1))  # type: ignore[unused-coroutine]


@app.step
def look_up(name: str, *, limit: int = 1) -> Item:
    return Item(name * limit)


@app.step(attempts=5, timeout=timedelta(minutes=1))
async def describe(name: str) -> Item:
    return Item(name + sf.step_key())


TOOLS: dict[str, sf.StepFunction[..., Item]] = {"look_up": look_up, "describe": describe}


@app.workflow
async def agent(wf: Workflow, name: str) -> None:
    assert_type(await wf.run(look_up, name, limit=2), Item)
    assert_type(await wf.run(describe.named("again"), name), Item)
    assert_type(await wf.run(describe.shared("tenant"), name), Item)
    assert_type(await wf.run(TOOLS[name], name), Item)
    assert_type(look_up(name), Item)
    assert_type(await describe(name), Item)
    wf.run(describe, 5)  # type: ignore[arg-type]
    wf.run(look_up)  # type: ignore[call-arg]
    look_up(5)  # type: ignore[arg-type]


@app.workflow
async def count(wf: Workflow, n: int) -> int:
    if n < 3:
        return wf.restart(n + 1)
    return n


@app.workflow(signals=(Refund, TooLate), queue=True)
async def pay(wf: Workflow, charge: Charge) -> Charged | TooLate:
    return wf.restart(charge)


@app.workflow(signals=[Refund])
async def reserve(wf: Workflow, place: Place) -> Reserved | None:
    return wf.restart(place)


async def old_code(wf: Workflow, name: str) -> str:
    return wf.restart(name)


async def new_code(wf: Workflow, place: Place) -> Reserved:
    return wf.restart(place)


async def untyped_code(wf: Workflow, place: Place) -> Any:
    return wf.restart(place)


async def mistakes_with_workflows(wf: Workflow, ctx: sf.Context, kit: TestKit) -> None:
    await wf.call(count, "a", "no number", int)  # type: ignore[arg-type]
    await wf.call(count, "a", 1, str)  # type: ignore[arg-type]
    await wf.call(pay, "a", Result(), Reserved)  # type: ignore[arg-type]
    wf.send(pay, "a", Reminder())  # type: ignore[arg-type]
    ctx.send(reserve, "a", TooLate())  # type: ignore[arg-type]
    kit.send(saga, "a", Refund())  # type: ignore[arg-type]


async def right_uses_of_workflows(wf: Workflow, classes: list[type], options: dict[str, Any]) -> sf.Function[Charge]:
    assert_type(count, sf.WorkflowFunction[int, int, Never])
    assert_type(pay, sf.WorkflowFunction[Charge, Charged | TooLate, Refund | TooLate])
    assert_type(reserve, sf.WorkflowFunction[Place, Reserved | None, Refund])
    assert_type(await wf.call(count, "a", 1, int), int)
    assert_type(await wf.call(count, "a", 1, float), float)
    assert_type(await wf.call(count, "a", sf.Value("a/b", b""), sf.Value), sf.Value)
    assert_type(await wf.call(pay, "a", Result(), Charged), Charged)
    assert_type(await wf.call(pay, "a", Status(), Status), Status)
    assert_type(await wf.call(app.workflow(untyped_code), "a", Place("tea"), Item), Item)
    await wf.call(pay, "a", Charge("k"), Charged | TooLate)
    await wf.call(pay, "a", Refund(), None)
    await wf.call(pay, "a", Cancel(), Done)
    for each in [count, pay, reserve]:
        wf.send(each, "a", Cancel())
    changed = app.workflow(earlier=[old_code])(new_code)
    assert_type(await wf.call(changed, "a", "tea", str), str)
    listed = app.workflow(signals=[Refund, Item])(new_code)
    computed = app.workflow(signals=classes)(new_code)
    unpacked = app.workflow(**options)(new_code)
    subscribed = app.workflow(signal_topics={"items": Item})(new_code)
    wf.send(listed, "a", Item("tea"))
    wf.send(computed, "a", Item("tea"))
    wf.send(unpacked, "a", Item("tea"))
    wf.send(subscribed, "a", Item("tea"))
    return pay


def annotations_that_mix_workflows(kit: TestKit, is_paid: bool) -> list[sf.Function]:
    to: sf.Function = saga
    if is_paid:
        to = reserve
    kit.send(to, "a", Place("tea"))
    messages: list[Place | Refund] = [Place("tea"), Refund()]
    for message in messages:
        kit.send(reserve, "a", message)
    workflows: list[sf.Function] = [saga, reserve]
    return workflows


async def uses_of_the_client(client: Client, async_client: AsyncClient, card: sf.Function[Charge]) -> None:
    run = client.workflow(reserve, "a")
    assert_type(run.start(Place("tea")).result(), Reserved | None)
    assert_type(await async_client.workflow(count, "a").call(1), int)
    assert_type(client.call(card, "a", Charge("k"), Charged), Charged)
    client.call(card, "a", Charge("k"), Charged | TooLate)
    client.runs(app.workflow(web=True)(new_code), state="failed")
    run.signal(Refund(), key=7)
    assert_type(run.status().state, str)  # A Literal would refuse a fake that is built from a str.
    run.start(Refund())  # type: ignore[arg-type]
    run.signal(Place("tea"))  # type: ignore[arg-type]
    client.send(card, "a", Refund())  # type: ignore[arg-type]


@dataclass
class Shelves:
    counts: sf.Map[str, int] = field(default_factory=sf.Map[str, int])
    items: sf.Map[tuple[str, int], Item] = field(default_factory=sf.Map[tuple[str, int], Item])


def reads_of_item(item: Item) -> dict[str, list[str | sf.Range]]:
    return {"counts": [item.name], "items": [sf.Range(prefix=(item.name,), limit=10)]}


@app.function(prefetch={Item: reads_of_item})
async def shelves(ctx: sf.Context[Shelves], item: Item) -> None:
    counts = ctx.state.counts
    assert_type(counts.get(item.name), int | None)
    assert_type(counts.pop(item.name, 0), int)
    assert_type(counts.get_many([item.name]), dict[str, int])
    assert_type(ctx.state.items.range(stop=("tea",), limit=1), list[tuple[tuple[str, int], Item]])
    ctx.state.counts = sf.Map()
    counts[1] = 1  # type: ignore[index]
    counts["tea"] = "many"  # type: ignore[assignment]
    counts.range()  # type: ignore[call-arg]
    len(counts)  # type: ignore[arg-type]


@dataclass
class Count:
    items: int = 0

    def add(self, item: Item) -> None:
        self.items += 1


@app.window(size=timedelta(hours=1))
async def hourly(ctx: sf.Context, window: sf.Window[Count]) -> None:
    assert_type(window.value, Count)
    ctx.send(hourly, "all", Item("tea"))
    ctx.send(hourly, "all", Reminder())  # type: ignore[arg-type]
