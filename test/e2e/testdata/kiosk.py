"""An application whose releases and settings come from the environment, with each kind of declaration."""

import os
from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf

NAME = os.environ["APPLICATION"]
app = sf.App(NAME, origins="https://Shop.example.com:443/")
app.service("bank", url=os.environ.get("BANK_URL", "http://127.0.0.1:1/live-secret/"))
app.service(
    "mail", url="${MAIL_URL:-http://127.0.0.1:1}", timeout=timedelta(seconds=90), give_up_after=timedelta(days=2), max_answer_bytes=2048
)


@dataclass
class Item:
    name: str


@dataclass
class Paid:
    cents: int


@app.step
def charge(cents: int) -> int:
    return cents


@app.function(cron="0  0 29 2 *")
def report(ctx: sf.Context, tick: sf.Tick) -> None:
    ctx.publish(f"{NAME}-reports", "due")


RELEASE = int(os.environ["RELEASE"])  # Release 0 reads no topic.
TOPICS = dict([(f"{NAME}-items", Item), (f"{NAME}-payments", Paid)][:RELEASE])
Message = Item | Paid if RELEASE == 2 else Item


@app.function(topic=TOPICS, web=[Item])
def kiosk(ctx: sf.Context, message: Message) -> None:
    ctx.publish(f"{NAME}-receipts", str(message))
