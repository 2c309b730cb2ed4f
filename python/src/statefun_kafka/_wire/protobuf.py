"""Reads and writes the bytes of StateFun's protocol, which are protobuf messages, without a protobuf library.

That takes a tenth of the time of the fastest library, because a call needs no object for each message in it.
"""

from __future__ import annotations

from struct import unpack_from


class RequestError(ValueError):
    """A request is no call of the StateFun protocol. It would not get better if it was repeated."""


# Tuples take a fifth of the time of objects with names, and there are several in each call.

Message = tuple[bytes, bytes, bytes, bytes, bool]
"""A message as it came: its caller, an encoded address that is empty for a record of a topic; its type name; its value; its encoded
headers, which few functions look at; and whether it has a value."""

Stored = tuple[bytes, bytes]
"""The type name of a state and its value."""

Call = tuple[bytes, str, "dict[bytes, Stored | None]", "list[Message]"]
"""The messages for one address: its function as function_head has it; its id; its states, with None for those without a value; and the
messages."""


# Lengths as protobuf has them. Longer ones are rare.
_LENGTHS = [bytes([n]) if n < 128 else bytes([n & 127 | 128, n >> 7]) for n in range(2048)]
_KEYS, _VALUES = [b"\x0a" + each for each in _LENGTHS], [b"\x12" + each for each in _LENGTHS]


def length(n: int) -> bytes:
    """A number of seven bits a byte."""
    if n < 2048:
        return _LENGTHS[n]
    parts = bytearray()
    while n >= 128:
        parts.append(n & 127 | 128)
        n >>= 7
    parts.append(n)
    return bytes(parts)


def field(key: bytes, content: bytes) -> bytes:
    """A field with its key, which is its number times eight and its kind."""
    n = len(content)
    return key + (_LENGTHS[n] if n < 2048 else length(n)) + content


class Nest:
    """A field that always stands within the same others. What comes before its content depends on the content's length alone."""

    __slots__ = ("_heads", "_key", "_outer")

    def __init__(self, key: bytes, *outer: tuple[bytes, bytes]) -> None:
        """Outer fields have a key, and what they contain before this one. They follow from the inside to the outside."""
        self._key = key
        self._outer = outer
        self._heads: dict[int, bytes] = {}

    def around(self, content: bytes) -> bytes:
        """The outermost field."""
        head = self._heads.get(len(content))
        return (self._head(len(content)) if head is None else head) + content

    def _head(self, n: int) -> bytes:
        head = self._key + length(n)
        for key, before in self._outer:
            head = key + length(len(before) + len(head) + n) + before + head
        if n < 2048:
            self._heads[n] = head
        return head


def key_and_value(key: bytes, value: bytes) -> bytes:
    """The fields 1 and 2, with which a record and a message begin. It takes half the time of field for each."""
    try:
        return b"".join((_KEYS[len(key)], key, _VALUES[len(value)], value))
    except IndexError:
        return field(b"\x0a", key) + field(b"\x12", value)


def text(key: bytes, value: str) -> bytes:
    """A field with a text. An empty one is left out, as in every protobuf library."""
    return field(key, value.encode()) if value else b""


def number(data: bytes, at: int) -> tuple[int, int]:
    """A number of seven bits a byte, and where it ends."""
    result = shift = 0
    while True:
        byte = data[at]
        at += 1
        result |= (byte & 127) << shift
        if byte < 128:
            return result, at
        shift += 7
        if shift > 63:
            raise ValueError("a number has more than ten bytes")


def fields(data: bytes) -> list[tuple[int, int | bytes]]:
    """All fields of a message: their keys, and their numbers or contents."""
    found: list[tuple[int, int | bytes]] = []
    at, end = 0, len(data)
    while at < end:
        key = data[at]
        if key & 0x87 == 2 and (size := data[at + 1]) < 128 and (after := at + 2 + size) <= end:  # most are short texts
            found.append((key, data[at + 2 : after]))
            at = after
            continue
        key, at = number(data, at)
        kind = key & 7
        if kind == 0:
            value, at = number(data, at)
            found.append((key, value))
            continue
        size = {1: 8, 5: 4}.get(kind, 0)
        if kind == 2:
            size, at = number(data, at)
        elif not size:
            raise ValueError(f"a field has the kind {kind}")
        if size > end - at:
            raise ValueError("a field is longer than its message")
        found.append((key, data[at : at + size]))
        at += size
    return found


def function_head(typename: str) -> bytes:
    """The part of an address that names the function."""
    namespace, _, name = typename.rpartition("/")
    return text(b"\x0a", namespace) + text(b"\x12", name)


def address(head: bytes, id: str) -> bytes:
    """An encoded address."""
    return head + text(b"\x1a", id)


def read_address(data: bytes) -> tuple[str, str]:
    """The function, as NAMESPACE/NAME, and the id."""
    parts = {key: value.decode() for key, value in fields(data) if isinstance(value, bytes)}
    return f"{parts.get(0x0A, '')}/{parts.get(0x12, '')}", parts.get(0x1A, "")


WIDE = b"\xaa\x06"
"""The key of the field that has the further messages in a call, and the account of them in an answer."""


class WideBatch(list[Message]):
    """The messages that a wide call must handle. Code that cannot stop sees only these."""

    __slots__ = ("in_test", "offered", "times")

    offered: list[Message]  # these and the further ones
    times: tuple[int, ...]  # of each of those
    in_test: bool

    def checked(self) -> WideBatch:
        if not self or len(self.times) != len(self.offered):
            raise RequestError("the further messages do not have one time each")
        return self


def _begin_further(body: bytes, at: int, messages: list[Message]) -> tuple[WideBatch, int]:
    """Reads the last field of a call up to its first message. The caller goes on to add to messages."""
    n, at = number(body, at + 2)
    size, begin = number(body, at + 1)
    if at + n != len(body) or body[at] != 0x0A or begin + size > len(body):
        raise RequestError("the further messages do not end the request, or do not begin with their times")
    batch = WideBatch(messages)
    batch.offered, batch.times = messages, unpack_from(f"<{size // 8}q", body, begin)
    batch.in_test = body.startswith(b"\x10\x01", begin + size)
    return batch, begin + size + 2 * batch.in_test


def read_call(body: bytes) -> Call:
    """A ToFunction. A RequestError says what is wrong with it."""
    try:
        return _read_usual_call(body) or _read_any_call(body)
    except (IndexError, ValueError):
        return _read_any_call(body)


def _read_usual_call(body: bytes) -> Call | None:
    """A call as workers write it: its fields are in their order, its names are short, and no state or message has 16 KiB.

    For any other call it returns None, or fails.
    """
    n, at, end = body[2], 3, len(body)
    if n > 127:
        n, at = (n - 128 + body[3] * 128, 4) if body[3] < 128 else number(body, 2)
    if at + n != end or body[0] != 0xA2 or body[1] != 0x06 or body[at] != 0x0A or body[at + 1] > 127:
        return None
    name_at = at + 4 + body[at + 3]
    id_at = name_at + 2 + body[name_at + 1]
    stop = id_at + 2 + body[id_at + 1]
    if body[at + 2] != 0x0A or body[name_at] != 0x12 or body[id_at] != 0x1A or stop != at + 2 + body[at + 1]:
        return None
    function, id = body[at + 2 : id_at], body[id_at + 2 : stop].decode()
    states: dict[bytes, Stored | None] = {}
    messages: list[Message] = []
    wide = None
    while stop < end:
        at = stop
        shape = _shapes.get(body[at : at + _SHAPE_KEY])
        if shape is None or not body.startswith(shape[0], at):
            if body.startswith(WIDE, at):
                wide, stop = _begin_further(body, at, messages)
                continue
            if (shape := _read_shape(body, at)) is None:
                return None
        head, is_state, first, typename, value_end, size = shape
        stop, value_end = at + size, at + value_end
        if typename is None:
            states[first] = None
        elif is_state:
            states[first] = typename, body[at + len(head) : stop]
        elif value_end == stop or body[value_end] == 0x22:
            messages.append((first, typename, body[at + len(head) : value_end], body[value_end:stop], True))
        else:
            return None
    return (function, id, states, messages if wide is None else wide.checked()) if stop == end else None


_Shape = tuple[bytes, bool, bytes, bytes | None, int, int]
"""The bytes of a state or a message before its value, and what they tell: whether it is a state; its name or its caller; its type name,
if it has a value; where the value ends; and where the headers end."""

# These bytes are only names and lengths, so most calls have shapes of earlier calls. A shape is found by its first bytes.
_shapes: dict[bytes, _Shape] = {}
_SHAPE_KEY = 16
_MOST_SHAPES = 4096


def _read_shape(body: bytes, begin: int) -> _Shape | None:
    """Reads the shape of a usual state or message, and keeps it for later calls."""
    key, n, at = body[begin], body[begin + 1], begin + 2
    if n > 127:
        n, at = n - 128 + body[at] * 128, at + 1
    if n >= 128 * 128:
        return None
    stop, first, typename, size = at + n, b"", None, 0
    if body[at] == 0x0A and (n := body[at + 1]) < 128:
        at += 2 + n
        first = body[at - n : at]
    if at != stop or key != 0x12:
        part, n, at = body[at], body[at + 1], at + 2
        if n > 127:
            n, at = n - 128 + body[at] * 128, at + 1
        if part != 0x12 or at + n != stop or body[at] != 0x0A or (n := body[at + 1]) > 127:
            return None
        at += 2 + n
        typename = body[at - n : at]
        if body[at] != 0x10 or body[at + 1] != 1:
            return None
        at += 2
        if at < stop and body[at] == 0x1A:
            size, at = body[at + 1], at + 2
            if size > 127:
                size, at = size - 128 + body[at] * 128, at + 1
    headers = stop - at - size
    if stop > len(body) or not (key in (0x12, 0x1A) if headers == 0 else key == 0x1A and headers > 1):
        return None
    shape = body[begin:at], key == 0x12, first, typename, at + size - begin, stop - begin
    # Callers differ too often. The shape of a message with an empty value would also match messages that have a value.
    if key == 0x12 or (size and not first):
        if len(_shapes) >= _MOST_SHAPES:
            _shapes.clear()
        _shapes[body[begin : begin + _SHAPE_KEY]] = shape
    return shape


def _read_any_call(body: bytes) -> Call:
    try:
        if body[:2] != b"\xa2\x06":
            raise ValueError("the request is no call of the StateFun protocol")
        at, end = 3, len(body)
        n = body[2]
        if n > 127:
            n, at = number(body, 2)
        if n != end - at:
            raise ValueError(f"the request has {end - at} bytes, and says {n}")
        function, id = b"", ""
        states: dict[bytes, Stored | None] = {}
        messages: list[Message] = []
        wide = None
        while at < end:
            key, n = body[at], body[at + 1]
            if key == 0xAA and n == 0x06:
                wide, at = _begin_further(body, at, messages)
                continue
            at += 2
            if n > 127:
                n, at = number(body, at - 1)
            stop = at + n
            if stop > end:
                raise ValueError("a field is longer than the request")
            if key == 0x0A:
                function, id = _read_target(body, at, stop)
                at = stop
                continue
            # A state has a name and a value, a message has a caller and a value, each with the keys 0A and 12.
            first = b""
            value: tuple[bytes, bytes, bytes, bool] = (b"", b"", b"", False)
            while at < stop:
                part, n = body[at], body[at + 1]
                at += 2
                if n > 127:
                    n, at = number(body, at - 1)
                if at + n > stop:
                    raise ValueError("a field is longer than the one that it is in")
                if part == 0x12:
                    value = _read_value(body, at, at + n)
                elif part == 0x0A:
                    first = body[at : at + n]
                else:
                    raise ValueError(f"a field with the key {part} is not known")
                at += n
            if key == 0x1A:
                messages.append((first, *value))
            elif key == 0x12:
                states[first] = value[:2] if value[3] else None
            else:
                raise ValueError(f"the request has a field with the key {key}")
        if not function:
            raise ValueError("the request names no function")
        return function, id, states, messages if wide is None else wide.checked()
    except IndexError:
        raise RequestError("the request ends too early") from None
    except ValueError as error:
        raise RequestError(str(error)) from None


def _read_target(body: bytes, at: int, stop: int) -> tuple[bytes, str]:
    """The head and the id of an address."""
    begin = at
    for key in (0x0A, 0x12):  # the namespace and the name
        if at < stop and body[at] == key:
            n = body[at + 1]
            at += 2
            if n > 127:
                n, at = number(body, at - 1)
            at += n
    head = body[begin:at]
    if at >= stop:
        return head, ""
    if body[at] != 0x1A:
        raise ValueError("the address of the function has fields in another order")
    n = body[at + 1]
    at += 2
    if n > 127:
        n, at = number(body, at - 1)
    if at + n != stop:
        raise ValueError("the id does not end with the address")
    return head, body[at:stop].decode()


def _read_value(body: bytes, at: int, stop: int) -> tuple[bytes, bytes, bytes, bool]:
    """A TypedValue: the type name, the value, the encoded headers, and whether there is a value."""
    typename = value = b""
    present = False
    while at < stop:
        key, n = body[at], body[at + 1]
        if key == 0x22:  # headers come last
            return typename, value, body[at:stop], present
        at += 2
        if key == 0x10:
            present = n == 1
            continue
        if n > 127:
            n, at = number(body, at - 1)
        end = at + n
        if end > stop:
            raise ValueError("a field is longer than its value")
        if key == 0x1A:
            value = body[at:end]
        elif key == 0x0A:
            typename = body[at:end]
        else:
            raise ValueError(f"a value has a field with the key {key}")
        at = end
    return typename, value, b"", present


def header(key: str, value: bytes | None) -> bytes:
    """A header of a message or a record. None is Kafka's null."""
    name = key.encode()
    if name and value and (size := len(name) + len(value) + 6) < 128:  # as most are, so each length is one byte
        return b"\x22%c\x0a%c%b\x12%c%b\x18\x01" % (size, len(name), name, len(value), value)
    content = text(b"\x0a", key)
    if value is not None:
        content += (field(b"\x12", value) if value else b"") + b"\x18\x01"
    return field(b"\x22", content)


class Header:
    """Writes the headers of one name. What comes before a value depends on its length alone."""

    __slots__ = ("_heads", "_name")

    def __init__(self, name: str) -> None:
        self._name = name
        self._heads = {n: header(name, bytes(n))[: -n - 2] for n in range(1, 256)}

    def of(self, value: bytes) -> bytes:
        """The same as header(name, value)."""
        head = self._heads.get(len(value))
        return header(self._name, value) if head is None else head + value + b"\x18\x01"


def read_headers(metadata: bytes) -> list[tuple[str, bytes | None]]:
    """The headers of a message, in their order."""
    headers: list[tuple[str, bytes | None]] = []
    at, total = 0, len(metadata)
    # Most are short, and have a name and a value. To read them without fields takes a quarter of the time.
    while at + 3 < total and metadata[at] == 0x22 and (size := metadata[at + 1]) < 128 and metadata[at + 2] == 0x0A:
        middle, end = at + 4 + metadata[at + 3], at + 2 + size
        if not middle + 4 <= end <= total or metadata[middle] != 0x12 or metadata[middle + 1] != end - middle - 4:
            break
        if metadata[end - 2] != 0x18 or metadata[end - 1] != 1:
            break
        headers.append((metadata[at + 4 : middle].decode(), metadata[middle + 2 : end - 2]))
        at = end
    if at == total:
        return headers
    for key, content in fields(metadata[at:]):
        if key != 0x22 or not isinstance(content, bytes):
            continue
        name, value, present = b"", b"", False
        for part, data in fields(content):
            if part == 0x0A and isinstance(data, bytes):
                name = data
            elif part == 0x12 and isinstance(data, bytes):
                value = data
            elif part == 0x18:
                present = bool(data)
        headers.append((name.decode(), value if present else None))
    return headers


def answer(mutations: list[bytes], messages: list[bytes], delayed: list[bytes], outputs: list[bytes]) -> bytes:
    """A FromFunction with all that the function did, each encoded by one of the functions below."""
    return field(b"\xa2\x06", b"".join([*mutations, *messages, *delayed, *outputs]))


def sent_message(target: bytes, content: bytes) -> bytes:
    """The field of an answer that sends a TypedValue to an encoded address."""
    return field(b"\x12", key_and_value(target, content))


def delayed_message(target: bytes, content: bytes, milliseconds: int, token: str | None = None) -> bytes:
    """The field of an answer that sends a TypedValue to an encoded address after a delay."""
    delay = b"\x08" + length(milliseconds) if milliseconds else b""
    return field(b"\x1a", delay + field(b"\x12", target) + field(b"\x1a", content) + (text(b"\x5a", token) if token else b""))


def missing_states(specs: list[bytes]) -> bytes:
    """A FromFunction that asks the worker for states."""
    return field(b"\xaa\x06", b"".join(specs))


def state_spec(name: str, typename: str, mode: int, milliseconds: int) -> bytes:
    """How the worker learns of a state. The mode is 0 without an expiration, 1 after a write, 2 after a call."""
    expiration = (b"\x08" + length(mode) if mode else b"") + (b"\x10" + length(milliseconds) if milliseconds else b"")
    return field(b"\x0a", text(b"\x0a", name) + field(b"\x12", expiration) + text(b"\x1a", typename))


def value_head(typename: str) -> bytes:
    """How a TypedValue begins. Its value follows, unless that is empty, and its headers."""
    return text(b"\x0a", typename) + b"\x10\x01"


def typed_value(typename: bytes, value: bytes) -> bytes:
    """A TypedValue without headers."""
    return (field(b"\x0a", typename) if typename else b"") + b"\x10\x01" + (field(b"\x1a", value) if value else b"")
