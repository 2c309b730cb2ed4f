package state

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"testing"
)

func TestPreloadingChangesNothingAndWaitsForNoLock(t *testing.T) {
	const rows = 20_000 // the rings wrap
	s := mustOpen(t, inMemory())
	s.cache = newRowCache(0)
	preload := func(when string) {
		l := Preloader{Store: s}
		s.cache.shards[0].mu.Lock()
		for i := range uint32(rows) {
			l.Add(int32(i%2), filterKey(i)) // partition 1 has no filter
		}
		l.Flush()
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
	c, key := newRowCache(0), filterKey(1)
	defer c.empty()
	c.put(0, []Row{{Key: key, Value: []byte("value")}})
	hash := maphash.Bytes(c.seed, key)
	s, rest := &c.shards[hash%cacheShards], hash/cacheShards
	if entry := s.likelyEntry(s.bucket(rest), rest); len(entry) == 0 || !bytes.HasPrefix(entry[entryHead:], key) {
		t.Errorf("the entry begins with %.20q", entry)
	}
}

// BenchmarkCachedRows reads the rows of one bundle, out of more than the processor's cache holds.
func BenchmarkCachedRows(b *testing.B) {
	const ids = 800_000
	s := &Store{cache: newRowCache(128 << 20), filters: newFilters(filterBytes)}
	defer s.cache.empty()
	rows := filterRows(0, ids, make([]byte, 50))
	s.filters.begin(0, true)
	s.filters.add(0, rows)
	s.cache.put(0, rows)
	for _, preloaded := range []int{0, rowsAtOnce} {
		b.Run(fmt.Sprint("preloaded=", preloaded), func(b *testing.B) {
			l, keys := Preloader{Store: s}, make([][]byte, rowsAtOnce)
			for b.Loop() {
				for i := range keys {
					keys[i] = filterKey(rand.Uint32N(ids))
				}
				for _, key := range keys[:preloaded] {
					l.Add(0, key)
				}
				for _, key := range keys {
					if !s.filters.lacks(0, key) {
						s.cache.get(0, key)
					}
				}
			}
		})
	}
}
