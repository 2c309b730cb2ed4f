"""Retries each history of the stories from each of its steps, and notes which effects happen again.

The output of this module is retries.jsonl. A Go test compares it with what 'workflows retry' announces.
"""

import json
from collections.abc import Iterator
from hashlib import blake2b
from typing import Any

from . import story
from .messages import message, stamped, success, tag_of
from .story import Line, Server, States
from .workflows import app_of


def _ask(server: Server, states: States, *messages: Line) -> list[Line]:
    return story.ask(server, states, [stamped(each, "retry", 2_000_000) for each in messages])


def _effects_until_the_end(server: Server, states: States, answer: list[Line]) -> list[Line]:
    """Lets all steps succeed. A timer fires only if no reply is due, and a signal comes only if no timer is left."""
    effects: list[Line] = []
    timers: list[Line] = []
    for _ in range(100):
        states = story.after(states, answer)
        if not states[b"journal"]:
            return effects
        timers += [each for each in answer if each.words[0] == "timer" and tag_of(each)]
        replies = [success(each) for each in answer if each.words[0] != "timer" and tag_of(each)]
        if not replies and not timers and states[b"inbox"]:  # it waits for signals that only the story has
            return effects
        answer = _ask(server, states, *replies or [success(timers.pop()) if timers else message("story/Note", text="more")])
        effects += answer
    raise AssertionError("the retried run does not end")


def _repeated(history: dict[str, Any], answer: list[Line]) -> list[str]:
    """The steps of the history whose idempotency keys or records are in the answer."""
    sent = str([each for each in answer if each.words[0] in ("send", "egress")])
    records = [" ".join(each.words[:3]) for each in answer if each.words[0] == "publish"]

    def key_of(step: dict[str, Any]) -> str:
        name = step.get("key", step["name"])
        epoch = f".{history['renewed'][name]}" if name in history.get("renewed", ()) else ""
        return step.get("own_key") or blake2b(f"{history['run']}{epoch} {name}".encode(), digest_size=16).hexdigest()

    begun = [each for each in history["steps"] if not each.get("held")]  # a step that a limit has held back has no effect to repeat
    return [each["name"] for each in begun if key_of(each) in sent or each["name"] in records]


def _retry(server: Server, states: States, history: dict[str, Any], step: str) -> dict[str, Any]:
    gentle = _ask(server, states, message("Retry", "statefun.http/request-1/a", step=step, accept_key_change=True))
    first = _ask(server, states, message("Retry", step=step, force=True, accept_key_change=True))
    refusal = next((json.loads(each.value)["json"]["reason"] for each in gentle if "is not retried" in each.text), "")
    later = _effects_until_the_end(server, states, first) if first else []
    return {"step": step, "atOnce": _repeated(history, first), "later": _repeated(history, later), "refusal": refusal}


def retries() -> Iterator[dict[str, Any]]:
    """One row for each step of each history. The call that has written the history is counted from 1."""
    for name in story.NAMES:
        server, calls = app_of(name).call, story.read(name)
        for number, call in enumerate(calls, 1):
            for line in (each for each in call.answer if each.words[:2] == ("state", "history")):
                history = json.loads(line.value)
                states = story.after(dict.fromkeys(story.after({}, calls[0].answer)), [line])
                for step in history["steps"]:
                    yield {"story": name, "call": number} | _retry(server, states, history, step["name"])


if __name__ == "__main__":
    for row in retries():
        print(json.dumps(row))
