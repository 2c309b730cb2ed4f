"""Uses the workflow shop/flight of testdata/travel through Python's client, and prints what it gets."""

import sys
from dataclasses import dataclass

import statefun_kafka as sf
from hotel import SoldOut, Ticket, Wish
from statefun_kafka.client import Client, Refused, RunCancelled
from statefun_kafka.workflow import Workflow

app = sf.App("shop")


@dataclass
class Seat:
    row: int


@app.workflow(signals=[Seat], web=True, read=["status"] if sys.argv[3] == "read" else [])
async def flight(wf: Workflow, wish: Wish) -> Ticket:
    """Gives the client the types. No server has this code."""
    raise NotImplementedError


with Client(app, sys.argv[1], admin_url=sys.argv[2], admin_token=sys.argv[4], timeout=60) as client:
    prefix = sys.argv[3]
    run = client.workflow(flight, prefix + "/1")
    print(run.status().state)
    run.start(Wish("wait"))
    while (status := run.status()).shown is None:
        pass
    print(status.state, status.waits, status.shown, status.version)
    print([(each.state, each.waits) for each in client.runs(flight, prefix=prefix)])
    try:
        run.start(Wish("another"))
    except Refused as error:
        print("refused", error.status)
    run.signal(Seat(7))
    print(run.result(), run.status().state)

    run = client.workflow(flight, prefix + "/2")
    try:
        run.call(Wish("sold out"))
    except SoldOut as error:
        print("SoldOut:", error, "/", run.status().state)

    run = client.workflow(flight, prefix + "/3").start(Wish("wait"))
    run.cancel(again=False)
    try:
        run.result()
    except RunCancelled:
        print(run.status().state)
