"""The scripted function for maps on this project's Python SDK. The suite's maps_test.go has its commands."""

import sys
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

import statefun_kafka as sf

PORT, NAMESPACE, TOPIC = sys.argv[1:4]
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MICROSECOND = timedelta(microseconds=1)

app = sf.App(NAMESPACE, egress="sdks.io/out")


@dataclass
class Maps:
    texts: sf.Map[str, str] = field(default_factory=sf.Map)
    numbers: sf.Map[int, str] = field(default_factory=sf.Map)
    pairs: sf.Map[tuple[datetime, str], str] = field(default_factory=sf.Map)


def parse_key(name: str, word: str) -> Any:
    if name == "pairs":
        micros, text = word.split("/")
        return EPOCH + int(micros) * MICROSECOND, text
    return int(word) if name == "numbers" else word


def show_key(key: Any) -> str:
    return f"{(key[0] - EPOCH) // MICROSECOND}/{key[1]}" if isinstance(key, tuple) else str(key)


def parse_range(name: str, words: list[str]) -> dict[str, Any]:
    start, stop = (None if word == "*" else parse_key(name, word) for word in words[:2])
    return {"start": start, "stop": stop, "limit": int(words[2]), "reverse": words[3] == "true"}


def prefetch(script: str) -> dict[str, list[Any]]:
    reads: dict[str, list[Any]] = {}
    for command in script.split(";"):
        match command.split(" "):
            case ["get!", name, *words]:
                reads.setdefault(name, []).extend(parse_key(name, word) for word in words)
            case ["range!", name, *words]:
                reads.setdefault(name, []).append(sf.Range(**parse_range(name, words)))
    return reads


@app.function(prefetch=prefetch)
async def maps(ctx: sf.Context[Maps], script: str) -> None:
    def show(found: list[tuple[Any, str]]) -> None:
        ctx.publish(TOPIC, "found" + "".join(f" {show_key(key)}={value}" for key, value in found))

    for command in script.split(";"):
        if command == "forget":
            ctx.forget()
            continue
        verb, name, *words = command.split(" ")
        entries = getattr(ctx.state, name)
        match verb.removesuffix("!"):
            case "put":
                entries[parse_key(name, words[0])] = words[1]
            case "del":
                entries.discard(parse_key(name, words[0]))
            case "clear":
                entries.clear()
            case "get" if len(words) == 1:
                key = parse_key(name, words[0])
                show([(key, entries[key])] if key in entries else [])
            case "get":
                keys = [parse_key(name, word) for word in words]
                values = entries.get_many(keys)
                show([(key, values[key]) for key in keys if key in values])
            case "range":
                show(entries.range(**parse_range(name, words)))


sf.serve(app, port=int(PORT))
