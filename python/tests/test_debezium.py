"""The records that Debezium wrote for debezium/tables.sql. test/python/debezium_test.go reads them with the worker's decoder."""

import json
import math
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest
from test_json import pydantic

import statefun_kafka as sf
from statefun_kafka._app.messages import TOPIC
from statefun_kafka._codec.read import Reader, of_topic
from statefun_kafka.testing import TestKit

RECORDS = [line.split(b"\t") for line in (Path(__file__).parent / "debezium/records.tsv").read_bytes().splitlines()]


def table(name):
    return [(key, None if value == b"null" else value) for topic, key, value, *_ in RECORDS if topic.endswith(name.encode())]


def dataclass_of(name, **fields):
    return make_dataclass(name, fields.items())


def model_of(name, **fields):
    return pydantic.create_model(name, __config__={"val_json_bytes": "base64"}, **{key: (each, None) for key, each in fields.items()})


both = pytest.mark.parametrize("make", [dataclass_of, model_of] if pydantic else [dataclass_of])


def received(cls, records, see=lambda ctx, message: message, **topic):
    app, seen = sf.App("shop"), []

    async def row(ctx: sf.Context, message: cls) -> None:
        seen.append(see(ctx, message))

    app.function(topic=sf.Topic("in", **{"value_format": "debezium"} | topic))(row)
    kit, last = TestKit(app), []
    for key, value in records:
        kit.produce("in", value, key=key)
        last.append(seen[-1])
    return last


def rows(make, records, **columns):
    return [change.after for change in received(make("Change", after=make("Row", **columns) | None), records)]


def test_the_kit_makes_the_ids_and_messages_that_a_worker_makes():
    for _, key, value, id, message in RECORDS:
        if b"null" not in (key, value):
            assert received(sf.Value, [(key, value)], lambda ctx, got: (ctx.id, got.data)) == [(id.decode(), message)]


THINGS = {
    "id": (int, 1, 2),
    "price": (Decimal, Decimal("19.90"), Decimal("-0.05")),
    "free": (Decimal, Decimal("19.90"), 100),
    "ts": (datetime, datetime(2026, 3, 1, 12, 30, 45, 123456), datetime(1970, 1, 2)),
    "ts3": (datetime, datetime(2026, 3, 1, 12, 30, 45, 123000), datetime(1970, 6, 15)),
    "d": (date, date(2026, 3, 1), date(1969, 7, 20)),
    "t": (time, time(8, 30), time()),
    "t0": (time, time(8, 30), time(0, 1)),
    "iv": (timedelta, timedelta(minutes=30), timedelta(days=1)),
    "u": (UUID | None, UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), None),
    "j": (dict | list, {"a": 1}, []),
    "b": (bytes, b"\x00\xffA", b""),
    "arr": (list[int], [1, 2], []),
    "narr": (list[Decimal], [Decimal("1.50"), Decimal("2.25")], []),
    "m": (Decimal, Decimal("12.34"), 0),
    "big": (int, 9007199254740993, 0),
    "flag": (bool, True, False),
    "c": (str, "ab   ", "     "),
    "status": (str | None, "new", "new"),  # Connect has written the default in the place of the first row's NULL.
}


@both
def test_each_column_has_its_value(make, caplog):
    first, second, updated = rows(make, table("things"), f=float, **{name: each[0] for name, each in THINGS.items()})
    assert {name: (each[0], getattr(first, name), getattr(second, name)) for name, each in THINGS.items()} == THINGS
    assert (first.f, math.isnan(second.f), updated) == (1.1, True, first)
    assert rows(make, table("things")[:1], tstz=datetime)[0].tstz == datetime(2026, 3, 1, 11, 30, 45, tzinfo=UTC)
    assert received(make("Placed", cents=int), table("event.order"))[0].cents == 450
    assert "guesses" not in caplog.text
    with pytest.raises(sf.InvalidMessage, match=r"after\.tstz"):  # It is infinity.
        rows(make, table("things"), tstz=datetime)


@both
@pytest.mark.parametrize("name", ["MicroTime", "MicroDuration"])
@pytest.mark.parametrize("micros", [-3020399000000, -5400000001, -1, 0, 86400000000, 3020399000000, 10**16 + 1])
def test_a_timedelta_takes_intervals_and_the_times_of_mysql(make, name, micros):
    schema = {"type": "struct", "fields": [{"field": "t", "type": "int64", "name": "io.debezium.time." + name}]}
    (row,) = received(make("Row", t=timedelta), [(1, {"schema": schema, "payload": {"t": micros}})])
    assert row.t == timedelta(microseconds=micros)


@both
def test_an_unchanged_long_column_is_neither_data_nor_null(make):
    mug, tea = table("prices")[:2]
    assert rows(make, [tea], cents=int)[0].cents == 500
    whole, partial = rows(make, [mug, tea], tags=list[int] | None, unavailable_columns=list[str] | None)
    assert (whole.tags, whole.unavailable_columns, partial.tags, partial.unavailable_columns) == ([1], None, None, ["description", "tags"])
    with pytest.raises(sf.InvalidMessage, match=r"after\.description: .*REPLICA IDENTITY FULL.*unavailable_columns"):
        rows(make, [tea], description=str | None)


@both
@pytest.mark.parametrize(
    ("data", "why"),
    [(b'{"__unavailable_columns":["after"]}', "unchanged"), (table("accounts")[0][1], '"debezium"')],
    ids=["column", "envelope"],
)
def test_no_shortcut_learns_to_leave_a_field_empty(make, data, why):
    reader = Reader(make("Change", after=str | None))
    for _ in range(3):
        with pytest.raises(ValueError, match=why):
            reader.read(data)


@both
def test_a_program_may_unwrap_the_envelope_itself(make):
    (envelope,) = received(make("Envelope", payload=make("Change", op=str)), table("accounts"), value_format=None)
    assert envelope.payload.op == "r"


@pytest.mark.parametrize("cls", [datetime, date, time, timedelta])
def test_a_number_for_a_time_is_invalid(cls):
    data = b'{"at":%d}' % (86400 if cls is date else 60)
    with pytest.raises(ValueError, match=r"unit is not known.*debezium"):
        Reader(dataclass_of("Row", at=cls)).read(data)
    if pydantic:
        reader = Reader(model_of("Row", at=cls | None))
        for each in [data, b'{"at":"86400"}', b'{"at":60.5}'] * 2:
            with pytest.raises(ValueError, match="val_temporal_unit" if cls in (datetime, date) else "declare an int"):
                reader.read(each)


def test_a_model_may_state_the_unit_of_its_times():
    class Person(pytest.importorskip("pydantic").BaseModel, val_temporal_unit="milliseconds"):
        born: datetime

    assert Reader(Person).read(b'{"born":5097600000}').born.date() == date(1970, 3, 1)


@pytest.mark.parametrize(
    ("value", "write", "other"),
    [
        (datetime(2026, 1, 1, tzinfo=UTC), lambda at: int(at.timestamp()), 1767225600000),
        (datetime(2026, 1, 1, tzinfo=UTC), lambda at: int(at.timestamp()) * 1000, 1767225600),
        (datetime(2026, 1, 1, tzinfo=UTC), lambda at: at.isoformat(), 1767225600),
        (timedelta(seconds=1.5), lambda at: at.total_seconds(), "1.5"),
    ],
)
def test_a_model_reads_only_the_numbers_that_it_writes_for_its_times(value, write, other):
    class Reminder(pytest.importorskip("pydantic").BaseModel):
        id: int
        at: type(value) | None

        @pydantic.field_serializer("at")
        def as_number(self, at):
            return write(at)

    reader, sent = Reader(Reminder), Reminder(id=1, at=value)
    for _ in range(3):
        assert reader.read(sent.model_dump_json().encode()) == sent
        with pytest.raises(ValueError, match="unit is not known"):
            reader.read(json.dumps({"id": 1, "at": other}).encode())


def test_the_kit_takes_an_object_in_the_place_of_a_schema():
    row = dataclass_of("Row", day=date)(date(2026, 3, 1))
    assert received(type(row), [({"id": 1}, row)]) == [row]


def test_a_function_sees_the_key():
    cls = dataclass_of("Change", op=str)
    *_, last = received(cls | None, table("lines"), lambda ctx, got: (ctx.id, json.loads(ctx.message.key), got), id_key_field="order_id")
    assert last == ("7", {"order_id": 7, "line": 2}, None)
    assert received(cls, table("accounts") + table("rates"), lambda ctx, _: ctx.message.key) == ["1230", "2026-03-01"]
    records = [(key, {"op": "c"}) for key in ("k", "", None, b"\xff")]
    assert received(cls, records, lambda ctx, _: ctx.message.key, id="op", value_format="json") == ["k", "", None, None]


def test_a_key_whose_schema_was_refused_is_neither_none_nor_the_id():
    def see(ctx, _):
        ctx.message._headers = [(TOPIC, b"in"), ("statefun.kafka/unread-key", None)]
        return ctx.message.key

    with pytest.raises(LookupError, match="schema registry did not give"):
        received(dataclass_of("Change", op=str), table("lines")[:1], see)


def test_the_id_does_not_stand_in_for_a_key_that_the_message_lacks():
    def see(ctx, _):
        ctx.message._headers = [(TOPIC, b"in")]
        return ctx.message.key

    with pytest.raises(LookupError, match="did not pass on its key"):
        received(dataclass_of("Change", op=str), table("lines")[:1], see, id_key_field="order_id")


if pydantic:

    def test_a_model_may_unwrap_the_envelope_by_an_alias_or_a_validator():

        class ByAlias(pydantic.BaseModel):
            op: str = pydantic.Field("", validation_alias=pydantic.AliasPath("payload", "op"))

        class ByValidator(pydantic.BaseModel):
            op: str = ""
            unwrap = pydantic.model_validator(mode="before")(lambda data: data["payload"])

        assert [Reader(cls).rewritten(table("accounts")[0][1]).op for cls in (ByAlias, ByValidator)] == ["r", "r"]

    def test_a_model_that_would_keep_base64_is_refused():
        with pytest.raises(TypeError, match=r"Row\.b would get the base64"):
            received(pydantic.create_model("Row", b=(bytes, ...)), [])


@both
def test_a_placeholder_that_stays_in_its_row_is_no_value(make):
    with pytest.raises(ValueError, match="unchanged"):
        Reader(make("Row", note=str)).read(b'{"note":"__debezium_unavailable_value","__unavailable_columns":["note"]}')


@both
def test_a_flat_row_is_no_deletion_and_a_change_is_no_empty_row(make):
    row = make("Row", city=str | None)
    change, flat, whole = make("Change", after=row | None), b'{"id":7,"city":"Oslo"}', b'{"op":"c","after":{"city":"Oslo"}}'
    for cls, right, wrong in [(change, whole, flat), (row, flat, whole)]:
        read = of_topic(Reader(cls), [], by_keys=False)
        for _ in range(3):
            with pytest.raises(ValueError, match=r"takes no key of it.*flat-rows"):
                read(wrong)
            assert "Oslo" in repr(read(right))


@both
def test_a_deletion_without_its_nulls_is_a_change(make):
    row, deletion = make("Row", city=str | None), b'{"op":"d","before":{"city":"Oslo"}}'
    assert of_topic(Reader(make("Change", after=row | None)), [], by_keys=False)(deletion).after is None
    with pytest.raises(ValueError, match="takes no key of it"):
        of_topic(Reader(row), [], by_keys=False)(deletion)


@both
def test_a_record_that_fills_no_field_is_logged_once(make, caplog):
    row = make("Row", city=str | None)
    change, flat, whole = make("Change", after=row | None), {"id": 7, "city": "Oslo"}, {"op": "c", "after": {"city": "Oslo"}}
    for cls, value, warnings in [
        (change, {"after": {"title": "Ada"}}, ["keys title fills no field of Row"]),
        (change, whole, []),
        (row, flat, []),
        (row, {}, []),
        (row, {"@type": "Row"}, []),
        (make("Nothing"), flat, []),
    ]:
        caplog.clear()
        received(cls, [("7", value)] * 3, value_format="json")
        assert all(text in message for text, message in zip(warnings, caplog.messages, strict=True)), value
