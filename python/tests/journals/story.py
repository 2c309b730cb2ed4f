"""Reads, writes and replays stories. README.md describes their format."""

import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote_from_bytes, unquote_to_bytes

from statefun_kafka._wire.protobuf import address, fields, function_head, header, read_address, read_headers, typed_value
from statefun_kafka.testing._answer import read_answer, read_value, write_call

FOLDER = Path(__file__).parent / "stories"
_OWN = "statefun.kafka/own"  # Neither the releases nor Go set this header.
NAMES = sorted(each.stem for each in FOLDER.glob("*.txt"))
ADDRESS = "story/flow/a"
REFERENCE = "0.5.0"  # the release whose answers every later one has to give
FORMAT_3 = "0.6.0"  # takes that place in the stories of what 0.5.0 does not have
NUMBERED = "0.7.0"  # and in the story of numbered versions
SPENT = "0.9.0"  # and in the story of format 4

Server = Callable[[bytes], Any]  # answers a ToFunction
States = dict[bytes, tuple[bytes, bytes] | None]

_PRINTABLE = bytes(range(32, 127)).replace(b"%", b"")


class Line(NamedTuple):
    """A message, a change of a state, or an effect. The first word says which."""

    words: tuple[str, ...]
    text: str = ""

    @classmethod
    def of(cls, *words: str, value: bytes = b"") -> "Line":
        short = re.sub(rb"x{40,}", lambda padding: b"<%d x>" % (padding.end() - padding.start()), value)
        return cls(words, quote_from_bytes(short, _PRINTABLE))

    @property
    def value(self) -> bytes:
        return re.sub(rb"<(\d+) x>", lambda padding: b"x" * int(padding[1]), unquote_to_bytes(self.text))

    @property
    def headers(self) -> dict[str, str]:
        return dict(each.split("=", 1) for each in self.words if "=" in each)


@dataclass
class Call:
    """The messages of one call, and the answer that a release has given."""

    release: str
    aborted: bool
    comment: str
    messages: list[Line] = field(default_factory=list)
    answer: list[Line] = field(default_factory=list)


def reference_of(name: str) -> str:
    if name in ("numbered", "spent"):
        return NUMBERED if name == "numbered" else SPENT
    return FORMAT_3 if name.startswith("version") else REFERENCE


def ask(server: Server, states: States, messages: list[Line]) -> list[Line]:
    """Makes a call as a worker does, and returns the whole answer."""
    batch, lines = [_encoded(each) for each in messages], []
    while (answer := read_answer(server(write_call(_address(ADDRESS), states, batch)))).missing:
        states = states | dict.fromkeys(answer.missing)
        lines += [Line.of("declare", name.decode(), type, *map(str, expiry)) for name, (type, expiry) in answer.missing.items()]
    for name, stored in answer.states.items():
        lines.append(Line.of("state", name.decode(), stored[0].decode(), value=stored[1]) if stored else Line.of("delete", name.decode()))
    lines += [_effect("send", "/".join(read_address(each.target)), each.value) for each in answer.messages]
    for each in answer.delayed:
        if each.target:
            lines.append(_effect("timer", "/".join(read_address(each.target)), each.value, str(each.milliseconds), each.token))
        else:
            lines.append(Line.of("cancel", each.token))
    return lines + [_effect("egress", *each) for each in answer.outputs]


def _address(text: str) -> bytes:
    function, _, id = text.rpartition("/")
    return address(function_head(function), id) if function else b""


def _encoded(message: Line) -> tuple[bytes, bytes]:
    _, sender, type, *_ = message.words
    headers = b"".join(header(name, value.encode()) for name, value in message.headers.items())
    return _address(sender), typed_value(type.encode(), message.value) + headers


def _effect(kind: str, target: str, typed: bytes, *more: str) -> Line:
    (type, value), headers = read_value(typed), read_headers(typed)
    words = [kind, target, type.decode(), *more]
    if type.endswith(b"KafkaProducerRecord"):
        record: dict[int, Any] = dict(fields(value))
        words, headers = ["publish", record[0x1A].decode(), record[0x0A].decode(), target], headers + read_headers(value)
        value = record[0x12]
    return Line.of(*words, *(f"{name}={(text or b'').decode()}" for name, text in headers if name != _OWN), value=value)


def after(states: States, answer: list[Line]) -> States:
    """The states when the answer is committed."""
    states = dict(states)
    for line in answer:
        kind, name, *rest = line.words
        if kind in ("declare", "delete", "state"):
            states[name.encode()] = (rest[0].encode(), line.value) if kind == "state" else None
    return states


def with_states(calls: list[Call]) -> Iterator[tuple[Call, States]]:
    """Each call with the recorded states before it."""
    states: States = {}
    for call in calls:
        yield call, states
        if not call.aborted:
            states = after(states, call.answer)


def write(name: str, calls: list[Call]) -> None:
    """Writes a story. Each step of a state has a row, and the rows that have not changed are only counted."""
    rows: list[str] = []
    previous: dict[tuple[str, ...], dict[int, str]] = {}
    for call in calls:
        rows += ["", f"call {call.release} {'aborted' if call.aborted else 'committed'} | {call.comment}"]
        for words, text in call.messages + call.answer:
            first, *steps = re.split(r'(?=\{"name":)', text) if words[0] == "state" else [text]
            rows.append(f"{shlex.join(words)} | {first}" if first else shlex.join(words))
            old, previous[words] = previous.get(words, {}), dict(enumerate(steps))
            for is_same, group in groupby([(old.get(at) == step, step) for at, step in enumerate(steps)], lambda each: each[0]):
                indented = [f"    {step}" for _, step in group]
                rows += [f"    {len(indented)} unchanged"] if is_same else indented
    (FOLDER / f"{name}.txt").write_text("\n".join(rows[1:]) + "\n")


def read(name: str) -> list[Call]:
    """Reads a story."""
    calls: list[Call] = []
    previous: dict[tuple[str, ...], list[str]] = {}
    for block in re.split(r"\n+(?=\S)", (FOLDER / f"{name}.txt").read_text().rstrip("\n")):
        first, *rows = block.split("\n    ")
        head, _, text = first.partition(" | ")
        words, steps = tuple(shlex.split(head)), list[str]()
        for row in rows:
            steps += [row] if row.startswith("{") else previous[words][len(steps) :][: int(row.split()[0])]
        previous[words] = steps
        if words[0] == "call":
            calls.append(Call(words[1], words[2] == "aborted", text))
        else:
            (calls[-1].messages if words[0] == "message" else calls[-1].answer).append(Line(words, text + "".join(steps)))
    return calls
