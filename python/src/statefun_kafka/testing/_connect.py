"""Reads what Kafka Connect's JsonConverter writes, as the worker's package connectjson does."""

from __future__ import annotations

import base64
import re
from decimal import Decimal
from typing import Any

from msgspec import Raw
from msgspec.json import decode, encode
from msgspec.json import format as reformat

_DECIMAL = "org.apache.kafka.connect.data.Decimal"


def payload(text: bytes, *, with_decimals: bool) -> bytes:
    """The payload of an object that has a schema and a payload. Any other text stays as it is."""
    try:
        envelope = decode(text, type=dict[str, Raw])
    except ValueError:
        return text
    if envelope.keys() != {"schema", "payload"}:
        return text
    if with_decimals and _DECIMAL.encode() in bytes(envelope["schema"]):
        return encode(_with_decimals(envelope["payload"], decode(envelope["schema"])))
    return bytes(envelope["payload"])


def _with_decimals(value: Raw, schema: Any) -> Any:
    """The value with digits in the place of base64. All else stays raw, so that no number is rounded."""
    match bytes(value)[:1], schema:
        case b'"', {"type": "bytes", "name": name} if name == _DECIMAL:
            return _digits(decode(value), (schema.get("parameters") or {}).get("scale"))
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


def _digits(text: str, scale: Any) -> str:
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
