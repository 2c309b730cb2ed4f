"""What a worker refuses of an answer.

The cases in statefun/statefuntest/testdata/refusals.json hold these checks to those of the worker.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import unquote_to_bytes

from .._app.features import TOMBSTONE_TYPE
from .._app.messages import ID, KEY, LONGEST_SHARE, OFFSET, PARTITION, SENT, TIMESTAMP, TOPIC
from .._app.service import Service
from .._wire.maps import CHANGES, LONGEST_KEY, read_changes
from .._wire.protobuf import fields, read_address, read_headers
from ._answer import Answer, Delayed, Expiration, read_value

_REQUEST = b"statefun.http/Request"
_ANSWER = b"statefun.http/Answer"
_RECORD = b".KafkaProducerRecord"
KAFKA_OUTPUT = (_RECORD, TOMBSTONE_TYPE.encode())  # how the type names end
WEB_CLIENTS = "statefun.http"

# The limits of docs/reference/limits.md.
_UNCOMPRESSED = 16 << 20  # bytes that a record of the application's own topics may have before it is compressed
_ROW = 1 << 10  # what a row adds to a state or a message
_OUTBOX = 4 << 10  # what a row adds to a request
_MOST_STATES = 20_000
_LONGEST_PATH = 8 << 10
_MOST_DECODINGS = 8

_REQUEST_KEYS = ("path", "method", "headers", "json", "text", "base64", "tag", "key", "answer", "share")
_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_OWN_HEADERS = re.compile(
    "accept-encoding|connection|content-length|expect|host|keep-alive|proxy-connection|te|trailer|transfer-encoding|upgrade"
)
_DROPPED_HEADERS = re.compile(  # of an answer to a web client
    "connection|keep-alive|proxy-(connection|authenticate|authorization)|te|trailer|transfer-encoding|upgrade|content-length|date"
    "|statefun-(outcome|forwarded)"
)
_MOST_HEADER_BYTES = 256 << 10
_BASE64 = re.compile(r"[A-Za-z0-9+/]*={0,2}")
_CONTROL = re.compile(rb"[\x00-\x1f\x7f]")
_LONE_PERCENT = re.compile(rb"%(?![0-9A-Fa-f]{2})")


@dataclass(frozen=True, kw_only=True)
class Deployment:
    """What the module and the cluster decide about the answers that a worker takes. The limits have a worker's defaults."""

    record_bytes: int = 1_048_588 + (64 << 10)
    """max.message.bytes of the application's own topics, which bounds states, messages and requests."""
    output_bytes: int = 1 << 20
    """max.request.size of the Kafka egresses, which bounds their records."""
    answer_bytes: int = 32 << 20
    """transport.payload_max_bytes of the endpoint, which bounds all effects of one message together."""
    functions: Collection[str] | None = None
    """The functions that have an endpoint besides those of the test, such as bank/card or bank/*. None means all."""
    egresses: Collection[str] | None = None
    """The Kafka egresses, as NAMESPACE/NAME. None means all."""
    services: Collection[str] | None = None
    """The HTTP egresses, as NAMESPACE/NAME. None means all."""
    key_header: str = "Idempotency-Key"
    """The keyHeader of the services."""
    service_headers: Collection[str] = ()
    """The names of the headers that the module sets for the services."""
    web_body_bytes: int = 1 << 20
    """maxBody of the HTTP ingress."""


class Refused(AssertionError):
    """A worker would refuse the answer or the message."""


@contextmanager
def within(place: str) -> Iterator[None]:
    """Puts a place before the reason of a refusal."""
    try:
        yield
    except Refused as error:
        raise Refused(f"{place:.200}: {error}") from None


def check_states(specs: dict[bytes, tuple[str, Expiration]]) -> None:
    """Refuses the states that a function declares."""
    if len(specs) > _MOST_STATES:
        raise Refused(f"it asks for {len(specs)} states, and a function may have {_MOST_STATES}")
    for name, (kind, expiration) in specs.items():
        if kind and kind.rstrip("/").count("/") != 1:
            raise Refused(f"state {name.decode()}: the type name {kind!r} of a state must have exactly one slash")
        if expiration.mode and not 0 < expiration.milliseconds < 1 << 63:
            raise Refused(f"state {name.decode()}: its expiration needs a time of a millisecond or more")


def check_answer_size(deployment: Deployment, answer: bytes, messages: int) -> None:
    """Refuses the answer to one message. If a call has several, a worker repeats it with fewer."""
    if messages == 1 and len(answer) > deployment.answer_bytes:
        raise Refused(
            f"it has {len(answer)} bytes, and an answer may have {deployment.answer_bytes}: "
            "send less for one message, or set Deployment.answer_bytes"
        )


def check_answer(deployment: Deployment, own: Collection[str], services: Mapping[str, Service], sender: bytes, answer: Answer) -> None:
    """Refuses the effects of an answer. The test runs the functions in own, whose program has declared the services."""
    id = len(read_address(sender)[1].encode())
    for name, stored in answer.states.items():
        if stored is not None and stored[0].startswith(CHANGES.encode()):
            with within(f"an entry of the map {name.decode()}"):
                for value in read_changes(stored[1])[1].values():
                    _check_row(deployment, value or b"", len(name) + LONGEST_KEY + id + _ROW)
        elif stored is not None:
            with within(f"state {name.decode()}"):
                _check_row(deployment, stored[1], 2 * len(name) + len(stored[0]) + id + _ROW)
    for message in answer.messages:
        _check_sent(deployment, own, sender, message.target, message.value)
    for delayed in answer.delayed:
        with within("delayed message"):
            _check_delayed(deployment, own, sender, delayed)
            _check_row(deployment, sender + delayed.target + delayed.value, 2 * len(delayed.token.encode()) + id + _ROW)
    for egress, output in answer.outputs:
        with within(f"egress {egress}"):
            _check_output(_with_service(deployment, services.get(egress)), egress, output, 2 * id + _OUTBOX)


def _with_service(deployment: Deployment, service: Service | None) -> Deployment:
    """The deployment as a request to a declared service meets it."""
    if service is None:
        return deployment
    headers = (*deployment.service_headers, *service.keys.get("headers", ()))
    key_header = service.keys.get("keyHeader", deployment.key_header)
    return replace(deployment, services=[service.name], key_header=key_header, service_headers=headers)


def check_message(deployment: Deployment, id: str, value: bytes) -> None:
    """Refuses a message that is too large."""
    _check_row(deployment, value, 2 * len(id.encode()) + _ROW)


def request_in(deployment: Deployment, egress: str, output: bytes) -> bytes | None:
    """The JSON of a request to a service, or None for other output. A service takes it as the value of a Kafka record too."""
    typename, value = read_value(output)
    if typename.endswith(_RECORD) and egress in (deployment.services or ()):
        return record_parts(value)[2]
    return value if typename == _REQUEST else None


def record_parts(record: bytes) -> tuple[str, bytes, bytes]:
    """The topic, the key and the value of a KafkaProducerRecord."""
    parts = {key: data for key, data in fields(record) if isinstance(data, bytes)}
    return parts.get(0x1A, b"").decode(), parts.get(0x0A, b""), parts.get(0x12, b"")


def _compressed(payload: bytes) -> int:
    """About the size that a worker's zstd gives. Like zstd, and unlike zlib, lzma finds repeats that lie far apart."""
    size = len(zlib.compress(payload))
    with suppress(ImportError):  # some builds of Python lack it
        import lzma

        size = min(size, len(lzma.compress(payload, filters=[{"id": lzma.FILTER_LZMA2, "preset": 3, "dict_size": 8 << 20}])))
    return size


def _check_row(deployment: Deployment, payload: bytes, overhead: int) -> None:
    most, size = deployment.record_bytes, len(payload) + overhead
    if size > most and (size > _UNCOMPRESSED or _compressed(payload) * 65 // 64 + overhead > most):
        raise Refused(
            f"it has {size} bytes, and a record takes {most} after compression and {max(most, _UNCOMPRESSED)} before: "
            "make it smaller, or set Deployment.record_bytes"
        )


def _check_sent(deployment: Deployment, own: Collection[str], sender: bytes, target: bytes, value: bytes) -> None:
    function, id = read_address(target)
    namespace, others = function.rpartition("/")[0], deployment.functions
    with within(f"message to {function}/{id}"):
        if namespace == WEB_CLIENTS:
            typename, data = read_value(value)
            if typename == _ANSWER:
                with within("the web client gets 502 for this answer"):
                    _check_web_answer(data)
        elif others is not None and function not in own and function not in others and f"{namespace}/*" not in others:
            raise Refused("no endpoint of the module serves this function")
        check_message(deployment, id, sender + value)


def _check_delayed(deployment: Deployment, own: Collection[str], sender: bytes, delayed: Delayed) -> None:
    if not delayed.target and not delayed.token and not delayed.forgets:
        raise Refused("a cancellation has an empty cancellation token")
    if delayed.milliseconds >= 1 << 63:
        raise Refused("the delay is negative")
    if delayed.target:
        _check_sent(deployment, own, sender, delayed.target, delayed.value)


def _check_output(deployment: Deployment, egress: str, output: bytes, overhead: int) -> None:
    typename, value = read_value(output)
    request = request_in(deployment, egress, output)
    is_kafka, is_service = egress in (deployment.egresses or ()), egress in (deployment.services or ())
    if (is_kafka and not typename.endswith(KAFKA_OUTPUT)) or (is_service and request is None):
        raise Refused(f"it takes no value of the type {typename.decode()}")
    if (deployment.egresses if request is None else deployment.services) is not None and not is_kafka and not is_service:
        raise Refused("it is not in the module")
    if request is not None:
        _check_request(deployment, request)
        _check_row(deployment, request, overhead)
    elif typename.endswith(KAFKA_OUTPUT):
        _check_record(deployment, value)
    else:  # for a sink
        _check_row(deployment, value, overhead)


def _check_record(deployment: Deployment, record: bytes) -> None:
    topic, key, value = record_parts(record)
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,249}", topic) or topic in (".", ".."):
        raise Refused(f"{topic!r:.300} is not a legal topic name: use 1 to 249 letters, digits, dots, underscores and hyphens")
    parts = [key, value]
    for name, data in read_headers(record):
        if name == TIMESTAMP and not (re.fullmatch(rb"\+?[0-9]{1,19}", data or b"") and int(data or b"") < 1 << 63):
            raise Refused(f"the timestamp is {data!r:.40}, and must be milliseconds since 1970, not before")
        if name not in (TIMESTAMP, TOPIC, PARTITION, OFFSET, KEY, ID, SENT):
            parts += (name.encode(), data or b"")

    def varint(n: int) -> int:
        return n.bit_length() // 7 + 1

    heads = 61 + 21  # of a batch, and the largest one of a record, as Kafka's producer counts them
    size = heads + varint(len(parts) // 2 - 1) + sum(varint(len(part)) + len(part) for part in parts)
    if size > deployment.output_bytes:
        raise Refused(
            f"the record has {size} bytes before it is compressed, the egress takes {deployment.output_bytes}: "
            "send less, or set Deployment.output_bytes"
        )


def _members(data: bytes, keys: Collection[str] = (), **kinds: type) -> dict[str, Any]:
    """The members of a JSON object that are not null. With keys it may have no others, and those in kinds must be of these types."""

    def refuse(word: str) -> None:
        raise ValueError(f"it has {word}")

    try:
        members = json.loads(data.decode(), parse_constant=refuse)
    except ValueError as error:
        raise Refused(f"it is not JSON: {error}") from None
    if not isinstance(members, dict):
        raise Refused("it is JSON, but no object")
    if keys and (unknown := members.keys() - set(keys)):
        raise Refused(f"the key {min(unknown)!r:.100} is unknown; there are {', '.join(keys)}")
    members = {key: value for key, value in members.items() if value is not None}
    for key, kind in kinds.items():
        if key in members and type(members[key]) is not kind:
            raise Refused(f"{key}: it has to be of the type {kind.__name__}")
    if not all(isinstance(value, str | None) for value in members.get("headers", {}).values()):
        raise Refused("headers: their values have to be texts")
    encoded = re.sub("[\r\n]", "", members.get("base64", ""))
    if len(encoded) % 4 or not _BASE64.fullmatch(encoded):
        raise Refused("base64: it is not in the usual alphabet with padding (RFC 4648, section 4)")
    return members


def _check_web_answer(data: bytes) -> None:
    answer = _members(data, status=int, headers=dict, text=str, base64=str, error=str)
    if answer.get("error"):  # the function passes on that a service gave no answer
        return
    if not 200 <= answer.get("status", 200) <= 599:
        raise Refused(f"its status is {answer['status']}, want 200 to 599")
    if ("json" in answer) + bool(answer.get("text")) + bool(answer.get("base64")) > 1:
        raise Refused("it has several bodies: leave all but one of json, text and base64 out")
    _check_web_headers({name: value or "" for name, value in answer.get("headers", {}).items()})


def _check_web_headers(headers: dict[str, str]) -> None:
    seen: set[str] = set()
    size = 0
    for name, value in headers.items():
        key = name.lower()
        if _DROPPED_HEADERS.fullmatch(key):
            continue
        lines = value.split("\n") if key == "set-cookie" else [value]
        size += len(lines) * (len(name) + len(": \r\n")) + len(value.encode(errors="surrogatepass"))
        if not re.fullmatch("[A-Za-z0-9!#$%&'*+.^_`|~-]+", name):
            raise Refused(f"{name!r:.100} is not the name of a header: use letters, digits and dashes")
        if re.search(r"[\x00-\x08\x0a-\x1f\x7f]", "".join(lines)):
            raise Refused(f"the value of header {name!r:.100} has a control character: leave it out, or encode the value")
        if key in seen:
            raise Refused(f"header {name!r:.100} is there twice, and case makes no difference: leave one out")
        if size > _MOST_HEADER_BYTES:
            raise Refused(f"its headers have more than {_MOST_HEADER_BYTES} bytes: put long values into the body")
        seen.add(key)


def _check_request(deployment: Deployment, data: bytes) -> None:
    request = _members(data, _REQUEST_KEYS, path=str, method=str, headers=dict, text=str, base64=str, key=str, answer=bool, share=str)
    with within("path"):
        _check_path(request.get("path", "").encode(errors="surrogatepass"))
    if request.get("method", "POST").upper() not in _METHODS:
        raise Refused(f"method: {request['method']!r:.100} is none that can be sent; use one of {', '.join(_METHODS)}")
    if "key" in request and not re.fullmatch("[!-~]{1,255}", request["key"]):
        raise Refused(f"key: {request['key']!r:.100} becomes a header, so it needs 1 to 255 letters of ASCII, digits and signs, no spaces")
    if (size := len(request.get("share", "").encode(errors="surrogatepass"))) > LONGEST_SHARE:
        raise Refused(f"share: it has {size} bytes, {LONGEST_SHARE} are allowed")
    if len(bodies := [key for key in ("json", "text", "base64") if key in request]) > 1:
        raise Refused(f"{' and '.join(bodies)}: there is one body: leave out all but one")
    seen: set[str] = set()
    for name, value in request.get("headers", {}).items():
        with within(f"headers: {name!r}"):
            _check_header(deployment, name, value or "")
            if name.lower() in seen:
                raise Refused("it is there twice, and case makes no difference: leave one out")
        seen.add(name.lower())


def _check_header(deployment: Deployment, name: str, value: str) -> None:
    if not re.fullmatch("[A-Za-z0-9][A-Za-z0-9._-]*", name):
        raise Refused("it is not the name of a header: use letters, digits, dashes, underscores and dots")
    if _OWN_HEADERS.fullmatch(name.lower()):
        raise Refused("the worker sets this header: leave it out")
    if name.lower() == deployment.key_header.lower():
        raise Refused("the worker sets this header; give its value as key")
    if name.lower() in map(str.lower, deployment.service_headers):
        raise Refused("the module sets this header for all requests of the egress: leave it out")
    if re.search("[\x00-\x08\x0a-\x1f\x7f]", value):
        raise Refused("its value has a control character, such as a line feed: leave it out")


def _check_path(path: bytes) -> None:
    if len(path) > _LONGEST_PATH:
        raise Refused(f"it has {len(path)} bytes, {_LONGEST_PATH} are allowed: send long values in the body")
    if re.match("[a-z0-9+.-]+://|https?:", path.decode(errors="replace").lower()):
        raise Refused("it is a whole URL: give only what comes after the url of the egress")
    if path.startswith((b"//", b"\\", b"/\\")):
        raise Refused("it begins with two slashes or a backslash, which would name another server")
    if _CONTROL.search(path):
        raise Refused("it has a control character, such as a line feed: leave it out")
    if b"#" in path:
        raise Refused("it has a #, and what follows it would not be sent: write %23 if it belongs to a value")
    if _LONE_PERCENT.search(path):
        raise Refused("it has a % without two hexadecimal digits after it: write %25 for the character itself")
    place = path.partition(b"?")[0]
    for _ in range(_MOST_DECODINGS):  # servers, and the proxies before them, may each take off one layer of encoding
        if any(re.split(rb"[;?#]", step)[0].decode(errors="replace").strip() == ".." for step in re.split(rb"[/\\]", place)):
            raise Refused("it has a step upwards (..), and requests stay below the url of the egress")
        if unquote_to_bytes(place) == place:
            return
        place = unquote_to_bytes(place)
        if _CONTROL.search(place):
            raise Refused("it has an encoded control character, such as %00 or %0A: leave it out")
    raise Refused(f"it is percent-encoded more than {_MOST_DECODINGS - 1} times: encode each value once")
