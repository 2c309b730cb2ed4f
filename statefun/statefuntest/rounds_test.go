package statefuntest_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// python/tests/test_maps_ahead.py has the same cases with the same numbers of requests.

func fillBook(h *statefuntest.Harness, from, to int64, size int) {
	for key := from; key < to; key++ {
		statefuntest.SetEntry(h, book, pages, key, strings.Repeat("x", size))
	}
}

func takePages(ctx *statefun.Context, n int64, r statefun.Range) error {
	for range n {
		first, err := pages.Range(ctx, r)
		if len(first) == 0 {
			return err
		}
		pages.Remove(ctx, first[0].Key)
	}
	return nil
}

func TestDrainingAQueueTakesFewRequests(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		runs := 0
		h := bookWith(t, pages, func(ctx *statefun.Context, n int64) error {
			runs++
			return takePages(ctx, n, statefun.Range{Limit: 1, Reverse: reverse})
		})
		fillBook(h, 0, 3000, 1)
		h.Send(book, statefun.Int64.Of(5000))
		if left := len(statefuntest.Entries(h, book, pages)); runs != 13 || left > 0 {
			t.Errorf("in reverse: %v: %d runs leave %d entries", reverse, runs, left)
		}
	}
}

func TestPagingTakesFewRequests(t *testing.T) {
	runs, next := 0, int64(0)
	h := bookWith(t, pages, func(ctx *statefun.Context, _ int64) error {
		runs++
		for next = 0; ; {
			page, err := pages.Range(ctx, statefun.Range{Start: next, Limit: 5})
			if len(page) == 0 {
				return err
			}
			next = page[len(page)-1].Key + 1
		}
	})
	fillBook(h, 0, 1000, 1)
	h.Send(book, statefun.Int64.Of(0))
	if runs != 10 || next != 1000 {
		t.Errorf("%d runs get to %d", runs, next)
	}
}

// The limit allows 1,041 of these entries. A message takes some one by one, and then reads the last ones at once.
func TestReadingAheadFailsNoMessage(t *testing.T) {
	for name, c := range map[string]struct {
		prefetched, taken, last, runs int
		want                          error
	}{
		"up to the limit":          {0, 1040, 1, 19, nil},
		"without reading ahead":    {0, 12, 1025, 20, nil},
		"without a wrong prefetch": {300, 800, 1, 130, nil},
		"without both":             {300, 12, 1025, 38, nil},
		"too much at once":         {0, 12, 1030, 19, mapstate.ErrTooManyBytes},
		"too much one by one":      {0, 1042, 1, 120, mapstate.ErrTooManyRounds},
	} {
		runs := 0
		h := bookWith(t, pages.WithPrefetch(func(*statefun.Context, statefun.Message) ([]int64, []statefun.Range) {
			return nil, []statefun.Range{{Stop: 0, Limit: c.prefetched}}
		}), func(ctx *statefun.Context, n int64) error {
			runs++
			if err := takePages(ctx, n, statefun.Range{Start: 0, Limit: 1}); err != nil {
				return err
			}
			_, err := pages.Range(ctx, statefun.Range{Start: 1100, Limit: c.last, Reverse: true})
			return err
		})
		fillBook(h, -310, 2200, 4000)
		err := h.Try(book, statefun.Int64.Of(int64(c.taken)))
		if runs != c.runs || !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), "go on in a message") {
			t.Errorf("%s: %d runs, want %d: %v", name, runs, c.runs, err)
		}
	}
}

func TestScatteredReadsGetAMapWholeIfItFits(t *testing.T) {
	for _, c := range []struct{ size, reads, runs int }{{1, 100, 101}, {1, 2000, 102}, {1000, 150, 151}} {
		runs, found := 0, 0
		h := bookWith(t, pages, func(ctx *statefun.Context, n int64) error {
			runs, found = runs+1, 0
			for i := range n {
				_, present, err := pages.Lookup(ctx, 7*i)
				if err != nil {
					return err
				}
				if present {
					found++
				}
			}
			return nil
		})
		fillBook(h, 0, 3000, c.size)
		h.Send(book, statefun.Int64.Of(int64(c.reads)))
		if runs != c.runs || found != min(c.reads, 429) {
			t.Errorf("%+v: %d runs find %d entries", c, runs, found)
		}
	}
}
