package state

import (
	"bytes"
	"testing"
)

func TestPreloadingChangesNothingAndWaitsForNoLock(t *testing.T) {
	const rows = 20_000 // the rings wrap
	s := mustOpen(t, inMemory())
	s.cache = newRowCache(0)
	preload := func(when string) {
		s.cache.shards[0].mu.Lock()
		for i := range uint32(rows) {
			s.filters.preload([]Lookup{{Partition: int32(i % 2), Key: filterKey(i)}}) // partition 1 has no filter
			s.cache.preloadReads([]uint64{s.cache.hash(0, filterKey(i)), s.cache.hash(0, filterKey(i+1))})
		}
		s.cache.shards[0].mu.Unlock()
		for i := range s.cache.shards {
			if !s.cache.shards[i].mu.TryLock() {
				t.Errorf("%s: shard %d stays locked", when, i)
			}
			s.cache.shards[i].mu.Unlock()
		}
	}
	preload("before the first row")
	mustApply(t, s, Change{Rows: filterRows(0, rows, []byte("value")), Position: at(1)})
	preload("with rows")
	if value, known := s.cache.get(0, filterKey(rows-1)); !known || string(value) != "value" {
		t.Errorf("the last row is %q in the cache", value)
	}
	s.cache.empty()
	preload("after the memory was freed")
}

func TestPreloadingFindsTheEntryOfARow(t *testing.T) {
	c, key := newRowCache(0), TimerKey(1, 1) // a key without a shape
	defer c.empty()
	c.put(0, []Row{{Key: key, Value: []byte("value")}})
	hash := c.hash(0, key)
	if entry, _ := c.shards[hash%cacheShards].find(hash); len(entry) == 0 || !bytes.HasPrefix(entry[4:], key) {
		t.Errorf("the entry begins with %.20q", entry)
	}
}
