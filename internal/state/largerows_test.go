package state

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestALargeValueIsReadOnceUntilItChanges(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	s, key := mustOpen(t, inMemory()), []byte{KindValue, 'k'}
	page := func(b byte) []byte { return bytes.Repeat([]byte{b}, leastLargeRow) }
	write := func(p int32, value []byte) {
		mustApply(t, s, Change{Partition: p, Rows: []Row{{Key: key, Value: value}}, Position: at(0)})
	}
	expect := func(p int32, want []byte, mostReads int64) {
		t.Helper()
		before := s.traffic.reads.Load()
		for range 100 {
			if got, err := s.GetCached(p, key); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("partition %d has %.3q, %v, want %.3q", p, got, err, want)
			}
		}
		if reads := s.traffic.reads.Load() - before; reads > mostReads {
			t.Errorf("Pebble was read %d times for %.3q", reads, want)
		}
	}
	write(0, page('a'))
	write(1, page('b'))
	expect(0, page('a'), 1)
	expect(1, page('b'), 1)
	write(1, page('c'))
	expect(1, page('c'), 1)
	write(1, nil)
	expect(1, nil, 0)
	expect(0, page('a'), 1)
	runtime.GC()
	if kept, _ := s.cache.large.get(0, key); kept != nil {
		t.Error("a value that nobody uses has outlived a garbage collection")
	}
	expect(0, page('a'), 1)
	if err := s.Wipe(0); err != nil {
		t.Fatal(err)
	}
	expect(0, nil, 100)
}

func TestALargeValueThatWasReplacedWhileItWasReadIsNotKept(t *testing.T) {
	var l largeRows
	key := []byte{KindValue, 'k'}
	_, changes := l.get(0, key)
	l.drop([]Row{{Key: key, Value: []byte("new")}})
	l.keep(0, key, []byte("old"), changes)
	if len(l.rows) > 0 {
		t.Error("the old value is kept")
	}
}
