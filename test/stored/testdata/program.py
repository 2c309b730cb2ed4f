"""The Python functions of the archives. RELEASE chooses those that a release could run."""

import dataclasses
import enum
import inspect
import os
import pickle
import sqlite3
import urllib.error
import urllib.request
import uuid
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any

import msgspec
import pydantic
import statefun_kafka as sf

RELEASE = int(os.environ["RELEASE"])
RECORDING = bool(os.environ.get("RECORDING"))
SOON, CENTURY = timedelta(minutes=2), timedelta(days=36500)
MOMENT = datetime(2026, 1, 31, 10, 0, 4, 120_000, tzinfo=UTC)

# Today's SDK needs the order for each archive, and the SDKs of early releases do not know it.
app = sf.App("py", **({"backlog_order": "arrival"} if "backlog_order" in inspect.signature(sf.App).parameters else {}))
bank = app.service("bank", url="http://bank.invalid/", max_attempts=1000, give_up_after=CENTURY) if RELEASE >= 4 else "plain/bank"


class Color(enum.Enum):
    RED = "red"


@dataclass
class Item:
    name: str
    cents: int = 0


@dataclass
class Cart:
    items: list[Item]
    since: datetime
    color: Color
    price: Decimal
    photo: bytes
    note: str | None = None


class Card(msgspec.Struct, tag=True, rename="camel", omit_defaults=True):
    last_digits: str
    limit: int = 0


class Cash(msgspec.Struct, tag=True):
    coins: tuple[int, ...]


class Wallet(msgspec.Struct):
    means: list[Card | Cash]
    owner: uuid.UUID


class Street(pydantic.BaseModel):
    name: str


class Person(pydantic.BaseModel):
    first_name: str = pydantic.Field(alias="firstName")
    born: date
    street: Street


CART = Cart([Item("tea", 250), Item("milk")], MOMENT, Color.RED, Decimal("2.50"), b"\x00\xff")
WALLET = Wallet([Card("1234", 500), Cash((1, 2))], uuid.UUID(int=7))
PERSON = Person(firstName="Ada", born=date(1815, 12, 10), street=Street(name="St James's Square"))
SIMPLE = ["", "Grüße 🍵", "long " * 1000, 0, -1, 2**63 - 1, 0.0, -2.5, 1e300, False, True, b"", b"\x00\xff"]
OTHERS = [MOMENT, MOMENT.date(), timedelta(days=1, microseconds=5), Decimal("2.50"), uuid.UUID(int=7), Color.RED, Card("1234")]
VALUES: list[tuple[Any, Any]] = [
    *((type(value), value) for value in [*SIMPLE, *OTHERS, CART, WALLET, PERSON]),
    (list[int], []),
    (list[Item], [Item("tea", 250)]),
    (set[int], {1, 2}),
    (tuple[str, float], ("tea", 1.0)),
    (dict[str, list[bool]], {"a": [True]}),
    (dict[int, str], {7: "tea"}),
    (Card | Cash, Cash((5,))),
    (int | str, "7"),
]
ANY_CLASS = pydantic.ConfigDict(arbitrary_types_allowed=True)
FIELDS = [(f"value_{i}", of | None, None) for i, (of, _) in enumerate(VALUES)]


def compare(read: Any, written: Any) -> str:
    """The texts must be equal too, because to Python 1, 1.0 and True are."""
    return "equal" if read == written and repr(read) == repr(written) else f"{read!r} for {written!r}"


def add_holder(name: str, holder: Any) -> None:
    @app.function(name, topic="py-values")
    def values(ctx: sf.Context[holder], command: str) -> None:
        if command == "store":
            for (name, _, _), (_, value) in zip(FIELDS, VALUES, strict=True):
                setattr(ctx.state, name, value)
        ctx.publish("output", compare([getattr(ctx.state, name) for name, _, _ in FIELDS], [value for _, value in VALUES]))


add_holder("dataclass", dataclasses.make_dataclass("Kept", FIELDS))
add_holder("struct", msgspec.defstruct("Kept", FIELDS))
add_holder("model", pydantic.create_model("Kept", __config__=ANY_CLASS, **{name: (of, None) for name, of, _ in FIELDS}))


@dataclass
class Settings:
    small: Annotated[int, sf.State(type="io.statefun.types/int")] = 0
    renamed: Annotated[Item | None, sf.State(type="other/Item", name="older")] = None
    brief: Annotated[str, sf.State(expire_after_write=SOON)] = ""


@app.function(topic="py-commands")
def script(ctx: sf.Context[Settings], message: str | Cart | Wallet | Person | sf.Answer) -> None:
    match message:
        case "remember":
            ctx.state.small, ctx.state.renamed, ctx.state.brief = -7, Item("tea"), "brief"
        case "recall":
            ctx.publish("output", f"{ctx.state.small} {ctx.state.renamed} [{ctx.state.brief}]")
        case "remind":
            for value in CART, WALLET, PERSON:
                when = {"at": ctx.now() + SOON} if RELEASE >= 4 and value is PERSON else {"after": SOON}
                ctx.send(script, ctx.id, value, headers={"by": "Grace"}, **when)
            ctx.publish("output", "set")
        case "pay":
            ctx.request(bank, sf.Request(path=ctx.id, tag=CART))
        case sf.Answer():
            ctx.publish("output", f"paid {message.status}, {compare(message.tag_as(Cart), CART)}")
        case _:
            written = {Cart: CART, Wallet: WALLET, Person: PERSON}[type(message)]
            ctx.publish("output", f"{compare(message, written)} {ctx.message.headers}")


@dataclass
class Jar:
    pickled: bytes = b""


@app.function(topic="py-pickles")
def pickles(ctx: sf.Context[Jar], command: str) -> None:
    values = [sf.Address("py/script", "ada"), sf.Request(path="pay")]
    if command == "store":
        ctx.state.pickled = pickle.dumps(values)
    ctx.publish("output", compare(pickle.loads(ctx.state.pickled), values))


if RELEASE >= 4:
    from statefun_kafka.workflow import Failed, Workflow

    @dataclass
    class Claim:
        story: str

    @dataclass
    class Approval:
        by: str

    KEEP = {"keep": CENTURY} | ({"keep_failed": CENTURY} if RELEASE >= 5 else {})

    @dataclass
    class Clock:
        has_ticked: bool = False

    @app.function
    def clock(ctx: sf.Context[Clock], tick: sf.Tick) -> None:
        """The schedule has one tick in each year that the archive has lived."""
        if not ctx.state.has_ticked:
            ctx.publish("output", str(int(tick.time.timestamp())))
        ctx.state.has_ticked = True

    @app.workflow(signal_topics={"py-approvals": Approval}, **KEEP)
    async def approval(wf: Workflow, number: str) -> str:
        with wf.timeout(wf.now() + CENTURY):
            wf.publish("output", "asked", key=f"{wf.id} child")
            return (await wf.receive(Approval)).by

    @app.workflow(topic="py-claims", **KEEP)
    async def refund(wf: Workflow, claim: Claim) -> None:
        """The story says what the run waits for when the recording ends."""
        number = f"{wf.uuid()} {wf.random().random()}" + (await wf.run(draw) if RELEASE >= 5 else "")
        wf.publish("output", number)
        match claim.story:
            case "child":
                await wf.call(approval, wf.id, number, str)
            case "sleep":
                await wf.sleep(SOON)
            case "request":
                await wf.request(bank, sf.Request(path=wf.id))
                await wf.request(bank, sf.Request(path=f"{wf.id}/later"))
            case "step":
                await wf.run(pay, wf.id)
                await wf.run(pay, f"{wf.id}/later")
            case "pages":
                await wf.gather(*(wf.run(echo, f"{i}" * 2000) for i in range(10)))
                await wf.run(pay, wf.id)
        wf.publish("output", f"{number} done")


if RELEASE >= 5:

    @app.step
    def draw() -> str:
        """A second execution would give another number."""
        return str(uuid.uuid4())

    @app.step
    def echo(text: str) -> str:
        return text

    @app.step
    def pay(path: str, attachment: str = "") -> None:
        request = urllib.request.Request(f"{os.environ['BANK']}/{path}", method="POST", headers={"Idempotency-Key": sf.step_key()})
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
        except urllib.error.HTTPError as error:
            raise (Failed("declined") if error.code == 402 else sf.Busy(after=SOON)) from None

    @app.workflow(topic=sf.Topic("large-claims", id="story"), **KEEP)
    async def large(wf: Workflow, claim: Claim) -> None:
        """The request of the step fits into no single row."""
        await wf.run(pay, wf.id, "x" * (2 << 20))
        wf.publish("output", "paid")

    @app.workflow(topic="saga-claims", **KEEP)
    async def saga(wf: Workflow, claim: Claim) -> None:
        number = await wf.run(draw)
        wf.publish("output", number)
        try:
            await wf.run(pay, f"{wf.id}/declined")
        except Failed:
            await wf.run(echo, "undone")
            raise
        await wf.run(pay, wf.id)
        wf.publish("output", f"{number} done")


if RELEASE >= 6:

    async def first_booking(wf: Workflow, claim: Claim) -> None:
        wf.publish("output", "the first version")

    @app.workflow(topic="py-bookings", version=2, earlier=[first_booking], **KEEP)
    async def booking(wf: Workflow, claim: Claim) -> None:
        await wf.run(pay, wf.id)
        wf.publish("output", "the second version")

    @dataclass
    class Shelf:
        items: sf.Map[str, Item] = field(default_factory=sf.Map)
        loans: Annotated[sf.Map[tuple[int, str], bool], sf.State(expire_after_write=SOON)] = field(default_factory=sf.Map)

    @app.function(topic="py-books")
    def maps(ctx: sf.Context[Shelf], name: str) -> None:
        """Adds an entry, and says what the maps had before."""
        items, loans = ctx.state.items.range(limit=10), ctx.state.loans.range(limit=10)
        ctx.publish("output", f"{items} {loans}")
        ctx.state.items[name] = Item(name, len(items))
        ctx.state.loans[-len(items), name] = True


if RELEASE >= 7:

    @dataclass
    class Fare:
        time: datetime
        tip: int

    @dataclass
    class Tips:
        cents: int = 0

        def add(self, fare: Fare) -> None:
            self.cents += fare.tip

    @app.window(topic="py-fares", size=timedelta(days=1), time=lambda fare: fare.time, grace=timedelta(milliseconds=1), keep=CENTURY)
    def driver(ctx: sf.Context, window: sf.Window[Tips]) -> None:
        ctx.publish("output", f"day {window.start.day}: {window.value.cents}, revision {window.revision}")


if RELEASE >= 8:

    @app.batch(topic="py-entries")
    def ledger(ctx: sf.Context, records: list[sf.Record[str]]) -> None:
        """Says how many rows each record has. In a recording, the database commits and the call fails."""
        with closing(sqlite3.connect(os.path.join(os.environ["FILES"], "ledger.db"), timeout=60)) as db:
            with sf.once(db, records) as new:
                db.execute("CREATE TABLE IF NOT EXISTS entries (entry text)")
                db.executemany("INSERT INTO entries VALUES (?)", [(record.value,) for record in new])
            if RECORDING:
                raise OSError("the answer is lost")
            for record in records:
                (rows,) = db.execute("SELECT count(*) FROM entries WHERE entry = ?", (record.value,)).fetchone()
                ctx.publish("output", f"{rows} row", key=record.value)
