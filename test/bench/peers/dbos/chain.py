"""The workflow of test/bench/steps on DBOS: python chain.py DATABASE_URL.

A thread calls the workflow directly, and produces its result outside the journal. DBOS's own Kafka consumer would add a queue in the
database, which an application without Kafka does not pay for.
"""

import json
import os
import sys
import threading
from queue import SimpleQueue

from confluent_kafka import Consumer, Message, Producer
from dbos import DBOS, SetWorkflowID

AT_ONCE = 20

DBOS(config={"name": "bench", "system_database_url": sys.argv[1], "sys_db_pool_size": AT_ONCE + 5, "log_level": "WARNING"})
brokers = {"bootstrap.servers": os.environ["BENCH_BROKERS"]}
producer = Producer(brokers)
starts: SimpleQueue[Message] = SimpleQueue()


@DBOS.step()
def link(value: int, index: int) -> int:
    return (value * 31 + index) % 1_000_003


@DBOS.workflow()
def chain(value: int, steps: int) -> int:
    for index in range(steps):
        value = link(value, index)
    return value


def work() -> None:
    while True:
        start = starts.get()
        with SetWorkflowID(start.key().decode()):
            value = chain(**json.loads(start.value()))
        producer.produce(os.environ["BENCH_OUT"], str(value), start.key())
        producer.poll(0)


DBOS.launch()
for _ in range(AT_ONCE):
    threading.Thread(target=work, daemon=True).start()
consumer = Consumer({**brokers, "group.id": os.environ["BENCH_APP"], "auto.offset.reset": "earliest"})
consumer.subscribe([os.environ["BENCH_IN"]])
while True:
    record = consumer.poll()
    if record.error():
        sys.exit(f"read the starts: {record.error()}")
    starts.put(record)
