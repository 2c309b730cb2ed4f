"""The saga of examples/order-python, by hand and as a workflow. As a program, it serves one of the two for the benchmark."""

import argparse
import asyncio
import sys
from pathlib import Path

import statefun_kafka as sf
from statefun_kafka._serve.server import listen, run
from statefun_kafka.workflow import Failed, Workflow

sys.path.insert(0, str(Path(__file__).parents[3] / "examples" / "order-python"))

from order import TIME_LIMIT, Charge, Charged, Place, Refund, Release, Reserve, Reserved, card, stock
from order import app as by_hand

as_workflow = sf.App("shop", backlog_order="arrival")
for bound in by_hand.functions():
    if bound.name in (stock.name, card.name):
        as_workflow.function(bound.call)


@as_workflow.workflow(topic="orders")
async def order(wf: Workflow, place: Place) -> None:
    reserving = wf.call(stock, place.article, Reserve(), Reserved)
    try:
        with wf.timeout(TIME_LIMIT):
            if not (await reserving).ok or not (await wf.call(card, wf.id, Charge(place.cents), Charged)).ok:
                raise Failed("refused")
        wf.publish("results", "paid")
    except Failed:  # a Timeout too
        wf.publish("results", "refused")
        wf.send(card, wf.id, Refund())
        if (await reserving).ok:  # also if the stock answers too late
            wf.send(stock, place.article, Release())


APPS = {"hand": by_hand, "workflow": as_workflow}

if __name__ == "__main__":
    arguments = argparse.ArgumentParser()
    arguments.add_argument("saga", choices=APPS)
    arguments.add_argument("--egress-topic", required=True)
    options = arguments.parse_args()
    app = APPS[options.saga]
    app._topics["results"] = app._topic(options.egress_topic)  # each run has a topic of its own, and the example names a fixed one
    listening = listen("127.0.0.1", 0)
    print("{}:{}".format(*listening.getsockname()), flush=True)
    asyncio.run(run(app, listening, asyncio.Event(), None))
