"""The programs of ../../python on Quix Streams, exactly once. BENCH_TARGET names one, and BENCH_PROCESSES processes run it."""

import multiprocessing
import os
import sys
from multiprocessing.connection import wait
from typing import Any

from quixstreams import Application, State
from quixstreams.dataframe.windows import Sum

Row = dict[str, Any]


def totals(order: Row, state: State) -> Row:
    count, cents = state.get("sums", (0, 0))
    count, cents = count + 1, cents + order["cents"]
    state.set("sums", (count, cents))
    return {"seq": order["seq"], "count": count, "cents": cents}


def deduplicated(order: Row, state: State) -> Row:
    if state.exists(order["id"]):
        count, cents = state.get("sums")
        return {"seq": order["seq"], "count": count, "cents": cents}
    state.set(order["id"], True)
    return totals(order, state)


def run(number: int) -> None:
    app = Application(
        os.environ["BENCH_BROKERS"],
        consumer_group=os.environ["BENCH_APP"],
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        commit_interval=float(os.environ.get("COMMIT_MS", "5000")) / 1000,
        consumer_extra_config={"heartbeat.interval.ms": 300},  # so that all processes have partitions before the measurement
        state_dir=f"{os.environ['BENCH_DIR']}/state-{number}",
        loglevel="WARNING",
    )
    source, target = os.environ["BENCH_IN"], os.environ["BENCH_TARGET"]
    if target.startswith("window-"):
        size = int(target.removeprefix("window-"))
        payments = app.dataframe(app.topic(source, timestamp_extractor=lambda payment, *_: payment["time"]))
        rows = payments.tumbling_window(size).agg(cents=Sum("cents")).final().filter(lambda window: window["cents"] > 0)
    elif target == "stateless":
        rows = app.dataframe(app.topic(source)).apply(lambda order: {"seq": order["seq"], "count": 1, "cents": order["cents"]})
    elif target in ("field", "chain"):
        rows = app.dataframe(app.topic(source)).group_by("customer").apply(totals, stateful=True)
    else:
        rows = app.dataframe(app.topic(source)).apply(deduplicated if target in ("map", "prefetch") else totals, stateful=True)
    rows.to_topic(app.topic(os.environ["BENCH_OUT"]))
    app.run()


if __name__ == "__main__":
    forking = multiprocessing.get_context("fork")
    processes = [forking.Process(target=run, args=(number,), daemon=True) for number in range(int(os.environ["BENCH_PROCESSES"]))]
    for process in processes:
        process.start()
    wait([process.sentinel for process in processes])
    sys.exit("a process of Quix Streams ended by itself")
