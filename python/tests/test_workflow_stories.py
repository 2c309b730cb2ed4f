"""The package answers recorded calls as the releases did, byte for byte. See journals/README.md."""

import json
import re
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
import pytest
from journals import remote, story
from journals.retries import retries
from journals.workflows import app_of

TESTS = Path(__file__).parent


# The stories in which a release has retried a run past a compensation. Their later calls show that such a run goes on.
FORCED = {"cancels", "compensation", "compensation-format-1", "spent", "upgrade-format-1"}


def without_spent_keys(line: story.Line, recorded: list[story.Line]) -> story.Line:
    """A retry that forgets steps notes their keys at the end of the journal, and raises its format."""
    text, has_keys, _ = line.text.partition(',"spent":')
    if not has_keys or line in recorded:
        return line
    (old,) = (each.text for each in recorded if each.words == line.words)
    text = text.replace('{"format":4,', old[: len('{"format":4,')]) + "}"
    return line._replace(text=text if '"rules":' in old else text.replace(',"rules":2', ""))


def replay(name: str, server: story.Server, calls: list[tuple[story.Call, story.States]]) -> None:
    for call, states in calls:
        if call.release == story.reference_of(name):
            answer = story.ask(server, states, call.messages)
            if name in FORCED and call.messages[-1].words[2] == "statefun.workflow/Retry":
                assert not [each for each in answer if each.words[0] != "send"], f"a retry past a compensation: {call.comment}"
                continue
            if call.release == story.REFERENCE:  # which marks neither its new runs nor its refusals
                answer = [each._replace(text=each.text.replace(',"suspends":true', "")) for each in answer]
                answer = [each._replace(words=tuple(word for word in each.words if "workflow/refused=" not in word)) for each in answer]
            answer = [each._replace(text=re.sub(r',"values":\d+', "", each.text)) for each in answer]
            assert [without_spent_keys(each, call.answer) for each in answer] == call.answer, f"another answer to: {call.comment}"


@pytest.mark.usefixtures("each_call_replays")
@pytest.mark.parametrize("name", story.NAMES)
def test_answers_without_the_cache(name: str) -> None:
    replay(name, app_of(name).call, list(story.with_states(story.read(name))))


@pytest.mark.parametrize("name", story.NAMES)
def test_answers_with_the_cache_from_each_call_on(name: str) -> None:
    calls = list(story.with_states(story.read(name)))
    replay(name, app_of(name).call, calls)  # an aborted call leaves a run in the cache that is ahead of its journal
    committed = [(call, states) for call, states in calls if not call.aborted]
    for first in range(len(committed)):
        replay(name, app_of(name).call, committed[first:])


@pytest.mark.parametrize(
    ("name", "pattern", "planted"),
    [
        ("compensation", r'"finally( ?)"', r'"except\1"'),
        ("full-format-1", r"\bSTEP_BYTES = 112", "STEP_BYTES = 113"),
        ("attempts", r'crc32\(" "\.join', 'crc32(",".join'),
    ],
    ids=["a word in a key", "the size of a step", "the checksum of arguments"],
)
def test_a_planted_change_of_the_format_fails_a_story(name: str, pattern: str, planted: str, tmp_path: Path) -> None:
    package = shutil.copytree(TESTS.parent / "src", tmp_path / "src")
    places = [each for each in (package / "statefun_kafka/workflow").rglob("*.py") if re.search(pattern, each.read_text())]
    assert places, "the code has changed: give the test another pattern"
    for place in places:
        place.write_text(re.sub(pattern, planted, place.read_text()))
    with remote.serve("journals.workflows:app_of", package, TESTS) as call, pytest.raises(AssertionError, match="another answer"):
        replay(name, partial(call, name), list(story.with_states(story.read(name))))


def test_a_retry_from_each_step_repeats_the_recorded_effects() -> None:
    assert list(retries()) == [json.loads(each) for each in (TESTS / "journals/retries.jsonl").read_text().splitlines()]


def stored_values() -> Iterator[tuple[str, Any]]:
    """The JSON of the states and messages in all stories, each with the name of its class."""
    for line in (line for name in [*story.NAMES, "shared/saga"] for call in story.read(name) for line in call.messages + call.answer):
        match line.words:
            case "state", _, "statefun.workflow/Page":
                yield from (("Entry", json.loads(each)) for each in line.text.split("%0A")[:-1] if each.startswith('{"name":'))
            case "state" | "message" | "timer", _, type, *_ if type.startswith("statefun.workflow/"):
                yield type.partition("/")[2].replace("History", "Journal"), json.loads(line.text)


def test_each_stored_field_occurs_in_a_story() -> None:
    nested = {"Journal": {"steps": "Entry", "round": "Inbox", "end": "End", "callers": "Caller"}}
    seen, values = defaultdict(set), list(stored_values())
    for name, value in values:
        seen[name].update(value)
        for key, inner in nested.get(name, {}).items():
            found = value.get(key, [])
            values += [(inner, each) for each in (found if isinstance(found, list) else [found])]
    seen["Entry"].add("values")  # which no release has written, and test_workflow_arguments.py pins
    modules = [vars(module) for name, module in sys.modules.items() if name.startswith("statefun_kafka.workflow.")]
    for name in ("Entry", "Journal", "Inbox", "Ended", "Wake", "End", "Caller"):
        (cls,) = {each[name] for each in modules if name in each and issubclass(each[name], msgspec.Struct)}
        assert set(cls.__struct_encode_fields__) == seen[name], f"record a story with the new fields of {name}"
