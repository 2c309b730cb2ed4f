"""Each program gives the output of a plain calculation, for live records and for old ones."""

import random
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from itertools import accumulate

import best
import sessions
import sliding
import statefun_kafka as sf
from statefun_kafka.testing import TestKit

START = datetime(2020, 1, 1, tzinfo=UTC)
DAY = timedelta(days=1)
SEEDS = range(30)


def histories(app: sf.App, topic: str, span: timedelta, *, shuffle: bool) -> Iterator[tuple[list[datetime], TestKit]]:
    """Writes records at random times: live, during an outage, or a year later and all at once."""
    for seed in SEEDS:
        chance, mode = random.Random(seed), ["live", "outage", "old"][seed % 3]
        pauses = chance.choices([timedelta(), span / 3, span - timedelta(milliseconds=1), span, 3 * span], k=12)
        times = [START + each for each in accumulate(pauses)]
        kit = TestKit(app, seed=seed, now=START + 365 * DAY if mode == "old" else START)
        with kit.outage() if mode == "outage" else nullcontext():
            for time in chance.sample(times, len(times)) if shuffle and mode == "old" else times:
                kit.advance(max(time - kit.now, timedelta()))
                kit.produce(topic, "x", key="ada", timestamp=time)
        kit.advance(DAY)
        yield times, kit


def test_the_best_driver() -> None:
    for seed in SEEDS:
        chance, kit = random.Random(seed), TestKit(best.app, seed=seed, now=START + 365 * DAY)
        tips: dict[int, Counter[str]] = defaultdict(Counter)
        for _ in range(30):
            driver, fare = chance.choice("abc"), best.Fare(START + timedelta(minutes=chance.randrange(300)), chance.randrange(500))
            kit.produce("fares", fare, key=driver)
            tips[fare.time.hour][driver] += fare.tip
        kit.advance(DAY)
        wanted = [(f"2020-01-01T0{hour}:00:00Z", *max((cents, driver) for driver, cents in tips[hour].items())) for hour in sorted(tips)]
        found = [each.json() for each in kit.published("best")]
        assert sorted((each["hour"], each["cents"], each["driver"]) for each in found) == wanted, seed


def test_sessions() -> None:
    for times, kit in histories(sessions.app, "clicks", sessions.GAP, shuffle=True):
        firsts = [time for at, time in enumerate(times) if at == 0 or time - times[at - 1] >= sessions.GAP]
        wanted = Counter(max(first for first in firsts if first <= time) for time in times)
        found = [each.json() for each in kit.published("sessions")]
        assert sorted((datetime.fromisoformat(each["first"]), each["clicks"]) for each in found) == list(wanted.items())


def test_a_sliding_window() -> None:
    for times, kit in histories(sliding.app, "payments", sliding.SIZE, shuffle=False):
        wanted = [sum(time - other < sliding.SIZE for other in times[: at + 1]) for at, time in enumerate(times)]
        assert [each.json() for each in kit.published("counts")] == wanted
        assert kit.entries(sliding.card, "ada", "counts") == {}
