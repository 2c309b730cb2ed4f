"""The cache of parsed heads saves work, and changes no result."""

from itertools import product

from statefun_kafka._serve import heads

LINES = [b"Content-Length: 12", b"content-length: 7", b"CONTENT-LENGTH: 3", b"content-length: 5x", b"content-length: 4\n", b"no colon"]
LINES += [b"Transfer-Encoding: chunked", b"idempotency-key: a", b"idempotency-key: a\rb", b"Authorization: one", b"Authorization: two"]


def outcome(read, head):
    try:
        return read(head)
    except heads.Refused as refused:
        return refused.status


def test_a_head_is_read_as_without_the_cache():
    for lines in product(LINES, repeat=3):
        head = b"\r\n".join([b"POST / HTTP/1.1", *lines])
        assert outcome(heads.read_head, head) == outcome(heads._parse, head), head


def test_the_heads_of_attempts_are_parsed_once():
    heads._parse_once.cache_clear()
    for n in range(5):
        assert heads.read_head(b"POST / HTTP/1.1\r\nContent-Length: %d\r\nTraceparent: %d\r\nidempotency-key: %d" % (n, n, n)).length == n
    assert heads._parse_once.cache_info().hits == 4
