package state

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/slab"
)

// rowCache keeps the rows that were written last. An address that is called again mostly reads what its last call wrote, and Pebble needs
// microseconds for that even from its own memory, because it searches one sorted layer after the other.
//
// Only writes fill the cache, so no reader can put back a value that a write has replaced. The cache may forget any row at any time.
// Any goroutine may call get; put and empty are for one at a time.
type rowCache struct {
	seed   maphash.Seed
	shapes *rowShapes
	shards [cacheShards]cacheShard
	entry  []byte // a buffer of put

	overflow overflow
	large    largeRows
}

const (
	// cacheMemoryShare bounds the cache by a part of the process's memory. GOMEMLIMIT does not count the cache, and usually leaves a tenth of a container free.
	cacheMemoryShare = 16
	// cacheShards is how many parts with a lock of their own the cache has, so that readers rarely meet the writer.
	cacheShards = 16
	// leastShardBytes leaves room for several of the largest rows.
	leastShardBytes = 16 << 10
	// mostShardBytes keeps all entries within the reach of the index.
	mostShardBytes = indexReach / 2
	// largestCachedRow bounds key and value together. For a larger row the search in Pebble costs less than a second copy.
	largestCachedRow = 2 << 10
	// indexShare gives the index a quarter of a shard, with which counters fill index and ring alike.
	indexShare = 4
)

// A cacheShard writes entries one behind the other into a ring, over the oldest ones. A position counts all bytes that were ever written, so it
// tells whether its entry is still there.
type cacheShard struct {
	mu     sync.Mutex // the goroutine that writes may read without it
	size   int
	memory []byte   // nil before the first row; the system gives its pages as they are written
	index  rowIndex // the first part of memory
	ring   []byte   // the rest of memory
	first  uint64   // the position at which the shard got its memory
	next   uint64   // the position of the next entry
}

func newRowCache(limit int64) *rowCache {
	c := &rowCache{seed: maphash.MakeSeed(), shapes: newRowShapes()}
	for i := range c.shards {
		c.shards[i].size = int(min(max(limit/cacheShards, leastShardBytes), mostShardBytes))
	}
	return c
}

// isCached reports whether rows of this kind are read by their keys.
func isCached(key []byte) bool {
	return len(key) > 0 && (key[0] == KindValue || key[0] == KindExpiry || key[0] == KindToken || key[0] == KindTimer)
}

// hash includes the partition, because the keys of timers recur in other partitions.
func (c *rowCache) hash(p int32, key []byte) uint64 {
	return maphash.Bytes(c.seed, key) + uint64(p)*0x9e3779b97f4a7c15
}

// get returns a copy of a row's value, or nil if the row was deleted.
func (c *rowCache) get(p int32, key []byte) (value []byte, known bool) {
	hash := c.hash(p, key)
	if value, known := c.fromMemory(nil, p, key, hash); known || c.overflow.file.Load() == nil {
		return value, known
	}
	return c.fromFile(p, key, hash)
}

func (c *rowCache) fromMemory(to *slab.Slab[byte], p int32, key []byte, hash uint64) (value []byte, known bool) {
	s := &c.shards[hash%cacheShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if data, _ := s.find(hash); data != nil {
		if e, _ := c.shapes.parse(data); e.is(p, key) {
			return e.copyValue(to), true
		}
	}
	return nil, false
}

// put notes rows that were written.
func (c *rowCache) put(p int32, rows []Row) {
	c.large.drop(rows)
	var hashes [rowsAtOnce]uint64
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		for i, row := range chunk {
			hashes[i] = c.hash(p, row.Key)
		}
		c.preloadWrites(hashes[:len(chunk)])
		for i, row := range chunk {
			if isCached(row.Key) {
				c.putRow(p, row, hashes[i])
			}
		}
	}
}

func (c *rowCache) putRow(p int32, row Row, hash uint64) {
	s := &c.shards[hash%cacheShards]
	saved := c.overflow.save(hash%cacheShards, s)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.memory == nil && !s.open() {
		return
	}
	if len(row.Key)+len(row.Value) > largestCachedRow {
		s.index.remove(hash)
		return
	}
	if data, position := s.find(hash); data != nil && position >= saved {
		if e, _ := c.shapes.parse(data); e.is(p, row.Key) && e.overwrite(row.Value) {
			return
		}
	}
	c.entry = c.shapes.appendEntry(c.entry[:0], p, row)
	s.add(hash, c.entry)
}

// empty forgets all rows, and frees their memory. Positions go on, so no later slot leads to an
// entry that the file has now.
func (c *rowCache) empty() {
	c.large.empty()
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		release(s.memory)
		s.memory, s.index, s.ring = nil, nil, nil
		s.mu.Unlock()
	}
}

// used returns the bytes of the memory that are in use.
func (c *rowCache) used() (used uint64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		used += uint64(len(s.index)) + min(s.next-s.first, uint64(len(s.ring)))
		s.mu.Unlock()
	}
	return used
}

// open gives the shard its memory, and reports whether the system had any.
func (s *cacheShard) open() bool {
	s.memory = allocate(s.size)
	index := len(s.memory) / indexShare / bucketBytes * bucketBytes
	s.index, s.ring, s.first = s.memory[:index], s.memory[index:], s.next
	return s.memory != nil
}

// noPosition lies behind all entries.
const noPosition = 1 << 63

// find returns the position of the only entry that can be that of a hash, or noPosition. If the
// ring still has the entry, data is the ring from there on.
func (s *cacheShard) find(hash uint64) (data []byte, position uint64) {
	if s.memory == nil {
		return nil, noPosition
	}
	switch position, found := s.index.get(hash, s.next); {
	case !found:
		return nil, noPosition
	case s.next-position > uint64(len(s.ring)):
		return nil, position
	default:
		return s.ring[position%uint64(len(s.ring)):], position
	}
}

// add writes an entry into the ring, in one piece.
func (s *cacheShard) add(hash uint64, entry []byte) {
	before, room := s.next, s.ring[s.next%uint64(len(s.ring)):]
	if len(room) < len(entry) {
		s.next, room = s.next+uint64(len(room)), s.ring
	}
	s.index.set(hash, s.next)
	s.next += uint64(copy(room, entry))
	if before/sweepEvery != s.next/sweepEvery {
		s.index.sweep(s.next)
	}
}
