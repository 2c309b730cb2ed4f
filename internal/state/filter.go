package state

import (
	"bytes"
	"hash/maphash"
	"maps"
	"math/bits"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// filterBytes is what the filters of a store may take at least: enough for five to eight million keys, also of states that are gone.
	// They may take as much as its cache, which a store with more keys than that is given.
	filterBytes = 16 << 20
	// firstSegment is how many keys the first segment of a filter takes. Each further one takes twice as many.
	firstSegment = 16 << 10
	// bitsPerKey and probes let one key in a hundred pass each segment that is not there.
	bitsPerKey = 12
	probes     = 7
)

// filters spare the disk the question for states that do not exist, which an address asks for with its first message. Pebble
// would look through its memtables and several files. Requests of web clients are left out: each has a key of its own, so they would soon
// fill the filters.
//
// A partition has a filter if the store had nothing of it when its first row came, so that the filter has seen every key. After a
// start on an old folder it has none. Only Apply and Wipe change filters, one at a time; reads are concurrent.
type filters struct {
	seed  maphash.Seed
	of    atomic.Pointer[map[int32]*filter]
	bytes atomic.Int64 // of all
	limit int64        // for bytes
	first int          // keys of a filter's first segment: firstSegment, but for tests
}

// filter has the keys of one partition's state values. It is a Bloom filter in segments, so that it can grow.
type filter struct {
	segments atomic.Pointer[[]segment]
	room     int // keys that the last segment still takes
}

// segment is a part of a filter. The bits of a key are in one block, which is one line of the processor's cache.
type segment []block

type block [8]atomic.Uint64

func newFilters(limit int64) *filters {
	f := &filters{seed: maphash.MakeSeed(), limit: limit, first: firstSegment}
	f.of.Store(&map[int32]*filter{})
	return f
}

// lacks reports that a partition does not have a row. It says so only if it is certain.
func (f *filters) lacks(p int32, key []byte) bool {
	known := (*f.of.Load())[p]
	return known != nil && isValue(key) && !known.mayHave(maphash.Bytes(f.seed, key))
}

func isValue(key []byte) bool {
	return len(key) > 0 && key[0] == KindValue && !bytes.HasPrefix(key, webRequests)
}

// webRequests is what the keys of all requests of web clients begin with.
var webRequests = NamespacePrefix(KindValue, protocol.HTTPNamespace)

// begin gives a partition a filter of which the store has nothing yet.
func (f *filters) begin(p int32) { f.set(p, &filter{}) }

// drop leaves a partition without one.
func (f *filters) drop(p int32) { f.set(p, nil) }

func (f *filters) set(p int32, to *filter) {
	all := maps.Clone(*f.of.Load())
	if before := all[p]; before != nil {
		f.bytes.Add(-before.size())
	}
	if delete(all, p); to != nil {
		all[p] = to
	}
	f.of.Store(&all)
}

// add notes the keys of rows BEFORE the rows can be read. If there is no room for them, the partition loses its filter.
func (f *filters) add(p int32, rows []Row) {
	to := (*f.of.Load())[p]
	if to == nil {
		return
	}
	for i := range rows {
		if rows[i].Value == nil || !isValue(rows[i].Key) {
			continue
		}
		hash := maphash.Bytes(f.seed, rows[i].Key)
		if to.mayHave(hash) {
			continue
		}
		if to.room == 0 && !f.grow(to) {
			f.drop(p)
			return
		}
		to.put(hash)
	}
}

// grow adds a segment, if that is allowed.
func (f *filters) grow(to *filter) bool {
	var segments []segment
	if now := to.segments.Load(); now != nil {
		segments = *now
	}
	keys := f.first << len(segments)
	s := make(segment, keys*bitsPerKey/512)
	if f.bytes.Load()+s.size() > f.limit {
		return false
	}
	f.bytes.Add(s.size())
	segments = append(segments[:len(segments):len(segments)], s)
	to.segments.Store(&segments)
	to.room = keys
	return true
}

func (to *filter) size() (bytes int64) {
	if segments := to.segments.Load(); segments != nil {
		for _, s := range *segments {
			bytes += s.size()
		}
	}
	return bytes
}

func (to *filter) put(hash uint64) {
	segments := *to.segments.Load()
	b, places := segments[len(segments)-1].place(hash)
	for range probes {
		b[places>>6&7].Or(1 << (places & 63))
		places >>= 9
	}
	to.room--
}

func (to *filter) mayHave(hash uint64) bool {
	segments := to.segments.Load()
	if segments == nil {
		return false
	}
	for i := len(*segments) - 1; i >= 0; i-- { // most keys are in the last ones, which are the largest
		if (*segments)[i].mayHave(hash) {
			return true
		}
	}
	return false
}

func (s segment) mayHave(hash uint64) bool {
	b, places := s.place(hash)
	for range probes {
		if b[places>>6&7].Load()&(1<<(places&63)) == 0 {
			return false
		}
		places >>= 9
	}
	return true
}

// place gives the block of a key, and nine bits for each of its places there.
func (s segment) place(hash uint64) (b *block, places uint64) {
	high, _ := bits.Mul64(hash, uint64(len(s)))
	return &s[high], hash * 0x9e3779b97f4a7c15
}

func (s segment) size() int64 { return int64(len(s)) * 64 }
