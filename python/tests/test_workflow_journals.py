"""Runs that were stored under the oldest Python and libraries go on under these. journals/ledger.py says how they were written."""

import json
from importlib import import_module
from pathlib import Path

import pytest

from statefun_kafka._wire.protobuf import address, function_head
from statefun_kafka.testing import TestKit
from statefun_kafka.testing._worker import _State


@pytest.mark.parametrize("format", [1, 2])
def test_stored_runs_end_as_they_would_have(format):
    pytest.importorskip("pydantic")
    ledger = import_module("journals.ledger")
    stored = json.loads((Path(__file__).parent / "journals" / f"ledger-{format}.json").read_bytes())
    assert json.loads(stored["states"]["journal"][1])["format"] == format
    kit, target = TestKit(ledger.app), address(function_head("ledger/account"), "a")
    for name, (typename, value) in stored["states"].items():
        kit._states[target, name.encode()] = _State((typename.encode(), value.encode()), None)
    assert len(stored["closed"]) == 2
    assert ledger.end(kit) == stored["closed"]
