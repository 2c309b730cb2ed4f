"""The short ways for the usual headers of a record give what reading them one by one gives."""

from contextlib import suppress
from itertools import permutations, product

from statefun_kafka._app.messages import ID, MICROS, OFFSET, PARTITION, SENT, TIMESTAMP, TOPIC, MessageInfo, time_of_record
from statefun_kafka._wire.protobuf import header, read_headers

NOW = 1_800_000_000_000


def usual(timestamp=b"1700000000000", topic=b"orders", offset=b"42"):
    return [header(TIMESTAMP, timestamp), header(TOPIC, topic), header(PARTITION, b"3"), header(OFFSET, offset)]


def variants():
    times = [None, b"", b"-1", b"0", b"-100000000000", b"0" * 13, b"x" * 13, *(b"%d" % (NOW + n) for n in (0, 1, 1001, 999 * NOW))]
    further = [b"", header(SENT, b"5"), header(ID, b"a"), header(MICROS, b"%d007" % NOW), header(TIMESTAMP, b"7"), header("a", None)]
    yield from (b"".join(usual(time)) + more for time, more in product(times, further))
    yield from (b"".join(usual(topic=b"t" * n, offset=b"9" * (n % 21))) for n in range(250))
    yield from (b"".join(some) for n in range(1, 5) for some in permutations(usual(), n))
    first, *others = usual()
    yield first + header(TOPIC, b"orders\x18\x01" + b"".join(others[1:])[:-2])  # a value that looks like further headers
    whole = b"".join(usual())
    yield from (whole[:at] + bytes([whole[at] ^ bit]) + whole[at + 1 :] for at in range(len(whole)) for bit in (1, 16))


def values(info):
    for read in (info._find_id, info._microseconds, info._time_of_output, info.passed_on, lambda: (info.topic, info.offset, info.headers)):
        try:
            yield read()
        except ValueError as error:
            yield str(error)


def test_all_values_are_the_same(monkeypatch):
    monkeypatch.setattr("time.time_ns", lambda: NOW * 1_000_000)
    compared = 0
    for metadata in variants():
        headers = None
        with suppress(Exception):  # A changed length may leave no protobuf.
            headers = read_headers(metadata)
        if headers:
            compared += 1
            assert list(values(MessageInfo("a/b", metadata))) == list(values(MessageInfo("a/b", b"", headers))), metadata
            if found := time_of_record(metadata):
                assert found == MessageInfo("a/b", b"", headers)._time_of_output(), metadata
    assert compared > 500


def test_a_usual_record_is_not_read_header_by_header(monkeypatch):
    monkeypatch.delattr("statefun_kafka._app.messages.read_headers")
    metadata = b"".join(usual())
    assert MessageInfo("a/b", metadata).next_message(1000) == header(ID, b"a/b/orders/3/42.0") + header(SENT, b"1700000000001")
    assert time_of_record(metadata) == usual()[0]
