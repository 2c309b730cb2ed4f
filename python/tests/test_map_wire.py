"""Short entries are read and written by other code than long ones."""

from itertools import product

from statefun_kafka._wire.maps import ALL, View, after, read_changes, read_view, write_changes, write_view


def test_views_without_entries_come_back():
    for covered, asked in product(([], [ALL]), (False, True)):
        view = View({}, covered, asked)
        read_view(write_view(view)).entries[b"written by an earlier call"] = b""
        assert read_view(write_view(view)) == view


def test_entries_of_each_size_come_back():
    for key_size, value_size, asked in product((0, 1, 61, 62, 123, 124, 127), range(132), (False, True)):
        key = b"\x12" * key_size
        entries = {b"\x01": b"", key: b"\x0a" * value_size, b"z": b"last"}
        view = View(entries, [(key, after(key)), (b"x", b"y")], asked)
        assert read_view(write_view(view)) == view
        assert read_changes(write_changes(asked, entries | {b"gone": None})) == (asked, entries | {b"gone": None})
