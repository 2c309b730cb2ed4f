"""Reads what Kafka Connect's JsonConverter writes, as the worker's package connectjson does."""

from __future__ import annotations

import base64
import re
from decimal import Decimal
from typing import Any

from msgspec import Raw
from msgspec.json import decode, encode
from msgspec.json import format as reformat

DECIMAL = "org.apache.kafka.connect.data.Decimal"


def split(text: bytes) -> tuple[bytes, bytes]:
    """The schema and the payload of an object that has both. Any other text is a payload whose schema is null."""
    try:
        envelope = decode(text, type=dict[str, Raw])
    except ValueError:
        return b"null", text
    return (bytes(envelope["schema"]), bytes(envelope["payload"])) if envelope.keys() == {"schema", "payload"} else (b"null", text)


def payload(text: bytes, *, with_decimals: bool) -> bytes:
    """What the formats connect-json and connect-json-decimals make of a key or a value."""
    schema, data = split(text)
    return encode(_with_decimals(Raw(data), decode(schema))) if with_decimals and DECIMAL.encode() in schema else data


def _with_decimals(value: Raw, schema: Any) -> Any:
    """The value with digits in the place of base64. All else stays raw, so that no number is rounded."""
    match bytes(value)[:1], schema:
        case b'"', {"type": "bytes", "name": name} if name == DECIMAL:
            return digits(decode(value), (schema.get("parameters") or {}).get("scale"))
        case b"{", {"type": "struct", "fields": fields}:
            by_name = {each.get("field"): each for each in fields}
            return {name: _with_decimals(each, by_name.get(name)) for name, each in decode(value, type=dict[str, Raw]).items()}
        case b"{", {"type": "map", "values": values}:
            return {name: _with_decimals(each, values) for name, each in decode(value, type=dict[str, Raw]).items()}
        case b"[", {"type": "map", "keys": keys, "values": values}:
            return [[_with_decimals(key, keys), _with_decimals(each, values)] for key, each in decode(value, type=list[tuple[Raw, Raw]])]
        case b"[", {"type": "array", "items": items}:
            return [_with_decimals(each, items) for each in decode(value, type=list[Raw])]
    return value


def digits(text: str, scale: Any) -> str:
    """The digits of a decimal in base64."""
    try:
        number = base64.b64decode(text, validate=True)
    except ValueError:
        if re.fullmatch(r"-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?", text):
            return text
        raise
    if not number or scale is None:
        raise ValueError(f"the decimal {text!r} is empty, or its schema has no scale")
    return f"{Decimal(f'{int.from_bytes(number, signed=True)}e{-int(scale)}'):f}"


def id_of(key: bytes) -> str:
    """The id for a key in JSON. Of an object with one field, that field counts."""
    key = reformat(key, indent=-1)
    if key.startswith(b"{") and len(fields := decode(key, type=dict[str, Raw])) == 1:
        (key,) = map(bytes, fields.values())
    if key == b"null":
        raise ValueError("the key is null")
    return decode(key, type=str) if key.startswith(b'"') else key.decode()
