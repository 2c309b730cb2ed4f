"""Short headers and usual calls are written and read in fewer steps than others, with the same outcome."""

import random

import pytest

from statefun_kafka._wire.protobuf import (
    Header,
    RequestError,
    _read_any_call,
    _read_usual_call,
    address,
    field,
    function_head,
    header,
    read_call,
    read_headers,
    text,
    typed_value,
)
from statefun_kafka.testing._answer import write_call


def outcome(metadata):
    try:
        return read_headers(metadata)
    except (ValueError, IndexError):
        return "refused"


@pytest.mark.parametrize("value", [None, b"", b"v", b"\x18\x01", b"\x12\x00\x18\x01", *(b"v" * size for size in range(115, 135))])
@pytest.mark.parametrize("name", ["", "n", "größe", "n" * 120, "n" * 200])
def test_a_header_is_the_protobuf_message_and_comes_back(name, value):
    content = text(b"\x0a", name) + (field(b"\x12", value) if value else b"") + (b"" if value is None else b"\x18\x01")
    assert header(name, value) == field(b"\x22", content)
    headers = [("first", b"1"), (name, value), ("last", b"2")]
    assert read_headers(b"".join(header(*each) for each in headers)) == headers


@pytest.mark.parametrize("name", ["", "n", "größe", "n" * 120, "n" * 200])
def test_a_prepared_header_is_the_same_for_values_of_all_lengths(name):
    prepared = Header(name)
    for value in map(random.Random(1).randbytes, range(300)):
        assert prepared.of(value) == header(name, value)


def test_damaged_headers_are_read_as_the_long_way_reads_them():
    chance, unknown_field = random.Random(1), b"\x28\x00"  # behind which nothing is read the short way
    for _ in range(5000):
        metadata = bytearray(header("id", b"abc") + header("n", b"\x18\x01") + header("empty", b""))
        for _ in range(chance.randint(1, 2)):
            metadata[chance.randrange(len(metadata))] = chance.choice([0, 1, 2, 3, 5, 0x0A, 0x12, 0x18, 0x22, 0x7F, 0x80, 0xFF])
        damaged = bytes(metadata[: chance.choice([len(metadata), chance.randrange(len(metadata))])])
        assert outcome(damaged) == outcome(unknown_field + damaged), damaged


def random_call(chance):
    def some(least=0):
        size = chance.choice([least, 1, 2, 5, 10, 18, 26, 34] * 8 + [*range(120, 130), 300, chance.randrange(16200, 16400)])
        return bytes(chance.choices(b"a\x0a\x10\x01\x12\x1a\x22", k=min(size, 40))).ljust(size)

    def message():
        return chance.choice([b"", some()]), typed_value(some(), some()) + chance.choice([b"", header("n", some())])

    target = address(function_head(f"{some(1).decode()}/{some(1).decode()}"), some().decode() + chance.choice(["", "é"]))
    states = {some(): chance.choice([None, (some(), some())]) for _ in range(chance.randrange(3))}
    return write_call(target, states, [message() for _ in range(chance.randrange(3))])


def call_or_refusal(read, body):
    try:
        return read(body)
    except RequestError as error:
        return str(error)


def test_whole_and_damaged_calls_are_read_as_the_long_way_reads_them():
    chance = random.Random(1)
    for _ in range(2000):
        body = random_call(chance)
        assert read_call(body) == _read_any_call(body)
        for _ in range(20):
            at = chance.randrange(min(len(body), 400))
            byte = chance.choice([0, 1, 0x0A, 0x10, 0x12, 0x1A, 0x22, 0x7F, 0x80, 0xFF, body[at] + 1, body[at] - 1]) % 256
            damaged = body[:at] + chance.choice([bytes([byte]) + body[at + 1 :]] * 8 + [body[at + 1 :], b""])
            assert call_or_refusal(read_call, damaged) == call_or_refusal(_read_any_call, damaged), damaged


@pytest.mark.parametrize("size", [0, 1, 127, 128, 5000])
def test_the_calls_of_a_worker_are_read_the_short_way(size):
    target, value = address(function_head("shop/cart"), "ada"), (b"shop/Item", b"v" * size)
    messages = [(b"", typed_value(*value) + header("n", b"v")), (target, typed_value(*value))]
    body = write_call(target, {b"new": None, b"old": value}, messages)
    assert _read_usual_call(body) == _read_any_call(body)
