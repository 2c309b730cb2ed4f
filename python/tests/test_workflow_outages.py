"""After an outage, a signal and a timer take effect in the order of their times."""

import random
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import timedelta

import pytest
from test_workflow import MINUTE, Go, Note, kit_of, out

from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Timeout, Workflow

SEEDS = range(10)
TINY = timedelta(milliseconds=1)
DAY = timedelta(days=1)


@dataclass
class Veto:
    text: str


async def approval(wf: Workflow, go: Go) -> None:
    try:
        with wf.timeout(10 * MINUTE):
            wf.publish("out", (await wf.receive(Note | Veto)).text)
    except Timeout:
        wf.publish("out", "timed out")


def write(kit, message, clock=timedelta()):
    """Writes a record, to the topic of its class, as a producer does whose clock is off by so much."""
    with kit.hold("t/w") if not kit._held else nullcontext():
        kit.now += clock
        kit.send("t/w", "x", message, topic=type(message).__name__)
        kit.now -= clock


@pytest.mark.parametrize("outage", [False, True])
@pytest.mark.parametrize("clock_of_start", [timedelta(), -365 * DAY])
@pytest.mark.parametrize(("after", "result"), [(10 * MINUTE - TINY, "yes"), (10 * MINUTE, "timed out"), (DAY, "timed out")])
def test_a_signal_counts_if_it_was_written_before_the_time_out(outage, clock_of_start, after, result):
    for seed in SEEDS:
        kit = kit_of(approval, seed, signals=[Note, Veto])
        write(kit, Go(), clock_of_start)
        with kit.hold("t/w") if outage else nullcontext():
            kit.advance(after)
            write(kit, Note("yes"))
            kit.advance(outage * MINUTE)
        assert out(kit) == [result], seed


@pytest.mark.parametrize("outage", [timedelta(), 60 * MINUTE])
def test_a_signal_from_the_future_is_neither_late_nor_kept_waiting(outage):
    for seed in SEEDS:
        kit = kit_of(approval, seed, signals=[Note, Veto])
        write(kit, Go())
        with kit.hold("t/w"):
            write(kit, Note("yes"), DAY)
            kit.advance(outage)
        assert out(kit) == ["yes"], seed


def test_a_late_signal_does_not_keep_out_one_of_another_topic_that_was_in_time():
    for seed in SEEDS:
        kit = kit_of(approval, seed, signals=[Note, Veto])
        write(kit, Go())
        with kit.hold("t/w"):
            write(kit, Note("yes"))
            kit.advance(DAY)
            write(kit, Veto("no"))
        assert out(kit) == ["yes"], seed


def test_with_an_older_worker_a_signal_that_has_come_first_still_counts(monkeypatch):
    monkeypatch.setattr(TestKit, "_delivered", lambda _, message: message.value)
    kit = kit_of(approval, signals=[Note, Veto])
    write(kit, Go(), -DAY)
    with kit.hold("t/w"):
        write(kit, Note("yes"))
        kit.advance(DAY)
    assert out(kit) == ["yes"]


async def watchdog(wf: Workflow, go: Go) -> None:
    for _ in range(4):
        try:
            with wf.timeout(wf.now() + 2 * MINUTE):
                text = (await wf.receive(Note)).text
        except Timeout:
            text = "silence"
        wf.publish("out", f"{wf.now():%M} {text}")
    return wf.restart(Go(go.n + 1)) if go.n < 2 else None


async def digests(wf: Workflow, go: Go) -> None:
    for _ in range(6):
        texts, end = [], wf.sleep(wf.now() + 3 * MINUTE)
        while (step := await wf.first(end, wf.receive(Note))) is not end:
            texts.append((await step).text)
        wf.publish("out", f"{wf.now():%M} {texts}")


@pytest.mark.parametrize("code", [watchdog, digests])
def test_with_dates_a_whole_run_in_a_backlog_gives_what_it_gives_live(code):
    def play(seed, outages):
        chance, kit = random.Random(seed), kit_of(code, seed, signals=Note)
        messages = [Go(), *(Note(str(number)) for number in range(8))]
        cut = chance.randrange(len(messages))
        for part in messages[:cut], messages[cut:]:
            with kit.hold("t/w") if outages else nullcontext():
                for message in part:
                    write(kit, message)
                    kit.advance(chance.randrange(5) * MINUTE)
        kit.advance(DAY)
        return out(kit)

    for seed in range(15):
        assert play(seed, outages=True) == play(seed, outages=False), seed
