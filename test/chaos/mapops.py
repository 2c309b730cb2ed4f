"""The functions of package mapops on this project's Python SDK."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated, Any

import statefun_kafka as sf

NAMESPACE = "mapops"
NAMES = ("plain", "expiring")


@dataclass
class Operation:
    do: str
    map: int
    keys: list[str] = field(default_factory=list)
    value: str = ""
    start: str | None = None
    stop: str | None = None
    limit: int = 0
    reverse: bool = False


@sf.typename("mapops/command")
@dataclass
class Command:
    number: int
    operations: list[Operation]


@dataclass
class Maps:
    plain: sf.Map[str, str] = field(default_factory=sf.Map)
    expiring: Annotated[sf.Map[str, str], sf.State(expire_after_write=timedelta(days=1))] = field(default_factory=sf.Map)


def run(o: Operation, entries: sf.Map[str, str]) -> list[str]:
    """Carries an operation out, and returns what it reads."""
    read: list[tuple[str, str]] = []
    if o.do in ("get", "get-many"):
        found = entries if o.do == "get" else entries.get_many(o.keys)
        read = [(key, found[key]) for key in o.keys if key in found]
    elif o.limit:
        read = entries.range(o.start, o.stop, limit=o.limit, reverse=o.reverse)
    elif o.do == "put":
        entries.update(dict.fromkeys(o.keys, o.value))
    elif o.do == "clear":
        entries.clear()
    if o.do in ("delete", "take"):
        for key in o.keys or dict(read):
            entries.discard(key)
    return [f"{key}={value}" for key, value in read]


def prefetch(command: Command) -> dict[str, list[Any]]:
    reads: dict[str, list[Any]] = {name: [] for name in NAMES}
    for o in command.operations:
        if o.do in ("get", "get-many"):
            reads[NAMES[o.map]] += o.keys
        elif o.limit:
            reads[NAMES[o.map]].append(sf.Range(o.start, o.stop, limit=o.limit, reverse=o.reverse))
    return reads


def new_app(egress: str, results: str) -> sf.App:
    async def invoke(ctx: sf.Context[Maps], command: Command) -> None:
        read = [run(o, getattr(ctx.state, NAMES[o.map])) for o in command.operations]
        ctx.publish(results, {"function": ctx.function, "number": command.number, "read": read})

    app = sf.App(NAMESPACE, egress=egress)
    app.function("asks")(invoke)
    app.function("prefetches", prefetch=prefetch)(invoke)
    return app
