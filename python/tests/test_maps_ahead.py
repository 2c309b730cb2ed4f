"""Ranges that are read ahead. statefun/statefuntest/rounds_test.go has the same cases with the same numbers of requests."""

from contextlib import nullcontext

import pytest
from test_maps import F, app_of, holder, in_one_batch, results

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

Pages = holder(sf.Map[int, bytes])


@pytest.mark.parametrize("reverse", [False, True])
def test_draining_a_queue_takes_few_requests(reverse):
    def drain(ctx):
        while first := ctx.state.m.range(limit=1, reverse=reverse):
            ctx.state.m.discard(first[0][0])

    kit = in_one_batch(Pages, drain, entries=dict.fromkeys(range(3000), b"x"))
    assert (kit.calls(F), kit.entries(F, "a", "m")) == (13, {})


def test_paging_takes_few_requests():
    def go_through(ctx):
        start = 0
        while page := ctx.state.m.range(start, limit=5):
            start = page[-1][0] + 1
        return start

    kit = in_one_batch(Pages, go_through, entries=dict.fromkeys(range(1000), b"x"))
    assert (kit.calls(F), results(kit)) == (10, ["1000"])


@pytest.mark.parametrize(
    ("prefetched", "taken", "last", "runs", "error"),
    [
        (0, 1040, 1, 19, None),
        (0, 12, 1025, 20, None),
        (300, 800, 1, 130, None),
        (300, 12, 1025, 38, None),
        (0, 12, 1030, 19, "more than 4 MiB"),
        (0, 1042, 1, 120, "100 times.*request too large"),
    ],
)
def test_reading_ahead_fails_no_message(prefetched, taken, last, runs, error):
    """The limit allows 1,041 of these entries. A message takes some one by one, and then reads the last ones at once."""
    ran = []

    def code(ctx, n):
        ran.append(n)
        for _ in range(n):
            ctx.state.m.discard(ctx.state.m.range(0, limit=1)[0][0])
        ctx.state.m.range(1100, limit=last, reverse=True)

    kit = TestKit(app_of(Pages, code, prefetch=lambda _: {"m": sf.Range(stop=0, limit=prefetched)}))
    kit.put_entries(F, "a", "m", dict.fromkeys(range(-310, 2200), bytes(4000)))
    with pytest.raises(AssertionError, match=error) if error else nullcontext():
        kit.send(F, "a", taken)
    assert len(ran) == runs


@pytest.mark.parametrize(("size", "reads", "runs"), [(1, 100, 101), (1, 2000, 102), (1000, 150, 151)])
def test_scattered_reads_get_a_map_whole_if_it_fits(size, reads, runs):
    entries = dict.fromkeys(range(3000), bytes(size))
    kit = in_one_batch(Pages, lambda ctx: sum(7 * n in ctx.state.m for n in range(reads)), entries=entries)
    assert (kit.calls(F), results(kit)) == (runs, [str(min(reads, 429))])
