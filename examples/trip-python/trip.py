"""A trip: seats on all flights at once, a person's approval, a bank, and undoing it all if anything fails or the customer cancels."""

from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Failure, Result, Status, Workflow

app = sf.App("travel", backlog_order="arrival")  # a person approves what the run has shown, which takes real time
bank = app.service("bank", url="${BANK_URL:-http://127.0.0.1:8001/}")


@dataclass
class Book:
    flights: list[str]
    cents: int


@dataclass
class Approve:
    by: str


@dataclass
class Ticket:
    seats: list[int]
    charge: str


@dataclass
class Hold:
    trip: str


@dataclass
class Free:
    trip: str


@app.workflow(topic="trips", signal_topics={"approvals": Approve}, web=[Book, Approve, Status, Result, Cancel])
async def trip(wf: Workflow, book: Book) -> Ticket:
    """One run for each trip."""
    paid = ""
    try:
        seats = await wf.gather(*(wf.call(flight, each, Hold(wf.id), int) for each in book.flights))
        if book.cents > 100_000:
            wf.show({"needs": "approval"})
            with wf.timeout(timedelta(days=2)):
                await wf.receive(Approve)
            wf.show(None)
        paid = await charge(wf, book.cents)
        wf.publish("tickets", ticket := Ticket(seats, paid))
        return ticket
    finally:
        if not paid:
            for each in book.flights:
                wf.send(flight, each, Free(wf.id))


async def charge(wf: Workflow, cents: int) -> str:
    """Parts of a workflow are plain coroutines."""
    charging = wf.request(bank, sf.Request(path="charges", json={"trip": wf.id, "cents": cents}))
    try:
        answer = await charging
    except Cancelled:  # while the bank is being asked: see what it says, and undo that
        if (await charging).status == 201:
            await wf.request(bank, sf.Request(path="refunds", json={"trip": wf.id}))
        raise
    if answer.status != 201:
        raise Failed(f"the bank says {answer.status or answer.error}")
    return str(answer.json["id"])


@dataclass
class Seats:
    held: dict[str, int] | None = None
    next: int = 1


@app.function
async def flight(ctx: sf.Context[Seats], message: Hold | Free) -> None:
    """One address for each flight. It knows nothing of workflows, except for the reply that raises Failed there."""
    state, held = ctx.state, ctx.state.held or {}
    if isinstance(message, Free):
        held.pop(message.trip, None)
    elif ctx.id.startswith("full"):
        ctx.reply(Failure(f"{ctx.id} is full"))
    else:
        held[message.trip] = state.next
        ctx.reply(state.next)
        state.next += 1
    state.held = held or None
