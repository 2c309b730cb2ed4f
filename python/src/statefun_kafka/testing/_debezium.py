"""Reads the format debezium, as the worker's package connectjson does."""

from __future__ import annotations

import base64
import contextlib
from collections.abc import Callable
from datetime import date, timedelta
from decimal import Decimal
from typing import Any

from msgspec import Raw
from msgspec.json import decode, encode
from msgspec.json import format as reformat

from .._codec.objects import UNAVAILABLE
from ._connect import DECIMAL, digits, split

_TIMES = "io.debezium.time."
_PLACEHOLDER = b"__debezium_unavailable_value"
_PLACEHOLDERS = (
    _PLACEHOLDER.decode(),
    _PLACEHOLDER.hex(),
    base64.b64encode(_PLACEHOLDER).decode(),
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",  # in an array of UUIDs
    (b'{"%b":"%b"}' % (_PLACEHOLDER, _PLACEHOLDER)).decode(),  # an hstore
)


class _Unavailable(ValueError):
    """A column has Debezium's placeholder, so its row leaves the column out."""

    def __init__(self) -> None:
        super().__init__("it has only Debezium's placeholder for an unchanged long column")


def value(text: bytes) -> bytes:
    """The payload of a value, converted by the logical types of its schema."""
    schema, payload = split(text)
    if payload != b"null" and not schema.startswith(b"{"):
        raise ValueError("the value has no schema: give the record as Debezium writes it, or an object of the message's class")
    return encode(_converted(payload, decode(schema)))


def with_unavailable_columns(text: bytes) -> bytes:
    """For the other formats: the columns with a placeholder stay, and are listed in their rows."""
    if UNAVAILABLE.encode() in text or not any(each.encode() in text for each in _PLACEHOLDERS) or not text.startswith(b"{"):
        return text
    row: dict[str, Any] = {}
    for name, each in decode(text, type=dict[str, Raw]).items():
        row[name] = Raw(with_unavailable_columns(bytes(each)))
    listed = _converted(text, None).get(UNAVAILABLE)
    return encode(row | {UNAVAILABLE: listed} if listed else row)


def key(text: bytes) -> bytes:
    """The same for a key, which may lack its schema, but none of its columns."""
    schema, payload = split(text)
    data = encode(_converted(reformat(payload, indent=-1), decode(schema)))
    if f'"{UNAVAILABLE}":'.encode() in data:
        raise _Unavailable
    return data


def _converted(raw: Raw | bytes, schema: Any) -> Any:
    """Whatever is not converted stays raw, so that no number is rounded."""
    text, schema = bytes(raw), schema if isinstance(schema, dict) else {}
    if text.startswith(b'"') and decode(text) in _PLACEHOLDERS:
        raise _Unavailable
    if text != b"null" and (found := _logical(text, schema)) is not None:
        return found
    if text.startswith(b"{"):
        return _object(decode(text, type=dict[str, Raw]), schema)
    return _array(text, schema) if text.startswith(b"[") else Raw(text)


def _object(members: dict[str, Raw], schema: dict[str, Any]) -> dict[str, Any]:
    if schema.get("type") == "map":
        return {name: _converted(each, schema.get("values")) for name, each in members.items()}
    fields = {each.get("field"): each for each in schema.get("fields") or ()}
    row, left_out = {}, []
    for name, each in members.items():
        try:
            row[name] = _converted(each, fields.get(name))
        except _Unavailable:
            left_out.append(name)
        except ValueError as error:
            raise ValueError(f"field {name}: {error}") from None
    return row | {UNAVAILABLE: left_out} if left_out else row


def _array(text: bytes, schema: dict[str, Any]) -> list[Any]:
    if schema.get("type") == "map":
        pairs = decode(text, type=list[tuple[Raw, Raw]])
        return [[_converted(name, schema.get("keys")), _converted(each, schema.get("values"))] for name, each in pairs]
    items = [_converted(each, schema.get("items")) for each in decode(text, type=list[Raw])]
    # Times are numbers only before their conversion, and decimals only after it.
    if _spells_placeholder(text) or _spells_placeholder(encode(items)):
        raise _Unavailable
    return items


def _spells_placeholder(array: bytes) -> bool:
    with contextlib.suppress(ValueError, TypeError, OverflowError):
        return list(map(float, decode(array))) == list(_PLACEHOLDER)
    return False


def _logical(text: bytes, schema: dict[str, Any]) -> str | Raw | None:
    """The converted value, or None if its type needs no conversion."""
    name, is_text = str(schema.get("name")), text.startswith(b'"')
    if name == DECIMAL:
        return digits(decode(text), (schema.get("parameters") or {}).get("scale")) if is_text else None
    if name == "io.debezium.data.VariableScaleDecimal":
        number = decode(text, type=dict[str, Any])
        return digits(str(number.get("value") or ""), number.get("scale"))
    if name in ("io.debezium.data.Json", "io.debezium.data.Uuid") and text == b'""':  # a NOT NULL column that the log does not have
        return Raw(b"null")
    if name == "io.debezium.data.Json":
        with contextlib.suppress(ValueError):  # A string that is no JSON stays a string.
            return Raw(reformat(decode(text).encode() if is_text else text, indent=-1))
    if name == "io.debezium.data.Bits":
        return Raw(str(Decimal(int.from_bytes(decode(text, type=bytes), "little"))))  # An int has a limit of digits.
    if name in (_TIMES + "IsoDate", _TIMES + "IsoTime", _TIMES + "IsoTimestamp"):
        return decode(text, type=str).removesuffix("Z") if is_text else None
    if name in _COUNTED:
        write, per_second = _COUNTED[name]
        return write(decode(text, type=int), per_second)
    if name.startswith(_TIMES) and name != _TIMES + "Year" and text[0] in b"-0123456789":
        raise ValueError(f"the unit of {name} is not known")
    return None


def _date(days: int) -> str:
    cycles, rest = divmod(days, 146_097)  # The calendar repeats after 400 years, and a date ends with the year 9999.
    day = date(1970, 1, 1) + timedelta(rest)
    year = day.year + 400 * cycles
    return f"{'-' * (year < 0)}{abs(year):04}-{day:%m-%d}"


def _timestamp(count: int, per_second: int) -> str:
    if count in (9223372036825200000, -9223372036832400000, 2**63 - 1, -(2**63)):
        return "infinity" if count > 0 else "-infinity"
    days, rest = divmod(count, 86_400 * per_second)
    return f"{_date(days)}T{_time(rest, per_second)}"


def _time(count: int, per_second: int) -> str:
    sign, seconds, fraction = _split_seconds(count, per_second)
    return f"{sign}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}{fraction}"


def _duration(count: int, per_second: int) -> str:
    return "{}PT{}{}S".format(*_split_seconds(count, per_second))


def _split_seconds(count: int, per_second: int) -> tuple[str, int, str]:
    seconds, rest = divmod(abs(count), per_second)
    return "-" * (count < 0), seconds, f".{rest * 10**9 // per_second:09}".rstrip(".0")


_COUNTED: dict[str, tuple[Callable[[int, int], str], int]] = {
    _TIMES + "Date": (lambda days, _: {-2147472692: "infinity", -2147472691: "-infinity"}.get(days) or _date(days), 1),
    _TIMES + "Time": (_time, 10**3),
    _TIMES + "MicroTime": (_time, 10**6),
    _TIMES + "NanoTime": (_time, 10**9),
    _TIMES + "Timestamp": (_timestamp, 10**3),
    _TIMES + "MicroTimestamp": (_timestamp, 10**6),
    _TIMES + "NanoTimestamp": (_timestamp, 10**9),
    _TIMES + "MicroDuration": (_duration, 10**6),
    _TIMES + "NanoDuration": (_duration, 10**9),
}
_COUNTED |= {"org.apache.kafka.connect.data." + name: _COUNTED[_TIMES + name] for name in ("Date", "Time", "Timestamp")}
