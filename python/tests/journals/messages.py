"""The messages that a worker brings to a workflow, as lines of a story."""

import json
from base64 import b64encode
from typing import Any

from .story import Line


def _json(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def message(type: str, sender: str = "-", /, *headers: str, **fields: Any) -> Line:
    """A message in JSON. A type without a namespace is one that all workflows take."""
    return Line.of("message", sender, type if "/" in type else f"statefun.workflow/{type}", *headers, value=_json(fields))


def stamped(line: Line, id: str, time: int) -> Line:
    """The message with an id and a time, unless it has them."""
    stamps = {"statefun.kafka/id": id, "statefun.kafka/sent": time}
    return line._replace(words=(*line.words, *(f"{name}={value}" for name, value in stamps.items() if name not in line.headers)))


def tag_of(effect: Line) -> str:
    """The tag of the step that has sent a message or a request, or has set a timer. It is empty for other lines."""
    if effect.words[0] in ("egress", "timer"):
        return json.loads(effect.value).get("tag" if effect.words[0] == "egress" else "step", "")
    return effect.headers.get("statefun.workflow/call", "")


def report(attempt: Line, **fields: Any) -> Line:
    """The outcome of an attempt of a step function."""
    return message("statefun.http/Answer", status=200, base64=b64encode(_json({"took": 3, **fields})).decode(), tag=tag_of(attempt))


def success(effect: Line, text: str = "ok") -> Line:
    """What ends the step of an effect well."""
    kind, target, type, *_ = effect.words
    if kind == "timer":
        return Line(("message", target, type, *(each for each in effect.words if "=" in each)), effect.text)
    if kind == "send":
        reply_to = f"statefun.workflow/reply-to={tag_of(effect)}"
        if type.startswith("io.statefun.types/"):
            return Line(("message", target, type, reply_to), effect.text)
        return message("story/Reply", target, reply_to, text=text)
    return report(effect, value=text) if "/step." in target else message("statefun.http/Answer", status=201, json=text, tag=tag_of(effect))


def failure(effect: Line) -> Line:
    """What fails a call, or a step function without a further attempt."""
    if effect.words[0] == "send":
        return message("Failure", effect.words[1], f"statefun.workflow/reply-to={tag_of(effect)}", reason="sold out")
    return report(effect, failure={"reason": "sold out"})
