"""Runs the random workflows of a release, and gives every other call to today's package.

This process has the package and the tests of the release, and a second one has today's. Each answer must be, byte for byte, that of a
server of the release which gets all calls. Three things differ on purpose. Today's package refuses the forced retries, so the release
gets those. In a history, it marks more steps as compensations. And behind a retry, it gives a key only to the same request.
"""

import itertools
import os
import runpy
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import test_workflow_random as runs
from test_workflow_random import replica

HERE = Path(__file__).parent
TODAY = HERE.parents[2] / "python"
SMALL_PAGES = {"HEAD_BYTES": 700, "TAIL_BYTES": 1200, "PAGE_BYTES": 3000}  # as in the test of the release
RETRY, UNDO = b"workflow/Retry", b'"undo":true'


def replica_today(key: tuple[Any, ...]) -> Any:
    """Runs in the second process. Each key gets an application, of which the cache has no run yet."""
    for name, module in sys.modules.items():
        if name.startswith("statefun_kafka.") and hasattr(module, "HEAD_BYTES"):
            vars(module).update(SMALL_PAGES)
    runs.sf.App.workflow.__kwdefaults__["drop_untaken"] = True  # as the release does
    return replica(key[0])


@pytest.fixture(scope="module")
def today() -> Iterator[Callable[[Any, bytes], bytes]]:
    assert not Path(runs.sf.__file__).is_relative_to(TODAY), "this process needs the package of a release"
    serve = runpy.run_path(str(TODAY / "tests/journals/remote.py"))["serve"]
    with serve("random_runs:replica_today", TODAY / "src", TODAY / "tests", HERE) as call:
        yield call


@pytest.mark.parametrize("seed", range(int(os.environ.get("STATEFUN_TEST_SEEDS", "10"))))
def test_calls_alternate(seed: int, today: Callable[[Any, bytes], bytes], monkeypatch: pytest.MonkeyPatch) -> None:
    def alternating(tree: Any) -> SimpleNamespace:
        reference, released, numbers = replica(tree), replica(tree), itertools.count(seed)

        def call(body: bytes) -> bytes:
            number = next(numbers)
            # The key changes, so that today's package both replays a run and catches up with a cached one.
            key = tree, id(reference), number // 8
            answer = today(key, body) if number % 2 and RETRY not in body else released.call(body)
            expected = reference.call(body)
            marks_more = b"workflow/History" in expected and answer.count(UNDO) > expected.count(UNDO)
            chooses_key = b'{"format":4,' in body and b'"own_key"' in answer + expected
            assert answer == expected or marks_more or chooses_key
            return expected

        return SimpleNamespace(call=call, _encode=reference._encode)

    monkeypatch.setattr(runs, "replica", alternating)
    runs.test_calls_cut_at_random_give_what_one_straight_run_gives(seed, monkeypatch)
