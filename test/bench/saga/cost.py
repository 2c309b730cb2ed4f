"""Prints the processor time of replays and of orders in the SDK alone, in µs, as JSON. It needs no Kafka and no worker.

PYTHONPATH=python/src python3 test/bench/saga/cost.py [ROUNDS]
"""

import inspect
import json
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from unittest.mock import patch

import statefun_kafka as sf
from sagas import Charge, Charged, Place, as_workflow, by_hand, card
from statefun_kafka._wire.protobuf import read_call
from statefun_kafka.testing import Record, TestKit
from statefun_kafka.workflow import Workflow
from statefun_kafka.workflow._format.paging import read_journal
from statefun_kafka.workflow._replay.resume import resume

STEPS = 100
ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 1000


@as_workflow.workflow
async def chain(wf: Workflow, place: Place) -> None:
    for cents in range(STEPS + 2):
        await wf.call(card, wf.id, Charge(cents), Charged)
    wf.publish("results", "paid")


def calls_of(app: sf.App, function: str) -> list[bytes]:
    """The requests that a worker makes for one order."""
    kit = TestKit(app)
    with patch.object(app, "call", wraps=app.call) as call:
        kit.send(function, "o-1", Place("tea", 500))
    assert kit.published("results") == [Record("o-1", "paid")]
    app.names_mistakes = False  # as in production
    calls = [each.args[0] for each in call.call_args_list]
    return [each for each in calls if read_call(each)[2]]  # the first call of a function only asks for its states


def answer(app: sf.App, calls: list[bytes]) -> None:
    for call in calls:
        if inspect.iscoroutine(waiting := app.call(call)):
            with suppress(StopIteration):
                waiting.send(None)


def micros(work: Callable[[], object]) -> float:
    """The median of the rounds."""
    times = []
    for _ in range(ROUNDS):
        began = time.thread_time()
        work()
        times.append(time.thread_time() - began)
    return round(1e6 * statistics.median(times), 1)


hand, workflow = calls_of(by_hand, "shop/order"), calls_of(as_workflow, "shop/order")

# This call brings the reply of step 101, and begins step 102. Each repetition of it misses the cache, which has the run at step 102.
late = [each for each in calls_of(as_workflow, "shop/chain") if read_call(each)[0] == chain.head][-2]
head, *pages = (state[1] for name, state in sorted(read_call(late)[2].items()) if state and name.startswith(b"journal"))
assert sum(1 for step in read_journal(head, pages).steps if step.done) == STEPS
(definition,) = (each for each in as_workflow.functions() if each.name == chain.name)

costs = {
    "replay": micros(lambda: resume(definition, "o-1", read_journal(head, pages)).scheduler.close()),
    "call": micros(lambda: answer(as_workflow, [late])),
    "orderByHand": micros(lambda: answer(by_hand, hand)),
    "orderAsWorkflow": micros(lambda: answer(as_workflow, workflow)),
}
print(json.dumps(costs))
