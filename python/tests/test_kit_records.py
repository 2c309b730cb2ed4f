"""The kit reads raw records as a worker does. test/python/records_test.go runs the same table with the worker's decoder."""

import json
from pathlib import Path

import pytest

import statefun_kafka as sf
from statefun_kafka.testing._records import Invalid, RawRecord, decode

TABLE = json.loads(Path(__file__).with_name("records.json").read_bytes())


def raw(text):
    return None if text is None else bytes.fromhex(text[4:]) if text.startswith("hex:") else text.encode()


def outcome(topic, case):
    record = RawRecord(raw(case.get("key")), raw(case.get("value")), {name: raw(value) for name, value in case.get("headers", ())})
    try:
        return decode(topic, record) or "skipped"
    except Invalid as error:
        return str(error).partition(":")[0]


@pytest.mark.parametrize("group", TABLE, ids=lambda group: json.dumps(group["topic"]))
def test_the_kit_reads_records_as_a_worker_does(group):
    for case in group["records"]:
        wanted = case.get("fate") or (case["id"], sf.Value(case["type"], raw(case.get("data", case.get("value")))))
        assert outcome(group["topic"], case) == wanted, case
