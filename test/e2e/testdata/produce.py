"""Writes the records of its standard input, a list in JSON, with confluent-kafka and its default partitioner, which is not Java's."""

import json
import sys

from confluent_kafka import Producer

errors = []
producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "sticky.partitioning.linger.ms": 0})
for record in json.load(sys.stdin):
    producer.produce(**record, on_delivery=lambda error, _: error and errors.append(error))
producer.flush()
sys.exit(f"{len(errors)} records were not written: {errors[0]}" if errors else 0)
