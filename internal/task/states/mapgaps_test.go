package states

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

func TestTheScanOfAQueueBeginsBehindItsDeletedEntries(t *testing.T) {
	for reverse, want := range map[bool]mapstate.Span{false: {Start: "n000029", Stop: mapstate.End}, true: {Stop: mapstate.After("n000020")}} {
		w := newMapWorld()
		w.change(puts(0, 50))
		for range 30 {
			first := w.view(mapstate.Read{Ranges: []mapstate.Range{{Span: mapstate.All, Limit: 1, Reverse: reverse}}}).Entries[0]
			w.change(mapstate.Changes{Entries: []mapstate.Entry{{Key: first.Key}}})
			w.commit()
		}
		if got := w.call().Reads.maps[0].source.gaps.skip(mapstate.All); got != want {
			t.Errorf("in reverse: %v: the next scan reads %q, want %q", reverse, got, want)
		}
	}
}

// The sweep leaves expired entries while their address has a backlog, whose times can go back.
func TestScansSkipExpiredEntriesOnlyForLaterMessages(t *testing.T) {
	w := newMapWorld()
	began := w.now
	w.change(puts(0, 50))
	w.now = began.Add(entryLife / 2)
	w.change(puts(50, 60))
	w.commit()
	for i, step := range []struct {
		after    time.Duration
		first    string
		mostRows int
	}{{entryLife + longExpired, "n000050", 52}, {entryLife + longExpired, "n000050", 2}, {entryLife, "n000050", 2}, {entryLife - time.Second, "n000000", 2}} {
		w.now, w.store.Read = began.Add(step.after), 0
		first := w.view(mapstate.Read{Ranges: []mapstate.Range{{Span: mapstate.All, Limit: 1}}}).Entries[0].Key
		if first != step.first || w.store.Read > step.mostRows {
			t.Errorf("step %d finds %s in %d rows, want %+v", i, first, w.store.Read, step)
		}
		w.change(mapstate.Changes{})
	}
}

func puts(from, to int) (c mapstate.Changes) {
	for i := from; i < to; i++ {
		c.Entries = append(c.Entries, mapstate.Entry{Key: fmt.Sprintf("n%06d", i), Value: []byte("v")})
	}
	return c
}
