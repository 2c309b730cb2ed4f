"""Which records once takes for the same. test_batches.py has the random test of its ranges."""

import re
import sqlite3
from contextlib import closing

import pytest

import statefun_kafka as sf
from statefun_kafka._app.records import Batch, Origin


def are_new(*places):
    """Writes one batch for each offset, leader epoch and gap."""
    found = []
    with closing(sqlite3.connect(":memory:")) as db:
        for offset, epoch, gap in places:
            record = sf.Record(None, 0, offset=offset, _gap=gap, _origin=Origin("in", "a", 0, epoch))
            with sf.once(db, Batch("t/ranges", [record], False)) as new:
                found.append(bool(new))
    return found


def test_a_record_is_new_once_whether_or_not_its_epoch_is_known():
    assert are_new((0, -1, 0), (0, 3, 0), (0, -1, 0)) == [True, False, False]
    assert are_new((0, 3, 0), (0, -1, 0), (0, 4, 0), (0, 3, 0)) == [True, False, True, False]


def test_the_gap_of_a_repeated_record_hides_no_dead_letter():
    assert are_new((0, 0, 0), (2, 0, 0), (2, 0, 1), (1, 0, 0), (1, 0, 0)) == [True, True, False, True, False]


def write(db, function, *offsets, topic_id="a"):
    records = [sf.Record(None, 0, offset=offset, _origin=Origin("in", topic_id, 0, 0)) for offset in offsets]
    with sf.once(db, Batch(function, records, False)) as new:
        return [each.offset for each in new]


@pytest.mark.parametrize(("statement", "written"), [("UPDATE [^;]*", [2]), ("INSERT .*", [0, 1, 2])])
def test_a_renamed_application_waits_until_the_operator_says_whether_its_sink_is_new(statement, written):
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        assert write(db, "old/store", 0, 1) == write(db, "old/audit", 0, 1) == write(db, "far/store", 0, 1, topic_id="b") == [0, 1]
        for _ in range(2):
            with pytest.raises(RuntimeError, match="could write in twice, because old/store has written it") as refusal:
                write(db, "new/store", 0, 1, 2)
        db.execute(re.search(statement, str(refusal.value))[0])
        assert write(db, "new/store", 0, 1, 2) == written
        assert write(db, "new/store", 2, 9) == [9]
