"""Windows by the time of the event. test/sdks compares them with those of the Go SDK."""

import json
import random
from collections import Counter, defaultdict
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime, timedelta
from operator import attrgetter
from typing import Any
from unittest.mock import Mock
from zlib import crc32
from zoneinfo import ZoneInfo

import pytest

import statefun_kafka as sf
from statefun_kafka._app.features import MAP_STATE
from statefun_kafka._app.windows.call import WindowCall
from statefun_kafka.testing import TestKit

SECOND, MINUTE, HOUR, DAY = timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
NOW, OLD = datetime(2027, 1, 1, tzinfo=UTC), datetime(1969, 12, 31, 22, tzinfo=UTC)
DRIVER = "taxi/driver"


@dataclass
class Fare:
    paid_at: datetime | None = None
    tip: int = 1


@dataclass
class Tips:
    cents: int = 0

    def add(self, fare: Fare) -> None:
        self.cents += fare.tip


def taxi(value=Tips, order="arrival", then=lambda ctx, window: None, **settings):
    app = sf.App("taxi", backlog_order=order)

    @app.window(topic="fares", **{"size": HOUR, "time": lambda fare: fare.paid_at} | settings)
    async def driver(ctx: sf.Context, window: sf.Window[value]) -> None:
        ctx.publish("tips", window)
        then(ctx, window)

    return app


def results(kit, after):
    kit.advance(after)
    found = [each.json() for each in kit.published("tips")]
    return [(each["start"][11:16], each["end"][11:16], *each["value"].values(), each["revision"], each["final"]) for each in found]


def stored(kit, id="ada"):
    maps = (kit.entries(DRIVER, id, name) for name in ("open_windows", "closed_windows"))
    return len(kit.state(DRIVER, id).recent_windows), *map(len, maps)


@pytest.mark.parametrize("order", ["arrival", "time"])
@pytest.mark.parametrize(("every", "early"), [(HOUR, None), (25 * MINUTE, 7 * MINUTE)])
def test_random_records_give_the_result_of_a_plain_calculation(order, every, early):
    app = taxi(order=order, every=every, early=early, keep=30 * DAY)
    for seed in range(8):
        chance, kit, wanted = random.Random(seed), TestKit(app, seed=seed, repeat=True, now=NOW), Counter()
        for _ in range(4):
            with kit.outage() if chance.random() < 0.5 else nullcontext():
                for _ in range(15):
                    kit.advance(chance.choice([0, 0, 0, 1, 40]) * MINUTE)
                    id, minute = chance.choice("ab"), chance.choice([kit.now, OLD]) + chance.randint(-30, 30) * 5 * MINUTE
                    fare = Fare((minute + chance.choice([timedelta(), MINUTE - timedelta.resolution])), chance.randrange(1 << 30))
                    kit.send(DRIVER, id, fare)
                    starts = (minute - n * MINUTE for n in range(60))
                    wanted.update({(id, start): fare.tip for start in starts if start.timestamp() % every.total_seconds() == 0})
        kit.advance(HOUR + 5 * SECOND)
        found = defaultdict(list)
        for record in kit.published("tips"):
            found[record.key, datetime.fromisoformat(record.json()["start"])].append(record.json())
        assert {key: each[-1]["value"]["cents"] for key, each in found.items()} == wanted, seed
        assert all(each[-1]["final"] and [one["revision"] for one in each] == list(range(len(each))) for each in found.values()), seed
        kit.advance(30 * DAY)
        assert stored(kit, "a") == stored(kit, "b") == (0, 0, 0)
        assert not kit._states


def test_old_records_get_the_rest_of_their_window_and_late_ones_correct_it():
    kit = TestKit(taxi(then=lambda ctx, window: window.value.add(Fare(tip=100))), now=NOW)
    kit.send(DRIVER, "ada", Fare(OLD + 50 * MINUTE))
    assert results(kit, 10 * MINUTE + 4 * SECOND) == []
    kit.send(DRIVER, "ada", Fare(OLD.astimezone(ZoneInfo("Asia/Kolkata"))))
    assert results(kit, SECOND) == [("22:00", "23:00", 2, 0, True)]
    kit.advance(DAY - SECOND)
    kit.send(DRIVER, "ada", Fare(OLD))
    assert results(kit, HOUR + 5 * SECOND + DAY) == [("22:00", "23:00", 3, 1, True)]
    kit.send(DRIVER, "ada", Fare(OLD))
    assert results(kit, DAY) == [("22:00", "23:00", 4, 2, True)]
    kit.advance(3000 * DAY)
    kit.send(DRIVER, "ada", Fare(OLD))
    assert results(kit, DAY) == [("22:00", "23:00", 5, 3, True)]


def test_the_timestamp_is_the_default_time_and_an_open_window_never_expires():
    kit = TestKit(taxi(time=None, keep=timedelta(), grace=timedelta()), now=NOW)
    for hours in range(1, 10):
        kit.produce("fares", Fare(), key="ada", timestamp=NOW - hours * HOUR)
    with kit.hold(DRIVER):
        kit.advance(30 * DAY)
    assert [each[0] for each in results(kit, timedelta())] == [f"{24 - hours}:00" for hours in range(1, 10)]
    assert stored(kit) == (0, 0, 0)


def test_early_results_follow_changes_at_most_once_in_their_time():
    kit = TestKit(taxi(early=10 * MINUTE), now=NOW)
    for minutes in (1, 53, 2):
        kit.send(DRIVER, "ada", Fare(kit.now))
        kit.advance(minutes * MINUTE)
    assert [each[2:] for each in results(kit, 5 * MINUTE)] == [(2, 0, False), (3, 1, True)]
    kit.send(DRIVER, "ada", Fare(NOW))
    assert results(kit, 9 * MINUTE) == [], "the timer from before the close has counted"
    assert [each[2:] for each in results(kit, HOUR)] == [(4, 2, False), (4, 3, True)]


@pytest.mark.parametrize("keep", [timedelta(), HOUR])
def test_the_parts_of_a_window_have_each_record_once(keep):
    app = taxi(parts=True, keep=keep, every=30 * MINUTE, early=7 * MINUTE)
    for seed in range(4):
        chance, kit, wanted, found = random.Random(seed), TestKit(app, seed=seed, repeat=True), Counter(), Counter()
        for _ in range(60):
            fare = Fare(OLD + chance.randrange(8) * 30 * MINUTE, chance.randrange(1 << 30))
            kit.produce("fares", fare, key="ada")
            wanted.update({fare.paid_at: fare.tip, fare.paid_at - 30 * MINUTE: fare.tip})
            kit.advance(chance.choice([0, 0, 0, 10, 90]) * MINUTE)
        kit.advance(DAY)
        rows = sorted((each.json() for each in kit.published("tips")), key=lambda row: row["revision"])
        table = {(row["start"], row["part"]): row["value"]["cents"] for row in rows}
        for (start, _), cents in table.items():
            found[datetime.fromisoformat(start)] += cents
        assert found == wanted, seed
        assert len(table) > len(wanted)


def test_a_window_keeps_the_part_with_which_it_began():
    kit, seen = TestKit(taxi(keep=DAY)), []
    for parts, hours in [(False, 2), (True, 48), (True, 2), (True, 2), (False, 48), (True, 2)]:
        kit.deploy(taxi(keep=DAY, parts=parts, then=lambda ctx, window: seen.append((window.value.cents, getattr(window, "part", None)))))
        kit.produce("fares", Fare(OLD), key="ada")
        kit.advance(hours * HOUR)
    second, third = seen[2][1], seen[5][1]
    assert second != third
    assert second.startswith(f"{DRIVER}/fares/0/")
    assert seen == [(1, None), (2, ""), (1, second), (2, second), (3, second), (1, third)]


def test_without_parts_results_and_stored_windows_have_no_such_field():
    seen = []
    kit = TestKit(taxi(then=lambda ctx, window: seen.append(window)))
    kit.send(DRIVER, "ada", Fare(OLD))
    assert '[{"start":-7200000,"end":-3600000,"revision":0,"early":false,"value":{"cents":1}}]' in repr(kit._states)
    kit.advance(DAY)
    assert seen == [sf.Window(OLD, OLD + HOUR, Tips(1))]
    assert list(kit.published("tips")[0].json()) == list(asdict(seen[0])) == ["start", "end", "value", "revision", "final"]
    with pytest.raises(AttributeError, match="parts=True"):
        _ = seen[0].part


@pytest.mark.parametrize(
    ("settings", "age", "warnings"),
    [({}, 3 * HOUR, 1), ({"size": DAY}, 2 * DAY, 1), ({}, HOUR, 0), ({"early": SECOND}, DAY, 0), ({"size": MINUTE}, DAY, 0)],
)
def test_the_log_names_early_once_if_an_old_window_waits(caplog, settings, age, warnings):
    kit = TestKit(taxi(**settings), now=NOW)
    for id in "ab":
        kit.produce("fares", Fare(NOW - age), key=id)
    assert caplog.text.count("early=") == warnings


def test_at_a_worker_the_log_names_early_for_old_timestamps_too(caplog, monkeypatch):
    monkeypatch.setattr("statefun_kafka._app.windows.bound.offer", Mock(get=lambda: MAP_STATE))
    TestKit(taxi(time=None)).produce("fares", Fare(), key="ada", timestamp=datetime(2020, 1, 1, tzinfo=UTC))
    assert "ended at 2020-01-01T01:00:00+00:00, and its result may take 1:00:05" in caplog.text


@pytest.mark.parametrize("order", ["arrival", "time"])
@pytest.mark.parametrize(
    ("name", "date", "hours"),
    [
        ("Europe/Berlin", "2026-03-29", 23),
        ("Europe/Berlin", "2026-10-25", 25),
        ("America/Los_Angeles", "2026-03-08", 23),
        ("America/Los_Angeles", "2026-11-01", 25),
    ],
)
def test_the_recipe_for_local_days_holds_when_the_clocks_change(caplog, order, name, date, hours):
    zone, day, seen = ZoneInfo(name), datetime.fromisoformat(date), []

    def note(ctx, window):
        if ctx.id == "ada":
            delay = ctx.now() - window.end.replace(tzinfo=zone) - 5 * SECOND
            seen.append((window.start.replace(tzinfo=None), window.value.cents, window.revision, delay / HOUR))

    app = taxi(order=order, size=DAY, time=lambda fare: fare.paid_at.astimezone(zone).replace(tzinfo=UTC), then=note)
    kit = TestKit(app, now=(day - DAY).replace(tzinfo=zone).astimezone(UTC) + 30 * MINUTE)
    for hour in range(24 + hours + 24):
        for id in ("ada", f"new-{hour}"):
            kit.produce("fares", Fare(kit.now), key=id)
        kit.advance(HOUR)
    changed = [(day, 23, 0, 1)] if hours == 23 else [(day, 24, 0, -1), (day, 25, 1, 0)]
    assert seen == [(day - DAY, 24, 0, 0), *changed, (day + DAY, 24, 0, 0)]
    assert "early=" not in caplog.text


def tell(kit, *names, final=True, **fields):
    """Sends timers or a worker's notices for the window that starts now."""
    start = int(NOW.timestamp()) * 1000
    timer = json.dumps({"start": start, "end": start + 3_600_000, "revision": 0, "final": final} | fields).encode()
    kit.send_all(DRIVER, "ada", *(sf.Value(f"statefun.window/{name}", timer) for name in names))


@pytest.mark.parametrize("notices", [["Skipped"], ["Skipped", "Dropped"]])
def test_a_skipped_result_comes_with_a_replay_or_a_late_record(notices):
    replayed, corrected = kits = TestKit(taxi()), TestKit(taxi())
    for kit in kits:
        kit.send(DRIVER, "ada", Fare(NOW))
        tell(kit, *notices)
        assert stored(kit) == ((0, 0, 1) if "Dropped" in notices else (1, 0, 0))
    tell(replayed, "Timer", "Timer")
    assert [each[2:] for each in results(replayed, SECOND)] == [(1, 0, True)]
    corrected.send(DRIVER, "ada", Fare(NOW + 59 * MINUTE))
    tell(corrected, "Dropped")
    assert [each[2:] for each in results(corrected, 2 * MINUTE)] == [(2, 0, True)]
    assert stored(replayed) == stored(corrected) == (0, 0, 1)


@pytest.mark.parametrize(("at_the_skip", "wanted"), [(b'{"cents":1}', [(2, 0, True)]), (b'{"cents":2}', [])])
def test_a_record_behind_a_skipped_timer_gets_its_result(at_the_skip, wanted):
    kit = TestKit(taxi())
    kit.send_all(DRIVER, "ada", Fare(NOW), Fare(NOW))
    tell(kit, "Skipped", "Dropped", checksum=crc32(at_the_skip))
    assert [each[2:] for each in results(kit, 5 * SECOND)] == wanted
    assert stored(kit) == (0, 0, 1)


@pytest.mark.parametrize(("last", "wanted"), [("Timer", [(2, 0, True)]), ("Dropped", [])])
def test_a_window_waits_for_its_last_dead_letter(last, wanted):
    kit = TestKit(taxi(keep=timedelta()))
    for _ in range(2):
        kit.send(DRIVER, "ada", Fare(NOW))
        tell(kit, "Skipped", "Skipped")  # A replay has failed too.
    tell(kit, "Dropped", last)
    assert [each[2:] for each in results(kit, SECOND)] == wanted
    assert stored(kit) == (0, 0, 0)


def test_a_missing_timer_is_set_for_the_whole_window():
    kit = TestKit(taxi(grace=DAY))
    kit.send(DRIVER, "ada", Fare(NOW))
    kit.deploy(taxi(size=MINUTE))  # The kit still has the first timer, so the second must be sooner.
    tell(kit, "Missing")
    assert results(kit, HOUR + 4 * SECOND) == []
    assert [each[2:] for each in results(kit, SECOND)] == [(1, 0, True)]
    assert results(kit, DAY) == []


def test_early_results_go_on_after_a_skipped_one():
    kit = TestKit(taxi(early=10 * MINUTE))
    kit.send(DRIVER, "ada", Fare(NOW))
    tell(kit, "Skipped", "Dropped", final=False)
    kit.deploy(taxi(early=MINUTE))  # The kit still has the first timer, so the second must be sooner.
    kit.send(DRIVER, "ada", Fare(NOW))
    assert [each[2:] for each in results(kit, MINUTE)] == [(2, 0, False)]


def test_stored_windows_end_with_their_own_bounds():
    kit = TestKit(taxi())
    kit.send(DRIVER, "ada", Fare(NOW, 1))
    kit.deploy(taxi(size=20 * MINUTE, every=10 * MINUTE))
    kit.send(DRIVER, "ada", Fare(NOW, 2))
    assert [each[:3] for each in results(kit, DAY)] == [("23:50", "00:10", 2), ("00:00", "00:20", 2), ("00:00", "01:00", 1)]


def test_only_the_first_record_of_a_window_takes_a_further_request():
    kit = TestKit(taxi(every=MINUTE))
    for _ in range(10):
        kit.send(DRIVER, "ada", Fare(NOW))
    assert kit.calls(DRIVER) == 11


def test_windows_may_together_be_larger_than_a_state():
    @dataclass
    class Notes:
        text: str = ""

        def add(self, fare: Fare) -> None:
            self.text += random.Random(len(self.text)).randbytes(150_000).hex()

    kit = TestKit(taxi(Notes, every=15 * MINUTE))
    kit.send_all(DRIVER, "ada", Fare(NOW), Fare(NOW))
    assert stored(kit) == (0, 4, 0)
    assert [len(each[2]) for each in results(kit, DAY)] == [600_000] * 4


def test_batches_change_no_value():
    @dataclass
    class Merged:
        first: Fare | None = None
        counts: dict[str, int] = field(default_factory=Counter)

        def add(self, fare: Fare) -> None:
            self.first = self.first or fare
            self.first.tip += 10
            self.counts[str(self.first.tip)] += 1

    for seed in range(5):
        kit = TestKit(taxi(Merged, every=30 * MINUTE), seed=seed)
        kit.send_all(DRIVER, "ada", *[Fare(NOW)] * 3)
        assert [each[3] for each in results(kit, DAY)] == [{"11": 1, "21": 1, "31": 1}] * 2


def test_a_batch_reads_and_writes_a_value_once(monkeypatch):
    kit, calls, spies = TestKit(taxi(), seed=1), [], {}
    kit.send(DRIVER, "ada", Fare(NOW))
    begin = WindowCall.__init__

    def counting(call, bound, *rest):
        for name in ("read_value", "write_value"):
            monkeypatch.setattr(bound, name, spies.setdefault(name, Mock(wraps=getattr(bound, name))))
        calls.append(call)
        begin(call, bound, *rest)

    monkeypatch.setattr(WindowCall, "__init__", counting)
    kit.send_all(DRIVER, "ada", *[Fare(NOW)] * 40)
    assert spies["read_value"].call_count == spies["write_value"].call_count == len(calls) < 30


def test_forget_deletes_all_windows():
    kit = TestKit(taxi(then=lambda ctx, window: ctx.forget()))
    kit.send_all(DRIVER, "ada", *(Fare(NOW + n * 61 * MINUTE) for n in range(10)))
    assert len(results(kit, 2 * HOUR)) == 1
    assert stored(kit) == (0, 0, 0)


@pytest.mark.parametrize(
    ("time", "record", "text"),
    [
        (lambda fare: fare.paid_at, {}, "paid_at: the time is missing"),
        (lambda fare: {}[fare.tip], {}, "tip: the time is missing: 1"),
        (attrgetter("paid_at"), {"paid_at": None}, "paid_at: the time is missing"),
        (lambda fare: fare.paid_at.replace(tzinfo=UTC), {}, "paid_at: the time is missing"),
        (lambda fare: fare.paid_at, {"paid_at": "2020-01-01T09:00:00"}, "paid_at: the time has no time zone"),
        (lambda fare: fare.paid_at, {"paid_at": "9999-12-31T23:59:59Z"}, "paid_at: .* years 1 to 9999"),
        (lambda fare: fare.paid_at, {"paid_at": "0001-01-01T00:00:00Z"}, "paid_at: .* years 1 to 9999"),
        (lambda fare: datetime.fromtimestamp(fare.tip, UTC), {"tip": 10**13}, "tip: the time cannot be read"),
        (lambda fare: datetime.fromtimestamp(fare.tip, UTC), {"tip": 10**18}, "tip: the time cannot be read"),
    ],
)
def test_a_time_that_chooses_no_window_names_its_field(time, record, text):
    with pytest.raises(sf.InvalidMessage, match=text):
        TestKit(taxi(time=time)).produce("fares", record, key="ada")


@pytest.mark.parametrize(("record", "path"), [({"meta": None}, "meta"), ({"meta": {"ms": None}}, "meta.ms")])
def test_a_time_may_be_missing_behind_a_property_or_in_a_dict(record, path):
    @dataclass
    class Event:
        meta: dict[str, int | None] | None

        @property
        def time(self):
            return datetime.fromtimestamp(self.meta["ms"] / 1000, UTC)

    @dataclass
    class Count(Tips):
        def add(self, event: Event) -> None:
            self.cents += 1

    with pytest.raises(sf.InvalidMessage, match=f"{path}: the time is missing"):
        TestKit(taxi(Count, time=lambda event: event.time)).produce("fares", record, key="ada")


@dataclass(frozen=True)
class Row:
    data: dict[str, Any]

    def get(self, key):
        return self.data.get(key)


@dataclass
class Rows(Tips):
    def add(self, row: Row) -> None:
        self.cents += 1


@pytest.mark.parametrize(
    ("time", "data", "path"),
    [
        (lambda row: datetime.fromisoformat(row.data.get("at")), {}, "data.at"),
        (lambda row: datetime.fromisoformat(row.get("at")), {"other": None}, "data.at"),
        (lambda row: datetime.fromisoformat(row.get("at")), {"at": None}, "data.at"),
        (lambda row: datetime.fromisoformat(row.data.get("at").replace("Z", "+00:00")), {}, "data.at"),
        (lambda row: datetime.fromisoformat(row.data.get("meta", {}).get("at")), {}, "data.meta.at"),
        (lambda row: datetime.fromtimestamp(row.data["stops"][0].get("ms") / 1000, UTC), {"stops": [{}]}, "data.stops.0.ms"),
        (lambda row: row.data.get("at"), {}, "data.at"),
    ],
)
def test_a_key_that_get_does_not_find_is_a_missing_time(time, data, path):
    with pytest.raises(sf.InvalidMessage, match=f"^{path}: the time is missing"):
        TestKit(taxi(Rows, time=time)).produce("fares", {"data": data}, key="ada")


def test_a_bug_behind_get_makes_no_dead_letter():
    kit = TestKit(taxi(Rows, time=lambda row: datetime.fromtimestamp(row.get("at"), row.data.get("zone", "UTC"))), keep_dead_letters=True)
    with pytest.raises(TypeError, match="tzinfo"):
        kit.produce("fares", {"data": {"at": 5, "other": None}}, key="ada")


def test_a_name_in_a_library_is_no_missing_field():
    def library(row):
        return row.paid_at

    kit = TestKit(taxi(time=lambda fare: library(fare.tip)), keep_dead_letters=True)
    with pytest.raises(AttributeError, match="paid_at"):
        kit.send(DRIVER, "ada", Fare(None))


@dataclass
class Returning:
    def add(self, fare: Fare) -> Tips:
        return Tips(fare.tip)


@dataclass
class Unannotated:
    cents = 0

    def add(self, fare: Fare) -> None:
        self.cents += fare.tip


def test_a_value_may_have_attributes_that_come_of_its_fields():
    @dataclass
    class Derived(Tips):
        def __post_init__(self):
            self.euros = self.cents / 100

    kit = TestKit(taxi(Derived))
    for _ in range(2):
        kit.send(DRIVER, "ada", Fare(NOW))
    assert [each[2] for each in results(kit, DAY)] == [2]


@dataclass
class Lossy(Tips):
    def add(self, fare: Fare) -> None:
        self.cents += fare.tip / 2


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"time": lambda fare: fare.tip}, "must return a datetime"),
        ({"time": lambda fare: fare.payed_at}, "payed_at"),
        ({"value": Returning}, "returns a value"),
        ({"value": Unannotated}, "Unannotated.cents is no field"),
        ({"value": Lossy}, "cannot be saved: Lossy.cents"),
    ],
)
def test_a_bug_makes_no_dead_letter(settings, text):
    kit = TestKit(taxi(**settings), keep_dead_letters=True)
    with pytest.raises((TypeError, ValueError, AttributeError), match=text):
        kit.send(DRIVER, "ada", Fare(NOW))


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"size": 60}, "size=60 is no timedelta"),
        ({"size": timedelta()}, "size=.* from 1 ms"),
        ({"grace": -SECOND}, "grace=.* from 0 ms"),
        ({"every": HOUR / 7}, "every=.* whole milliseconds"),
        ({"every": DAY}, "in no window"),
        ({"every": SECOND}, "change 3600 windows"),
        ({"early": DAY}, "first early result"),
        ({"parts": 2}, "parts=2 is no bool"),
        ({"time": "paid_at"}, "is no function"),
        ({"value": int}, r"sf.Window\[VALUE\]"),
        ({"value": Fare}, "def add"),
    ],
)
def test_wrong_declarations_are_refused(settings, text):
    with pytest.raises((TypeError, ValueError), match=text):
        taxi(**settings).functions()
