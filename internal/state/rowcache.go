package state

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"sync"
)

// rowCache keeps the rows that were written last. An address that is called again mostly reads what its last call wrote, and Pebble needs
// microseconds for that even from its own memory, because it searches one sorted layer after the other.
//
// Only writes fill the cache, so no reader can put back a value that a write has replaced. The cache may forget any row at any time.
// Any goroutine may call get; put and empty are for one at a time.
type rowCache struct {
	seed   maphash.Seed
	shards [cacheShards]cacheShard
}

const (
	// cacheMemoryShare bounds the cache by a part of the process's memory. GOMEMLIMIT does not count the cache, and usually leaves a tenth of a container free.
	cacheMemoryShare = 16
	// cacheShards is how many parts with a lock of their own the cache has, so that readers rarely meet the writer.
	cacheShards = 16
	// leastShardBytes leaves room for several of the largest rows.
	leastShardBytes = 16 << 10
	// largestCachedRow bounds key and value together. For a larger row the search in Pebble costs less than a second copy.
	largestCachedRow = 2 << 10

	// A bucket of the index has 16 slots of 8 bytes, which are two lines of the processor's cache. The index takes an eighth of a shard.
	slotBytes   = 8
	bucketBytes = 16 * slotBytes
	indexShare  = 8
	// A slot has tagBits of a key's hash, and above them the position of its entry.
	tagBits = 10
	tagMask = 1<<tagBits - 1

	// An entry begins with three numbers of two bytes: the partition, the length of the key, and that of the value or deletedRow.
	entryHead  = 6
	deletedRow = 0xffff
)

// A cacheShard writes entries one behind the other into a ring, over the oldest ones. A position counts all bytes that were ever written, so it
// tells whether its entry is still there.
type cacheShard struct {
	mu          sync.Mutex
	size        int
	memory      []byte // nil before the first row; the system gives its pages as they are written
	index, ring []byte // the two parts of memory
	next        uint64 // the position of the next entry
}

func newRowCache(limit int64) *rowCache {
	c := &rowCache{seed: maphash.MakeSeed()}
	for i := range c.shards {
		c.shards[i].size = max(int(limit/cacheShards), leastShardBytes)
	}
	return c
}

// isCached reports whether rows of this kind are read by their keys.
func isCached(key []byte) bool {
	return len(key) > 0 && (key[0] == KindValue || key[0] == KindExpiry || key[0] == KindToken || key[0] == KindTimer)
}

// lock returns the shard of a key, locked, and the rest of the key's hash.
func (c *rowCache) lock(key []byte) (*cacheShard, uint64) {
	hash := maphash.Bytes(c.seed, key)
	s := &c.shards[hash%cacheShards]
	s.mu.Lock()
	return s, hash / cacheShards
}

// get returns a copy of a row's value, or nil if the row was deleted.
func (c *rowCache) get(p int32, key []byte) (value []byte, known bool) {
	s, hash := c.lock(key)
	defer s.mu.Unlock()
	if s.memory == nil {
		return nil, false
	}
	_, value, known = s.find(p, key, hash)
	return bytes.Clone(value), known
}

// put notes rows that were written.
func (c *rowCache) put(p int32, rows []Row) {
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		c.preloadWrites(chunk)
		for _, row := range chunk {
			if isCached(row.Key) {
				s, hash := c.lock(row.Key)
				s.put(p, row, hash)
				s.mu.Unlock()
			}
		}
	}
}

// empty forgets all rows, and frees their memory.
func (c *rowCache) empty() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		release(s.memory)
		s.memory, s.index, s.ring, s.next = nil, nil, nil, 0
		s.mu.Unlock()
	}
}

// used returns the bytes of the memory that are in use.
func (c *rowCache) used() (used uint64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		used += uint64(len(s.index)) + min(s.next-s.first(), uint64(len(s.ring)))
		s.mu.Unlock()
	}
	return used
}

// first is the position of the first entry. It lies two rounds in, which makes a zero slot one whose entry is long gone.
func (s *cacheShard) first() uint64 { return 2 * uint64(len(s.ring)) }

// open gives the shard its memory, and reports whether the system had any.
func (s *cacheShard) open() bool {
	s.memory = allocate(s.size)
	index := len(s.memory) / indexShare / bucketBytes * bucketBytes
	s.index, s.ring = s.memory[:index], s.memory[index:]
	s.next = s.first()
	return s.memory != nil
}

func (s *cacheShard) bucket(hash uint64) []byte {
	return s.index[hash>>tagBits%uint64(len(s.index)/bucketBytes)*bucketBytes:][:bucketBytes]
}

// find returns the slot of a key and its value in the ring. If the key is not there, it returns the oldest slot of the key's bucket.
func (s *cacheShard) find(p int32, key []byte, hash uint64) (slot, value []byte, found bool) {
	bucket := s.bucket(hash)
	ring, oldest := uint64(len(s.ring)), s.next
	for ; len(bucket) > 0; bucket = bucket[slotBytes:] {
		held := binary.LittleEndian.Uint64(bucket)
		position := held >> tagBits
		if position < oldest {
			slot, oldest = bucket[:slotBytes], position
		}
		if held&tagMask != hash&tagMask || position+ring < s.next {
			continue
		}
		if value, is := valueIn(s.ring[position%ring:], p, key); is {
			return bucket[:slotBytes], value, true
		}
	}
	return slot, nil, false
}

// valueIn returns the value of an entry, if the entry is that of this row.
func valueIn(entry []byte, p int32, key []byte) (value []byte, is bool) {
	partition, keyLength, length := binary.LittleEndian.Uint16(entry), binary.LittleEndian.Uint16(entry[2:]), binary.LittleEndian.Uint16(entry[4:])
	switch entry = entry[entryHead:]; {
	case int32(partition) != p || !bytes.Equal(entry[:keyLength], key):
		return nil, false
	case length == deletedRow:
		return nil, true
	}
	return entry[keyLength:][:length], true
}

func (s *cacheShard) put(p int32, row Row, hash uint64) {
	if s.memory == nil && !s.open() {
		return
	}
	switch slot, value, found := s.find(p, row.Key, hash); {
	case len(value) > 0 && len(value) == len(row.Value):
		copy(value, row.Value)
	case len(row.Key)+len(row.Value) <= largestCachedRow:
		binary.LittleEndian.PutUint64(slot, s.add(p, row)<<tagBits|hash&tagMask)
	case found:
		clear(slot)
	}
}

// add writes an entry into the ring, in one piece, and returns its position.
func (s *cacheShard) add(p int32, row Row) (position uint64) {
	size, ring := uint64(entryHead+len(row.Key)+len(row.Value)), uint64(len(s.ring))
	if left := ring - s.next%ring; left < size {
		s.next += left
	}
	position, s.next = s.next, s.next+size
	length := uint16(len(row.Value))
	if row.Value == nil {
		length = deletedRow
	}
	entry := s.ring[position%ring:]
	binary.LittleEndian.PutUint16(entry, uint16(p))
	binary.LittleEndian.PutUint16(entry[2:], uint16(len(row.Key)))
	binary.LittleEndian.PutUint16(entry[4:], length)
	copy(entry[entryHead+copy(entry[entryHead:], row.Key):], row.Value)
	return position
}
