package state

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/slab"
)

// A Lookup names a row for GetMany, and the place for its value.
type Lookup struct {
	Partition int32
	Key       []byte
	Value     *[]byte // is set to what GetCached would return
	Done      *bool   // is set when Value is
}

// GetMany is GetCached for many rows, as far as that needs no disk, and at a lower cost for each.
// It overwrites the list. The caller reads the rows that are not done with GetCached, so that a read
// which hangs need not delay the others.
func (s *Store) GetMany(rows []Lookup) {
	if !s.closed.Load() {
		s.lookUpInFilters(s.lookUpInMemory(rows))
	}
}

func (l *Lookup) finish(value []byte) { *l.Value, *l.Done = value, true }

// lookUpInMemory returns the lookups that the memory of the row cache has not answered.
func (s *Store) lookUpInMemory(rows []Lookup) []Lookup {
	var values slab.Slab[byte]
	var hashes [rowsAtOnce]uint64
	left := rows[:0]
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		for i := range chunk {
			hashes[i] = s.cache.hash(chunk[i].Partition, chunk[i].Key)
		}
		s.cache.preloadReads(hashes[:len(chunk)])
		for i, l := range chunk {
			if value, known := s.cache.fromMemory(&values, l.Partition, l.Key, hashes[i]); known {
				l.finish(value)
			} else {
				left = append(left, l)
			}
		}
	}
	return left
}

// lookUpInFilters finishes the lookups of rows that certainly do not exist.
func (s *Store) lookUpInFilters(rows []Lookup) {
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		s.filters.preload(chunk)
		for _, l := range chunk {
			if s.filters.lacks(l.Partition, l.Key) {
				l.finish(nil)
			}
		}
	}
}
