"""What libraries return from steps. libraries_test.go runs this, with the last release in RELEASED_SDK."""

import enum
import importlib
import os
import random
import subprocess
import sys
import types
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import django.conf
import numpy as np
import pandas as pd
import pydantic
import pytest
import sqlmodel
import statefun_kafka as sf
from asyncpg.pgproto import pgproto
from django.db import models
from sqlalchemy import create_engine, orm
from statefun_kafka._codec.kept import Keeper
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Workflow

sys.modules["released"] = types.ModuleType("released")
sys.modules["released"].__path__ = [os.environ["RELEASED_SDK"] + "/statefun_kafka"]
released = importlib.import_module("released._codec.kept")

django.conf.settings.configure()
django.setup()

# These have the names of their bases, as the UUID of asyncpg has.
SUB = {cls: type(cls.__name__, (cls,), {}) for cls in (str, int, float, bytes, bytearray, Decimal, date, time, datetime, timedelta)}


def scalars(r):
    """Annotations, each with a value of a library and the standard value that is equal to it."""
    small, large, data, real = r.randrange(-128, 128), r.getrandbits(64), r.randbytes(16), r.uniform(-1e9, 1e9)
    span = timedelta(microseconds=r.randrange(-(10**15), 10**15))
    at, zone, fold = datetime(2010, 1, 1) + span, r.choice([None, UTC, ZoneInfo("Europe/Berlin")]), r.randrange(2)
    yield from ((int, cls(small), small) for cls in (np.int8, np.int16, np.int32, np.int64, np.float32, SUB[int]))
    yield from ((float, cls(small / 8), small / 8) for cls in (np.float16, np.float32))
    yield from ((float, cls(real), real) for cls in (np.float64, np.longdouble, SUB[float]))
    yield from ((float, np.float32(each), float(each)) for each in ("inf", "nan", "-0"))
    yield from ((cls, np.int64(small), cls(small)) for cls in (float, Decimal))
    yield from ((cls, np.uint64(large | 1 << 63 | 1), large | 1 << 63 | 1) for cls in (int, Any, float))  # No float holds it.
    yield from ((cls, np.bool_(small > 0), small > 0) for cls in (bool, Any))
    yield from ((cls, pgproto.UUID(data), UUID(bytes=data)) for cls in (UUID, Any, str | UUID))
    yield from ((bytes, cls(data + b"\0"), data + b"\0") for cls in (np.bytes_, SUB[bytes]))
    yield from ((str, cls(data.hex()), data.hex()) for cls in (np.str_, SUB[str]))
    yield from ((datetime | None, each, None) for each in (pd.NaT, pd.NA, np.datetime64("NaT", "s")))
    yield from ((datetime, np.datetime64(at, unit), at) for unit in ("us", "ns"))
    yield from (
        (date, each, at.date()) for each in (np.datetime64(at.date()), np.datetime64(at.date(), "ns"), SUB[date](*at.timetuple()[:3]))
    )
    yield from ((timedelta, np.timedelta64(span, unit), span) for unit in ("us", "ns"))
    yield timedelta, SUB[timedelta](span.days, span.seconds, span.microseconds), span
    yield Decimal, SUB[Decimal](f"{large}{large}.10"), Decimal(f"{large}{large}.10")
    yield time, SUB[time].fromisoformat(str(at.time())), at.time()
    yield Any, pd.Timestamp(at, tz=UTC), at.replace(tzinfo=UTC)
    yield Any, pd.Timedelta(span), span
    twice = (2025, 10, 26, 2, 30, 0, at.microsecond, zone)  # Berlin had this time twice.
    yield datetime, SUB[datetime](*twice, fold=fold), datetime(*twice, fold=fold if isinstance(zone, ZoneInfo) else 0)


def container(r, inner):
    match r.randrange(5):
        case 0:
            return list[inner], lambda each: [each, each]
        case 1:
            return dict[str, inner], lambda each: {"k": each}
        case 2:
            return tuple[int, inner], lambda each: (1, each)
        case 3:
            return (cls := make_dataclass("Row", [("field", inner)])), cls
    return (model := pydantic.create_model("Model", field=(inner, ...))), lambda each: model.model_construct(field=each)


@pytest.mark.parametrize("seed", range(10))
def test_a_scalar_comes_back_exactly_wherever_it_stands_also_in_the_release(seed):
    r = random.Random(seed)
    for case in scalars(r):
        annotation, given, plain = case
        for _ in range(r.randrange(3)):
            annotation, wrap = container(r, annotation)
            given, plain = wrap(given), wrap(plain)
        new, old = Keeper(annotation), released.Keeper(annotation)
        data = new.write(given)
        assert repr(new.read(data)) == repr(old.read(data)) == repr(plain), case
        assert old.write(given) == data, case


@dataclass
class Derived:
    n: int

    def __post_init__(self):
        self.twice = np.int64(2 * self.n)


@pytest.mark.parametrize(
    ("annotation", "value", "data"),
    [
        (datetime, pd.Timestamp(1001), b'{"@type":"Timestamp","@value":"1970-01-01 00:00:00.000001001"}'),
        (timedelta, pd.Timedelta(1001), b'{"@type":"Timedelta","@value":"0 days 00:00:00.000001001"}'),
        (np.int64, np.int64(3), b'"3"'),
        (Derived, Derived(1), b'{"n":1,"@more":{}}'),
    ],
)
def test_what_releases_have_stored_stays_so(annotation, value, data):
    assert Keeper(annotation).write(value) == data
    assert repr(Keeper(annotation).read(data)) == repr(value)


def test_a_process_that_has_not_imported_pandas_reads_its_times():
    data = Keeper(datetime).write(pd.Timestamp(1001))
    code = f"import datetime, statefun_kafka._codec.kept as k; print(k.Keeper(datetime.datetime).read({data}).value)"
    assert subprocess.check_output([sys.executable, "-c", code]) == b"1001\n"


def kit_for(annotation, value, show=repr):
    app = sf.App("t")

    @app.step
    def load() -> annotation:
        return value

    @app.workflow
    async def w(wf: Workflow, start: str) -> None:
        try:
            wf.publish("out", show(await wf.run(load)))
        except Failed as error:
            wf.publish("out", str(error))

    return TestKit(app)


def result(kit):
    kit.send("t/w", "k", "go")
    return kit.published("out")[0].value


@pytest.mark.parametrize(
    ("annotation", "value", "said"),
    [
        (Any, pd.Timestamp(1001), "a pandas.Timestamp that no datetime holds exactly"),
        (Any, pd.Timedelta(1001), "a pandas.Timedelta that no timedelta holds exactly"),
        (datetime, np.datetime64(1001, "ns"), "a numpy.datetime64 that no datetime holds exactly"),
        (datetime, np.datetime64("12000-01-01"), "a numpy.datetime64 that no datetime holds exactly"),
        (timedelta, np.timedelta64(1, "M"), "a numpy.timedelta64 that no timedelta holds exactly"),
        (datetime, pd.NaT, "NaT, a missing value"),
        (int, pd.NA, "<NA>, a missing value"),
        (float, np.complex64(1j), "a complex64"),
    ],
)
def test_what_would_change_is_refused_by_name(annotation, value, said):
    assert f"result[0] is {said}" in result(kit_for(list[annotation], [value]))


def test_keys_and_members_of_sets():
    assert result(kit_for(dict[int, set[int]], {np.int64(1): {np.int64(10), np.int64(9)}})) == "{1: {9, 10}}"


def test_a_workflow_can_publish_a_time_of_pandas():
    assert "2020-01-02T00:00:00" in str(result(kit_for(datetime, pd.Timestamp("2020-01-02"), lambda at: {"at": at})))


class Base(orm.DeclarativeBase):
    pass


class Colour(enum.Enum):
    RED = "red"


class Car(orm.MappedAsDataclass, Base):
    __tablename__ = "car"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True, init=False)
    built: orm.Mapped[date]
    colour: orm.Mapped[Colour | None] = orm.mapped_column(default=None)


def test_a_mapped_dataclass_is_stored(caplog):
    Base.metadata.create_all(engine := create_engine("sqlite://"))
    with orm.Session(engine, expire_on_commit=False) as session:
        session.add_all(cars := [Car(date(2020, 1, 2)), Car(date(2020, 1, 2), Colour.RED)])
        session.commit()
    assert result(kit_for(list[Car], cars)) == repr(cars)
    stored_by_0_5 = b'{"id":{"@type":"int","@value":1},"built":{"@type":"date","@value":"2020-01-02"},"colour":null,"@more":{}}'
    assert Keeper(Car).read(stored_by_0_5) == cars[0]
    assert not caplog.messages


class OfAlchemy(Base):
    __tablename__ = "of_alchemy"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)


class OfDjango(models.Model):
    class Meta:
        app_label = "t"


class WithoutTable(sqlmodel.SQLModel):
    id: int = sqlmodel.Field(primary_key=True)


class WithTable(WithoutTable, table=True):
    pass


@pytest.mark.parametrize("value", [OfDjango(1), OfAlchemy(id=1), WithTable(id=1), pd.DataFrame(), pd.Series([1]), np.array([1])])
def test_a_type_that_is_never_stored_gets_one_warning_before_the_step_runs(value, caplog):
    cls = make_dataclass("Found", [("rows", list[type(value)] | None)])
    kit = kit_for(cls, cls([value]))
    (warning,) = caplog.messages
    assert f"the step load: in its result, a {type(value).__name__} cannot be stored" in warning
    assert "test_results.py:" in warning
    assert "its result cannot be stored" in result(kit)
    assert caplog.messages.count(warning) == 1
    assert result(kit_for(cls, cls(None))) == "Found(rows=None)"


def test_a_model_without_a_table_gets_no_warning(caplog):
    assert (result(kit_for(WithoutTable, WithoutTable(id=1))), caplog.messages) == ("WithoutTable(id=1)", [])
