"""Turns the ways in which producers write a number, a time or bytes into the one that msgspec and pydantic read.

Each function gets a value of JSON, in which a number with a fraction or an exponent is a Decimal. A value that the function does not know
is returned as it is, and the library then refuses it.
"""

from __future__ import annotations

import base64
import math
import re
from datetime import date, datetime, time, timedelta
from decimal import Context, Decimal
from typing import Any

EXACT_BELOW = 2**53
"""A float holds every whole number below this one."""

_MOST_DIGITS = 4300  # Python's own limit for an int from a text
_NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]{1,9})?")
_NOT_FINITE = {"NaN": math.nan, "Infinity": math.inf, "-Infinity": -math.inf}


def whole(value: Any) -> Any:
    """The int of 1200.0, 1.2e3 or "1200", or of the decimal that Debezium writes for a NUMBER."""
    if type(value) is dict:
        value = decimal(value)
    if type(value) is str:
        if value.isdigit() and value.isascii() and len(value) < 21 and (value[0] != "0" or value == "0"):  # a 64-bit number of Protobuf
            return int(value)
        if not _NUMBER.fullmatch(value):
            return value
        value = Decimal(value)
    if type(value) is not Decimal:
        return value
    if value != value.to_integral_value():
        raise ValueError("the number has a fraction, and the field is an int")
    # An exponent must not turn a few bytes into thousands of digits.
    if value and (value.adjusted() >= _MOST_DIGITS or int(value.as_tuple().exponent) > 308):
        raise ValueError("the number is too large")
    return int(value)


def nearest(number: Decimal | int) -> float:
    """The float that is nearest to a number."""
    result = float(Decimal(number))
    if math.isinf(result):
        raise ValueError("the number is too large for a float")
    return result


def real(value: Any) -> Any:
    """The float of a number, which may be in quotes, or of "NaN" and "Infinity"."""
    if type(value) is Decimal or type(value) is int:
        if -EXACT_BELOW < (result := float(value) if type(value) is Decimal else value) < EXACT_BELOW:
            return float(result)
    elif type(value) is not str or not _NUMBER.fullmatch(value):
        return _NOT_FINITE.get(value, value) if type(value) is str else value
    number = Decimal(value)
    result = nearest(number)
    # Producers print a float with its shortest digits, or with a fixed number of them. Any other number has digits that a float loses.
    digits = len(bytes(number.as_tuple().digits).rstrip(b"\0")) or 1
    if number != Decimal(repr(result)) and number != Context(prec=digits).create_decimal_from_float(result):
        raise ValueError("a float would round the number: declare the field as Decimal or int")
    return result


def unquoted_real(value: Any) -> Any:
    """The same for pydantic, which reads numbers in quotes itself."""
    if type(value) is str and not (_NUMBER.fullmatch(value) and abs(float(value)) >= EXACT_BELOW):
        return value
    return real(value)


def decimal(value: Any) -> Any:
    """The text of a number, of a google.type.Decimal, or of the scale and bytes that Confluent and Debezium write."""
    if type(value) is Decimal:
        return str(value)
    if type(value) is not dict or type(value.get("value")) is not str:
        return value
    if len(value) == 1:
        return value["value"]
    if type(value.get("scale")) is int and value.keys() <= {"value", "scale", "precision"} and len(value["value"]) < 2000:
        unscaled = int.from_bytes(base64.b64decode(value["value"], validate=True), signed=True)
        return f"{unscaled}E{-value['scale']}"
    return value


def flag(value: Any) -> Any:
    """The bool of "true" or "false"."""
    return value == "true" if value in ("true", "false") else value


def binary(value: Any) -> Any:
    """Standard base64 for that of URLs, with or without padding, for Node's Buffer, and for Go's array of bytes and its null."""
    if type(value) is dict and value.get("type") == "Buffer" and type(value.get("data")) is list:
        value = value["data"]
    if type(value) is list and all(type(each) is int for each in value):
        return base64.b64encode(bytes(value)).decode()
    if type(value) is not str:
        return "" if value is None else value
    return value.replace("-", "+").replace("_", "/") + "=" * (-len(value) % 4)


FINER_THAN_MICROSECONDS = re.compile(r"(\.[0-9]{6})[0-9]+")
_JAVA_TIME = re.compile(r"((?:[0-9-]{10}[Tt ])?\d\d:\d\d)(:\d\d(?:\.\d+)?)?(?:([Zz]|[+-]\d\d)(:?\d\d)?(?:\[[\w/:+-]+\])?)?", re.ASCII)


def moment(value: Any) -> Any:
    """RFC 3339 with microseconds at most. msgspec would round nanoseconds, also into the next day."""
    if type(value) is list:
        return _from_parts(datetime, value, 5, 7)
    if type(value) is not str:
        return value
    if len(value) in (20, 24, 27, 30) and value[-1] == "Z" and value[16] == ":" and value[19] in ".Z":  # as the worker writes it
        return value[:26] + "Z" if len(value) == 30 and value[26:29].isdigit() else value
    if not (match := _JAVA_TIME.fullmatch(value)):
        return value
    start, seconds, zone, minutes = match.groups("")
    return start + (seconds[:10] or ":00") + zone + (minutes or (":00" if len(zone) == 3 else ""))


def time_of_day(value: Any) -> Any:
    """The same for a time without a date, which may be a google.type.TimeOfDay."""
    value = _listed(value, "hours", "minutes", "seconds", "nanos")
    return _from_parts(time, value, 2, 4) if type(value) is list else moment(value)


_MIDNIGHT = re.compile(r"([0-9-]{10})[T ]00:00:00(?:\.0+)?(?:Z|[+-]\d\d:\d\d)?")


def day(value: Any) -> Any:
    """The text of a google.type.Date, of Jackson's [2026, 2, 1], of Connect's days since 1970, or of a midnight of Go or JavaScript."""
    if type(value) is str:
        return match[1] if len(value) > 10 and (match := _MIDNIGHT.fullmatch(value)) else value
    if type(value) is int and abs(value) < 3_000_000 and (value % 86400 or not value):  # the others may be seconds
        return (date(1970, 1, 1) + timedelta(value)).isoformat()
    value = _listed(value, "year", "month", "day")
    return _from_parts(date, value, 3, 3) if type(value) is list else value


def _listed(value: Any, *keys: str) -> Any:
    """The values of an object that has just these keys."""
    return [value[key] for key in keys] if type(value) is dict and value.keys() == set(keys) else value


def _from_parts(cls: Any, parts: list[Any], least: int, most: int) -> Any:
    """The text of a time that Jackson has written as numbers. It leaves out seconds and nanoseconds that are zero."""
    if not least <= len(parts) <= most or any(type(part) is not int for part in parts):
        return parts
    if len(parts) == most and cls is not date:
        parts = [*parts[:-1], parts[-1] // 1000]
    return cls(*parts).isoformat()


_SECONDS = re.compile(r"([0-9]{1,12})(?:\.([0-9]{1,6})[0-9]*)?s")  # most durations of Protobuf
_AMOUNT = r"[0-9]{1,19}(?:\.[0-9]{1,19})?"
_GO_DURATION = re.compile(rf"-?(?:{_AMOUNT}(?:h|ms|m|s|us|µs|ns)){{1,6}}")
_ISO_DURATION = re.compile(rf"(?i)[+-]?P(?=.)(?:0Y0M)?(?:-?{_AMOUNT}D)?(?:T(?=.)(?:-?{_AMOUNT}H)?(?:-?{_AMOUNT}M)?(?:-?{_AMOUNT}S)?)?")
# Python's "-1 day, 23:59:59" has a sign for its days only, and .NET's "-1.02:03:04" one for the whole.
_CLOCK = re.compile(r"(?:(-?\d{1,9}) days?, |(-?)(?:(\d{1,8})\.)?)(\d{1,9}):([0-5]\d):([0-5]\d)(?:\.(\d{1,6})\d*)?", re.ASCII)
_PART = re.compile(r"(-?)([0-9]+)\.?([0-9]*)(ms|us|µs|ns|[dhms])")
_NANOSECONDS = {"d": 86400 * 10**9, "h": 3600 * 10**9, "m": 60 * 10**9, "s": 10**9, "ms": 10**6, "us": 1000, "µs": 1000, "ns": 1}


def duration(value: Any) -> Any:
    """The timedelta of "1.5s", "1h30m", "PT1.5S" or "01:30:00". Java gives each part of a negative duration a sign."""
    if type(value) is not str:
        return value
    if match := _SECONDS.fullmatch(value):
        return timedelta(0, int(match[1]), int(match[2].ljust(6, "0")) if match[2] else 0)
    if match := _CLOCK.fullmatch(value):
        signed_days, sign, days, hours, minutes, seconds, fraction = match.groups("")
        rest = timedelta(int(days or 0), int(hours) * 3600 + int(minutes) * 60 + int(seconds), int(fraction.ljust(6, "0")))
        return -rest if sign else timedelta(int(signed_days or 0)) + rest
    if not (_GO_DURATION.fullmatch(value) or _ISO_DURATION.fullmatch(value)):
        return FINER_THAN_MICROSECONDS.sub(r"\1", value)
    nanoseconds = 0
    for sign, before, fraction, unit in _PART.findall(value.lstrip("-").lower()):
        part = int(before + fraction) * _NANOSECONDS[unit] // 10 ** len(fraction)
        nanoseconds += -part if sign else part
    result = timedelta(0, 0, abs(nanoseconds) // 1000)
    return -result if (nanoseconds < 0) != (value[0] == "-") else result
