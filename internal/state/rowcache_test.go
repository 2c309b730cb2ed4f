package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

// The cache is far smaller than what is written, so rings wrap and buckets overflow all the time.
func TestACachedRowIsTheOneThatPebbleHas(t *testing.T) {
	s, r := mustOpen(t, inMemory()), rand.New(rand.NewPCG(1, 2))
	s.cache = newRowCache(0)
	draw := func() (int32, []byte) {
		kinds := []byte{KindValue, KindExpiry, KindTimer, KindPending}
		return r.Int32N(2), fmt.Append([]byte{kinds[r.IntN(len(kinds))]}, r.IntN(1+r.IntN(2000)))
	}
	hits := map[bool]int{}
	for step := range int64(600) {
		change := Change{Partition: r.Int32N(2), Position: at(step)}
		sizes := []int{-1, 0, 1, 8, 8, 9, 300, largestCachedRow - 3, largestCachedRow}[:5+step/100%2*4]
		for range 100 {
			var written Row
			if size := sizes[r.IntN(len(sizes))]; size >= 0 {
				written.Value = bytes.Repeat([]byte{byte(r.Int())}, size)
			}
			_, written.Key = draw()
			change.Rows = append(change.Rows, written)
		}
		if mustApply(t, s, change); step%250 == 249 && s.Wipe(0) != nil {
			t.Fatal(s.Err())
		}
		for range 100 {
			p, key := draw()
			want, _ := s.Get(p, key)
			got, err := s.GetCached(p, key)
			if err != nil || !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Fatalf("step %d: %q of partition %d is %.20q, %v; Pebble has %.20q", step, key, p, got, err, want)
			}
			clear(got) // it is the caller's
			if _, known := s.cache.get(p, key); want != nil && isCached(key) {
				hits[known]++
			}
		}
	}
	if hits[true] < 1000 || hits[false] < 1000 || s.cache.used() > cacheShards*leastShardBytes {
		t.Errorf("rows found and not found in the cache: %v; it uses %d bytes", hits, s.cache.used())
	}
}

func TestWhatWasWrittenLastIsReadWithoutPebble(t *testing.T) {
	s := mustOpen(t, inMemory())
	for round := range int64(3) {
		mustApply(t, s, Change{Rows: filterRows(0, 10_000, []byte{byte(round)}), Position: at(round)})
		for i := range uint32(10_000) {
			if value, err := s.GetCached(0, filterKey(i)); err != nil || !bytes.Equal(value, []byte{byte(round)}) {
				t.Fatalf("round %d: row %d is %v, %v", round, i, value, err)
			}
		}
	}
	if reads := s.traffic.reads.Load(); reads > 0 {
		t.Errorf("Pebble was asked %d times", reads)
	}
	if err := s.Close(); err != nil || s.cache.used() > 0 {
		t.Errorf("a closed store keeps %d bytes: %v", s.cache.used(), err)
	}
}
