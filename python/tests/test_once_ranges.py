"""Which records once takes for the same. test_batches.py has the random test of its ranges."""

import sqlite3
from contextlib import closing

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
