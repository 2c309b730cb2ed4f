package states

import (
	"fmt"
	"sort"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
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

// uncompacted counts the rows that reverse scans pass in a store which keeps its tombstones.
type uncompacted struct {
	rows.Store
	written []string // the sorted keys of all entries, also of deleted ones
	steps   int
}

func (s *uncompacted) ScanBack(from, to []byte, limit int, visit func(key, value []byte) error) error {
	reached := string(from)
	err := s.Store.ScanBack(from, to, limit, func(key, value []byte) error {
		err := visit(key, value)
		if err != nil {
			reached = string(key)
		}
		return err
	})
	s.steps += sort.SearchStrings(s.written, string(to)) - sort.SearchStrings(s.written, reached)
	return err
}

// A large window lies in the map of open windows until it closes, so that map is empty again and again.
func TestBatchesDoNotStepOverAllDeletedWindows(t *testing.T) {
	for _, windows := range []int{100, 1000} {
		w := newWorld()
		store := &uncompacted{Store: &w.store}
		w.rows.Store = store
		w.Registry.Declare(w.to.Type, []protocol.StateSpec{{Name: "m", Type: mapstate.Type("text", windowtimer.EntryType)}})
		for _, window := range puts(0, windows).Entries {
			w.batch = &Batch{Target: w.to, Started: w.now, Inputs: make([][]byte, 2), Expiry: ExpiryTime{ByClock: true}}
			w.Attach(w.batch, nil)
			must(0, w.batch.Complete(w.store.Get, w.now))
			if _, known := w.batch.Reads.maps[0].views[0].Lookup(window.Key); !known {
				t.Fatalf("the batch would have to ask for the new window %s", window.Key)
			}
			w.change(mapstate.Changes{Entries: []mapstate.Entry{window}})
			w.commit()
			store.written = append(store.written, string(w.call().Reads.maps[0].source.keys.Row(window.Key)))
			w.change(mapstate.Changes{Entries: []mapstate.Entry{{Key: window.Key}}})
			w.commit()
		}
		if store.steps > windows {
			t.Errorf("%d windows have taken %d steps", windows, store.steps)
		}
	}
}

func puts(from, to int) (c mapstate.Changes) {
	for i := from; i < to; i++ {
		c.Entries = append(c.Entries, mapstate.Entry{Key: fmt.Sprintf("n%06d", i), Value: []byte("v")})
	}
	return c
}
