"""The texts for the keys of maps, which all SDKs and the commands share."""

import json
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from pathlib import Path
from typing import Any, Literal, NamedTuple, NewType
from uuid import UUID

import pytest

from statefun_kafka._app.maps.keys import DeclaredKeys, Keys, Range

VECTORS = Path(__file__).parents[2] / "internal/protocol/mapkey/testdata/keys.json"
Colour = Enum("Colour", {"RED": "red"})
Level = IntEnum("Level", {"HIGH": 7})


class Slot(NamedTuple):
    day: date
    colour: Colour


def test_keys_have_the_shared_form():
    vectors = json.loads(VECTORS.read_bytes())
    assert vectors
    for each in vectors:
        names = each["type"].split(",")
        shown = json.loads(each["shown"]) if len(names) > 1 else [each["shown"]]
        parts = [{"text": str, "int": int, "time": datetime.fromisoformat}[name](part) for name, part in zip(names, shown, strict=True)]
        key, annotation = (tuple(parts), tuple[*map(type, parts)]) if len(parts) > 1 else (parts[0], type(parts[0]))
        keys, data = DeclaredKeys("m", annotation), each["key"].encode()
        assert (keys.name, keys.encode(key), Keys().encode(key), keys.decode(data)) == (each["type"], data, data, key)


@pytest.mark.parametrize(
    ("annotation", "key", "name", "data"),
    [
        (NewType("Id", str), "a", "text", b"a"),
        (tuple[Literal["buy", "sell"], Literal[7]], ("buy", 7), "text,int", b"buy\x010000000000000000007"),
        (Literal[Colour.RED], Colour.RED, "text", b"red"),
        (UUID, UUID(int=10), "text", b"00000000-0000-0000-0000-00000000000a"),
        (Level, Level.HIGH, "int", b"0000000000000000007"),
        (Slot, Slot(date(999, 1, 2), Colour.RED), "text,text", b"0999-01-02\x01red"),
        (datetime, datetime(2026, 1, 1, 2, tzinfo=timezone(timedelta(hours=2))), "time", b"2026-01-01T00:00:00.000000000Z"),
    ],
)
def test_other_types_are_written_as_shared_ones(annotation, key, name, data):
    keys = DeclaredKeys("m", annotation)
    assert (keys.name, keys.encode(key), Keys().encode(key), keys.decode(data)) == (name, data, data, key)
    assert type(keys.decode(data)) is type(key)


@pytest.mark.parametrize("annotation", [float, Decimal, tuple[Decimal, int]])
def test_a_fraction_is_refused_with_advice_that_keeps_the_order(annotation):
    with pytest.raises(TypeError, match="cannot be the key of a Map: use an int in the smallest unit"):
        DeclaredKeys("m", annotation)


@pytest.mark.parametrize(
    "annotation", [Literal["a", 1], bool, bytes, Any, str | int, str | None, tuple, tuple[str, ...], tuple[str, tuple[int, int]]]
)
def test_other_types_are_refused(annotation):
    with pytest.raises(TypeError, match="cannot be the key of a Map: use str"):
        DeclaredKeys("m", annotation)


@pytest.mark.parametrize(
    ("annotation", "key", "text"),
    [
        (str, "a\0", "NUL"),
        (str, "\ud800", "surrogates"),
        (int, 2**63, "64 bits"),
        (int, True, "bool where int"),
        (datetime, datetime(2026, 1, 1), "no time zone"),
        (date, datetime(2026, 1, 1, tzinfo=UTC), "datetime where date"),
        (tuple[str, int], ("a",), r"tuple of \(str, int\)"),
        (tuple[str, int], ("a\x01", 1), "separates"),
    ],
)
def test_a_key_that_would_not_come_back_is_refused(annotation, key, text):
    with pytest.raises((TypeError, ValueError), match=f"a key of the map m .*{text}"):
        DeclaredKeys("m", annotation).encode(key)


@pytest.mark.parametrize(("annotation", "data"), [(datetime, b"2026-01-01T00:00:00.000000001Z"), (Colour, b"blue"), (date, b"20260101")])
def test_a_stored_key_that_python_cannot_hold_is_refused(annotation, data):
    with pytest.raises(ValueError, match="does not fit its declared type"):
        DeclaredKeys("m", annotation).decode(data)


def test_an_aware_datetime_of_pydantic_is_a_time():
    pydantic = pytest.importorskip("pydantic")
    keys, key = DeclaredKeys("m", pydantic.AwareDatetime), datetime(2026, 1, 1, tzinfo=UTC)
    assert (keys.name, keys.decode(keys.encode(key))) == ("time", key)
    with pytest.raises(TypeError, match="cannot be the key"):
        DeclaredKeys("m", pydantic.NaiveDatetime)


def test_a_bound_with_nul_divides_the_keys_as_python_does():
    texts, with_nul = ["", "a", "a\x02", "ab", "b"], ["\0", "a\0", "a\0z"]
    pairs = [(first, second) for first in texts for second in texts]
    pair_bounds = [bound for each in with_nul for bound in [(each,), (each, "b"), ("a", each)]]
    for annotation, stored, bounds in [(str, [*texts, "a\x01"], with_nul), (tuple[str, str], pairs, pair_bounds)]:
        keys = DeclaredKeys("m", annotation)
        for bound in bounds:
            scan = keys.scan(Range(bound, bound, limit=1))
            assert scan.start == scan.stop
            assert b"\0" not in scan.start
            assert [key for key in stored if keys.encode(key) >= scan.start] == [key for key in stored if key >= bound]
