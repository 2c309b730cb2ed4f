"""A workflow whose second release raises a fee, and gives the argument of its step a new field."""

import os
from dataclasses import dataclass

import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

NAME, IS_NEW = os.environ["APPLICATION"], os.environ["RELEASE"] == "2"
app = sf.App(NAME, backlog_order="arrival")


@dataclass
class Book:
    pass


@dataclass
class Refund:
    pass


@dataclass
class Payment:
    cents: int
    if IS_NEW:
        tax: int = 0


@app.step
def pay(payment: Payment) -> int:
    return sum(vars(payment).values())


async def book(wf: Workflow, fee: Payment) -> None:
    wf.publish(f"{NAME}-receipts", str(await wf.run(pay, fee)), key=f"{wf.id} charged")
    await wf.receive(Refund)
    wf.publish(f"{NAME}-receipts", str(await wf.run(pay, fee)), key=f"{wf.id} refunded")


async def booking_1(wf: Workflow, start: Book) -> None:
    await book(wf, Payment(1000))


async def booking_2(wf: Workflow, start: Book) -> None:
    await book(wf, Payment(2000, tax=400))


options = {"version": 2, "earlier": [booking_1]} if IS_NEW else {}
app.workflow("booking", topic=f"{NAME}-items", signal_topics={f"{NAME}-payments": Refund}, **options)(booking_2 if IS_NEW else booking_1)
