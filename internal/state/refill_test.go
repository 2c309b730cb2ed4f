package state

import (
	"bytes"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/prometheus/client_golang/prometheus"
)

// oldKeys is how many rows each partition of an old folder has: several pages, and more than a first segment takes.
const oldKeys = 5 * refillPageKeys

// reopened returns a store on an old folder with the partitions 0 and 1.
func reopened(t *testing.T, o Options) *Store {
	t.Helper()
	s := mustOpen(t, o)
	rows := filterRows(0, oldKeys, []byte{1})
	mustApply(t, s, Change{Partition: 0, Rows: rows, Position: at(1)}, Change{Partition: 1, Rows: rows, Position: at(1)})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return mustOpen(t, o)
}

// awaitRefills returns when the refills that were started have ended.
func awaitRefills(s *Store) {
	for s.users.Load() > 0 {
		runtime.Gosched()
	}
}

func readMissing(t *testing.T, s *Store, p int32) {
	t.Helper()
	if got, err := s.Get(p, filterKey(1<<30)); got != nil || err != nil {
		t.Fatalf("a missing row is %q, %v", got, err)
	}
}

func mustHaveRows(t *testing.T, s *Store, p int32, count uint32) {
	t.Helper()
	for i := range count {
		if s.filters.lacks(p, filterKey(i)) {
			t.Fatalf("the filter of partition %d denies row %d", p, i)
		}
	}
}

func TestOnlyFiltersThatAreNeededAreRefilled(t *testing.T) {
	o, registry := inMemory(), prometheus.NewRegistry()
	o.Registerer = registry
	s := reopened(t, o)
	dump(t, s, 1, nil, nil, 1)
	if got, err := s.Get(1, filterKey(0)); got == nil || err != nil {
		t.Fatalf("an old row is %q, %v", got, err)
	}
	readMissing(t, s, 0)
	awaitRefills(s)
	mustHaveRows(t, s, 0, oldKeys)
	if passed, segments := percentPassed(s.filters, 0), len(*s.filters.get(0).segments.Load()); passed > 1 || segments != 1 {
		t.Errorf("%d %% of the missing keys pass the refilled filter, which has %d segments", passed, segments)
	}
	if size := s.filters.bytes.Load(); size != s.filters.get(0).size() || size > 3*oldKeys {
		t.Errorf("the filters take %d bytes, and that of the partition in use takes %d", size, s.filters.get(0).size())
	}
	if got := gather(t, registry)["statefun_state_unfiltered_reads_total"]; got != 1 {
		t.Errorf("%v reads are counted as unfiltered, want 1", got)
	}
}

func TestRefilledFiltersShareMemoryThatIsShort(t *testing.T) {
	s := reopened(t, inMemory())
	s.filters.limit, s.filters.first = 2*oldKeys, 128 // one byte for each key
	for p := range int32(2) {
		readMissing(t, s, p)
		awaitRefills(s)
		mustHaveRows(t, s, p, oldKeys)
		if passed := percentPassed(s.filters, p); passed > 6 {
			t.Errorf("%d %% of the missing keys pass the filter of partition %d", passed, p)
		}
	}
}

func TestFiltersTakeWritesBesideARunningRefill(t *testing.T) {
	s := reopened(t, inMemory())
	readMissing(t, s, 0)
	readMissing(t, s, 1)
	for i := range uint32(50) {
		mustApply(t, s, Change{Rows: filterRows(oldKeys+i*100, 100, []byte{1}), Position: at(1)})
		mustHaveRows(t, s, 0, 100)
	}
	if err := s.Wipe(1); err != nil {
		t.Fatal(err)
	}
	mustApply(t, s, Change{Partition: 1, Rows: filterRows(0, 100, []byte{1}), Position: at(1)})
	awaitRefills(s)
	mustHaveRows(t, s, 0, oldKeys+5000)
	mustHaveRows(t, s, 1, 100)
}

func TestCloseEndsTheRefillsOfFiltersAndWaitsForThem(t *testing.T) {
	s := reopened(t, inMemory())
	begun := claimRefill(s, 1)
	if err := begun.readPage(); err != nil || !begun.addPage() {
		t.Fatalf("the first page is the last, or fails: %v", err)
	}
	s.filters.turn <- struct{}{}
	readMissing(t, s, 0)
	if s.users.Load() != 1 {
		t.Error("Close would not wait for the refill")
	}
	closed := make(chan error)
	go func() { closed <- s.Close() }()
	for !s.closed.Load() {
		runtime.Gosched()
	}
	if begun.readPage() == nil {
		t.Error("a refill reads another page during Close")
	}
	<-s.filters.turn
	if err := <-closed; err != nil || s.filters.get(0) != nil {
		t.Errorf("Close returned %v, or the waiting refill was not given up", err)
	}
}

func TestAFilterStaysUnusedAfterAnErrorOfItsRefill(t *testing.T) {
	var log bytes.Buffer
	var broken atomic.Bool
	o := inMemory()
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	o.FS = errorfs.Wrap(o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		// Only blocks of rows after the first fail, so that the error comes in the middle of a page.
		if broken.Load() && op.Kind == errorfs.OpFileReadAt && op.Offset > 0 && op.Offset < 10_000 {
			return syscall.EIO
		}
		return nil
	}))
	s := reopened(t, o)
	for !dbOf(s).Metrics().Table.InitialStatsCollectionComplete { // An error of Pebble's own reads would fail the whole store.
		runtime.Gosched()
	}
	s.filters.turn <- struct{}{}
	readMissing(t, s, 0)
	broken.Store(true)
	<-s.filters.turn
	awaitRefills(s)
	broken.Store(false)
	readMissing(t, s, 0)
	awaitRefills(s)
	if percentPassed(s.filters, 0) != 100 || s.filters.bytes.Load() != 0 || strings.Count(log.String(), "could not be refilled") != 1 {
		t.Errorf("the filter answers, keeps %d bytes, or the log lacks its one warning: %s", s.filters.bytes.Load(), &log)
	}
}
