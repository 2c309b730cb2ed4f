"""After an outage, a signal and a timer take effect in the order of their times."""

import random
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from datetime import timedelta

import pytest
from test_workflow import MINUTE, Go, Note, kit_of, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Timeout, Workflow
from statefun_kafka.workflow._format import limits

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


def test_without_the_times_of_a_timer_a_signal_that_has_come_first_still_counts(monkeypatch):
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


async def reminders(wf: Workflow, go: Go) -> None:
    with wf.timeout(wf.now() + 11 * MINUTE):
        while True:
            await wf.sleep(wf.now() + MINUTE)
            step = await wf.first(wf.receive(Note), wf.sleep(wf.now() + MINUTE))
            wf.publish("out", f"{wf.now():%M} {await step}")


@pytest.mark.parametrize("code", [watchdog, digests, reminders])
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


def test_a_cancel_does_not_overtake_a_signal_that_waits_for_a_probe():
    kit = kit_of(approval, signals=[Note, Veto])
    write(kit, Go(), -DAY)
    kit.send_all("t/w", "x", Note("yes"), Cancel())
    assert out(kit) == ["yes"]


def note_and_reply(code, clock_of_start, after):
    kit = kit_of(code, signals=[Note, Veto])
    write(kit, Go(), clock_of_start)
    with kit.hold("t/w"):
        kit.now += after  # no timer fires yet
        write(kit, Note("yes"))
        kit.send("t/w", "x", 2, sender=sf.Address("other/f", "x"))
        kit.advance(TINY)
    return out(kit)


def test_a_reply_does_not_win_a_race_against_a_signal_that_waits_for_a_probe():
    async def race(wf: Workflow, go: Go) -> None:
        winner = await wf.first(wf.receive(Note), wf.call("other/f", "x", 1, int), wf.sleep(MINUTE))
        wf.publish("out", str(await winner))

    assert note_and_reply(race, -DAY, TINY) == [str(Note("yes"))]


def test_the_reply_of_another_branch_lets_no_late_signal_in():
    async def both(wf: Workflow, go: Go) -> None:
        await wf.gather(approval(wf, go), wf.call("other/f", "x", 1, int))

    assert note_and_reply(both, timedelta(), DAY) == ["timed out"]


async def collector(wf: Workflow, go: Go) -> None:
    while True:
        with suppress(Timeout), wf.timeout(MINUTE):
            wf.publish("out", (await wf.receive(Note | Veto)).text)


@pytest.mark.parametrize("second", [Note, Veto])
@pytest.mark.parametrize("clock", [timedelta(seconds=2), -365 * DAY])
def test_the_signals_of_one_partition_keep_their_order_whatever_their_times_are(second, clock):
    kit = kit_of(collector, signals=[Note, Veto])
    write(kit, Go())
    with kit.hold("t/w"):
        kit.now += DAY  # no timer fires yet
        kit.send("t/w", "x", Note("1"))
        kit.now += clock
        kit.send("t/w", "x", second("2"))
        kit.now -= clock
        kit.advance(TINY)
    assert out(kit) == ["1", "2"]


def collect_backlog(count):
    kit, texts = kit_of(collector, signals=[Note, Veto]), [str(number) for number in range(count)]
    with kit.hold("t/w"):
        for message in [Go(), *map(Note, texts)]:
            write(kit, message)
            kit.advance(2 * MINUTE)
    assert out(kit) == texts


def test_one_probe_serves_a_backlog_of_signals_under_durations(monkeypatch):
    delayed, release = [], TestKit._release
    monkeypatch.setattr(TestKit, "_release", lambda kit, message: (delayed.append(message), release(kit, message)))
    collect_backlog(30)
    assert len(delayed) == 1


def test_waiting_for_a_probe_makes_no_signal_a_dead_letter(monkeypatch, caplog):
    monkeypatch.setattr(limits, "INBOX_BYTES", 200)
    monkeypatch.setattr(limits, "OVERFLOW_BYTES", 200)
    collect_backlog(30)
    assert "the times of signals" in caplog.text


@pytest.mark.parametrize("outage", [False, True])
def test_a_queued_run_does_not_begin_before_the_time_of_its_start(outage):
    async def dated(wf: Workflow, go: Go) -> None:
        winner = await wf.first(wf.receive(Note), wf.sleep(wf.now() + 10 * MINUTE))
        wf.publish("out", f"{go.n} {await winner}")

    for seed in SEEDS:
        kit = kit_of(dated, seed, signals=Note, queue=True)
        with kit.hold("t/w") if outage else nullcontext():
            write(kit, Go(1))
            kit.advance(DAY)
            write(kit, Go(2))
            kit.advance(MINUTE)
            write(kit, Note("yes"))
        assert out(kit) == ["1 None", f"2 {Note('yes')}"], seed


def test_a_lost_probe_holds_signals_only_until_the_next_timer(monkeypatch):
    kit = kit_of(collector, signals=[Note, Veto])
    write(kit, Go(), -DAY)
    with monkeypatch.context() as patch:  # as if an operator had skipped the probe
        patch.setattr(TestKit, "_release", lambda kit, message: kit._waiting.remove(message))
        write(kit, Note("1"))
        write(kit, Note("2"), DAY)
    kit.advance(MINUTE)
    assert out(kit) == ["1", "2"]
