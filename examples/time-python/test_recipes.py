"""Each recipe gives the output of a plain calculation over all records, live and in a backlog."""

import random
from collections import Counter
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from itertools import pairwise, product
from typing import Any, NamedTuple

import deadline
import debounce
import duplicates
import join
import statefun_kafka as sf
import window
from statefun_kafka.testing import TestKit

START = datetime(2027, 1, 1, tzinfo=UTC)
DAY = timedelta(days=1)
SEEDS = range(100)


class Written(NamedTuple):
    topic: str
    time: datetime
    value: str


def history(seed: int, topics: list[str], span: timedelta) -> list[Written]:
    """Random records of one key. Many are at the very edge of the span."""
    chance, time, records = random.Random(seed), START, []
    tiny = timedelta(milliseconds=1)
    for number in range(chance.randint(1, 12)):
        time += chance.choice([timedelta(), tiny, span / 3, span - tiny, span, span + tiny, 3 * span])
        records.append(Written(chance.choice(topics), time, f"r{number}"))
    return records


def play(seed: int, app: sf.App, function: sf.Function[Any], records: list[Written]) -> TestKit:
    """Writes the records at their times. The workers are down now and then."""
    chance, kit = random.Random(f"outages {seed}"), TestKit(app, seed=seed, repeat=True, now=START)
    while records:
        size = chance.randint(1, len(records))
        part, records = records[:size], records[size:]
        with kit.outage() if chance.random() < 0.7 else nullcontext():
            for record in part:
                kit.advance(record.time - kit.now)
                kit.send(function, "key", record.value, topic=record.topic)
            kit.advance(chance.choice([0, 1]) * (records[0].time - kit.now if records else DAY))
    kit.advance(DAY)
    return kit


def values(kit: TestKit, topic: str) -> list[str | bytes]:
    return [record.value for record in kit.published(topic)]


def test_an_outage_changes_the_result_of_no_order() -> None:
    for seed in SEEDS:
        kit = TestKit(deadline.app, seed=seed)
        kit.send(deadline.order, "early", "tea", topic="orders")
        kit.send(deadline.order, "late", "tea", topic="orders")
        with kit.outage():
            kit.advance(timedelta(minutes=14))
            kit.send(deadline.order, "early", "card", topic="payments")
            kit.advance(timedelta(minutes=2))
            kit.send(deadline.order, "late", "card", topic="payments")
        results = sorted((record.key, record.value) for record in kit.published("results"))
        assert results == [("early", "paid"), ("late", "refund"), ("late", "unpaid")], seed


def test_deadline() -> None:
    for seed in SEEDS:
        records = history(seed, ["orders", "payments"], deadline.LIMIT)
        first = {each.topic: each.time for each in reversed(records)}
        wanted = ["unpaid"] if "orders" in first else []
        if len(first) == 2:
            wanted = ["paid"] if first["payments"] - first["orders"] < deadline.LIMIT else ["unpaid", "refund"]
        assert values(play(seed, deadline.app, deadline.order, records), "results") == wanted, seed


def test_window() -> None:
    for seed in SEEDS:
        records = history(seed, ["visits"], window.SIZE)
        wanted = Counter(f"{each.time:%Y-%m-%dT%H:%M}:00Z" for each in records)
        kit = play(seed, window.app, window.page, records)
        assert [each.json() for each in kit.published("counts")] == [{"start": start, "visits": n} for start, n in wanted.items()], seed
        assert not kit._states, "the key has left a row"


def test_debounce() -> None:
    for seed in SEEDS:
        records = history(seed, ["edits"], debounce.QUIET)
        wanted = [one.value for one, following in pairwise(records) if following.time - one.time >= debounce.QUIET]
        kit = play(seed, debounce.app, debounce.document, records)
        assert values(kit, "saved") == [*wanted, records[-1].value], seed
        assert kit.state(debounce.document, "key") == debounce.Draft()


def test_old_timestamps_end_no_delay_early() -> None:
    orders, edits = TestKit(deadline.app, now=START), TestKit(debounce.app, now=START)
    for second, topic in enumerate(["orders", "payments"]):
        written = START - DAY + timedelta(seconds=second)
        orders.produce(topic, "tea", key="key", timestamp=written)
        edits.produce("edits", f"version {second}", key="key", timestamp=written)
    edits.advance(debounce.QUIET)
    assert values(orders, "results") == ["paid"]
    assert values(edits, "saved") == ["version 1"]


def test_duplicates() -> None:
    for seed in SEEDS:
        records = [each._replace(value=f"p{number % 2}") for number, each in enumerate(history(seed, ["payments"], duplicates.WITHIN))]
        wanted: list[Written] = []
        for record in records:
            if not any(each.value == record.value and record.time - each.time < duplicates.WITHIN for each in wanted):
                wanted.append(record)
        assert values(play(seed, duplicates.app, duplicates.account, records), "unique") == [each.value for each in wanted], seed


def test_join() -> None:
    for seed in SEEDS:
        records = history(seed, ["clicks", "purchases"], join.WITHIN)
        wanted = [
            (click.value, purchase.value)
            for click, purchase in product(records, records)
            if (click.topic, purchase.topic) == ("clicks", "purchases") and abs(click.time - purchase.time) < join.WITHIN
        ]
        kit = play(seed, join.app, join.customer, records)
        assert sorted((each.json()["click"], each.json()["purchase"]) for each in kit.published("pairs")) == sorted(wanted), seed
        assert kit.entries(join.customer, "key", "clicks") == kit.entries(join.customer, "key", "purchases") == {}


def test_the_backlog_of_a_join_may_be_larger_than_a_state() -> None:
    kit = TestKit(join.app)
    with kit.outage():
        for _ in range(30):
            kit.advance(DAY)
            kit.send(join.customer, "a/b", random.randbytes(50_000).hex(), topic="clicks")
            kit.send(join.customer, "a/b", "tea", topic="purchases")
    assert [each.key for each in kit.published("pairs")] == ["a/b"] * 30


def test_the_partners_of_a_record_may_be_larger_than_a_state() -> None:
    kit, chance = TestKit(join.app), random.Random(0)
    clicks = [chance.randbytes(50_000).hex() for _ in range(30)]
    for click in clicks:
        kit.send(join.customer, "ada", click, topic="clicks")
    kit.send(join.customer, "ada", "tea", topic="purchases")
    assert sorted(each.json()["click"] for each in kit.published("pairs")) == sorted(clicks)
