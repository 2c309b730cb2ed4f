package state

import "runtime"

// The filters and the row cache are far larger than the processor's cache. A read waits three times
// for memory: for its filter, its bucket and its entry. This file makes each of these loads for many
// rows in one short loop, where they overlap.

// rowsAtOnce is how many rows are preloaded together.
const rowsAtOnce = 64

// preload loads the blocks of up to rowsAtOnce rows.
func (f *filters) preload(rows []Lookup) {
	var of [rowsAtOnce]*filter
	var hashes [rowsAtOnce]uint64
	for i := range rows {
		of[i], hashes[i] = f.get(rows[i].Partition), f.hash(rows[i].Key)
	}
	for i := range rows {
		if of[i] != nil {
			of[i].preload(hashes[i])
		}
	}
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
func (c *rowCache) preloadWrites(hashes []uint64) {
	var all shardSet
	for i := range all {
		all[i] = &c.shards[i]
	}
	all.preload(hashes)
}

// preload loads the buckets of up to rowsAtOnce hashes, and then the entries that they point to.
func (set *shardSet) preload(hashes []uint64) {
	var entries [rowsAtOnce][]byte
	var sum byte
	for _, hash := range hashes {
		if s := set[hash%cacheShards]; s != nil && s.memory != nil {
			b := s.index.bucket(hash)
			sum += b[0] + b[bucketBytes-1]
		}
	}
	for i, hash := range hashes {
		if s := set[hash%cacheShards]; s != nil {
			entries[i], _ = s.find(hash)
		}
	}
	for _, entry := range entries[:len(hashes)] {
		if len(entry) > 0 {
			sum += entry[0] + entry[min(blockSize/2, len(entry)-1)]
		}
	}
	runtime.KeepAlive(sum)
}
