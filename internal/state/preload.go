package state

import (
	"encoding/binary"
	"hash/maphash"
	"runtime"
)

// The filters and the row cache are far larger than the processor's cache. A read waits three times
// for memory: for its filter, its bucket and its entry. This file makes each of these loads for many
// rows in one short loop, where they overlap.

// rowsAtOnce is how many rows are preloaded together.
const rowsAtOnce = 64

// A Preloader makes GetCached quicker for rows that are about to be read. It changes nothing in the
// store, and waits neither for the disk nor for a lock. Each goroutine needs its own Preloader.
// The store may be closed meanwhile: filters are on Go's heap, and a shard is freed under its lock.
type Preloader struct {
	Store *Store

	rows              int
	filters           [rowsAtOnce]*filter
	inFilter, inCache [rowsAtOnce]uint64 // the hashes of the keys
}

// Add names a row, which is loaded by the next Flush at the latest.
func (l *Preloader) Add(p int32, key []byte) {
	s, i := l.Store, l.rows
	l.filters[i], l.inFilter[i], l.inCache[i] = s.filters.get(p), s.filters.hash(key), maphash.Bytes(s.cache.seed, key)
	l.rows++
	if l.rows == rowsAtOnce {
		l.Flush()
	}
}

// Flush loads the rows that were added.
func (l *Preloader) Flush() {
	for i, f := range l.filters[:l.rows] {
		if f != nil {
			f.preload(l.inFilter[i])
		}
	}
	l.Store.cache.preloadReads(l.inCache[:l.rows])
	l.rows = 0
}

func (to *filter) preload(hash uint64) {
	if segments := to.segments.Load(); segments != nil {
		for _, s := range *segments {
			b, _ := s.place(hash)
			runtime.KeepAlive(b[0].Load())
		}
	}
}

// shardSet has the shards whose memory may be read, and nil for the others.
type shardSet [cacheShards]*cacheShard

// preloadReads takes its locks first, because taking a lock waits for all loads before it. A busy
// shard is left out.
func (c *rowCache) preloadReads(hashes []uint64) {
	var locked shardSet
	for _, hash := range hashes {
		if i := hash % cacheShards; locked[i] == nil && c.shards[i].mu.TryLock() {
			locked[i] = &c.shards[i]
		}
	}
	locked.preload(hashes)
	for _, s := range locked {
		if s != nil {
			s.mu.Unlock()
		}
	}
}

// preloadWrites needs no lock, because it runs on the one goroutine that writes.
func (c *rowCache) preloadWrites(rows []Row) {
	var all shardSet
	for i := range all {
		all[i] = &c.shards[i]
	}
	var hashes [rowsAtOnce]uint64
	for i := range rows {
		hashes[i] = maphash.Bytes(c.seed, rows[i].Key)
	}
	all.preload(hashes[:len(rows)])
}

// preload loads the buckets of up to rowsAtOnce hashes, and then the entries that they point to.
func (set *shardSet) preload(hashes []uint64) {
	var buckets, entries [rowsAtOnce][]byte
	var sum byte
	for i, hash := range hashes {
		if s := set[hash%cacheShards]; s != nil && s.memory != nil {
			buckets[i] = s.bucket(hash / cacheShards)
			sum += buckets[i][0] + buckets[i][bucketBytes-1]
		}
	}
	for i, hash := range hashes {
		if buckets[i] != nil {
			entries[i] = set[hash%cacheShards].likelyEntry(buckets[i], hash/cacheShards)
		}
	}
	for _, entry := range entries[:len(hashes)] {
		if len(entry) > 0 {
			sum += entry[0] + entry[min(blockSize, len(entry)-1)]
		}
	}
	runtime.KeepAlive(sum)
}

// likelyEntry returns the ring from the first entry on that has the tag of a hash, or nil.
func (s *cacheShard) likelyEntry(bucket []byte, hash uint64) []byte {
	for ; len(bucket) > 0; bucket = bucket[slotBytes:] {
		if held := binary.LittleEndian.Uint64(bucket); held&tagMask == hash&tagMask {
			return s.ring[held>>tagBits%uint64(len(s.ring)):]
		}
	}
	return nil
}
