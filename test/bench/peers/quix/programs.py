"""The programs of ../../python on Quix Streams. BENCH_TARGET names one, and BENCH_PROCESSES processes run it."""

import multiprocessing
import os
import sys
from multiprocessing.connection import wait
from typing import Any

from quixstreams import Application, State
from quixstreams.dataframe.windows import Sum
from quixstreams.sinks.community.postgresql import PostgreSQLSink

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
    source, target = os.environ["BENCH_IN"], os.environ["BENCH_TARGET"]
    is_sink = target == "postgres"
    app = Application(
        os.environ["BENCH_BROKERS"],
        consumer_group=os.environ["BENCH_APP"],
        auto_offset_reset="earliest",
        processing_guarantee="at-least-once" if is_sink else "exactly-once",  # Its sinks promise no more.
        commit_every=10_000 if is_sink else 0,  # A sink writes only at a commit, and rare ones would not show its rate.
        commit_interval=float(os.environ.get("COMMIT_MS", "5000")) / 1000,
        consumer_extra_config={"heartbeat.interval.ms": 300},  # so that all processes have partitions before the measurement
        state_dir=f"{os.environ['BENCH_DIR']}/state-{number}",
        loglevel="WARNING",
    )
    if is_sink:
        login = os.environ["PGHOST"], int(os.environ["PGPORT"]), os.environ["PGDATABASE"], os.environ["PGUSER"], ""
        sink = PostgreSQLSink(*login, table_name="orders", schema_auto_update=False, include_metadata=False)
        app.dataframe(app.topic(source))[["seq", "customer", "cents"]].sink(sink)
        app.run()
        return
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
