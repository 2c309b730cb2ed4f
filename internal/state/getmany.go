package state

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/slab"
)

// A Lookup names a row for GetMany, and the place for its value.
type Lookup struct {
	Partition int32
	Key       []byte
	Value     *[]byte // is set to what GetCached would return
	Done      *bool   // is set when Value is
}

// GetMany reads one row after the other, which only pays while the system has the files in its
// memory. So it ends when its reads have taken diskPatience longer than quickRead each.
const (
	quickRead    = 100 * time.Microsecond
	diskPatience = time.Millisecond
)

// GetMany is GetCached for many rows, at a lower cost for each. It overwrites the list.
//
// If the disk is slow or fails, GetMany leaves lookups undone. The caller then reads these rows with
// GetCached, which can run in parallel, and which reports the error.
func (s *Store) GetMany(rows []Lookup) {
	if s.enter() != nil {
		return
	}
	defer s.leave()
	var values slab.Slab[byte]
	rows = s.lookUpInFilters(s.lookUpInMemory(rows, &values))
	budget := diskBudget{began: time.Now()}
	if s.cache.overflow.file.Load() != nil {
		rows = s.lookUpInFile(rows, &values, &budget)
	}
	if len(rows) > 0 {
		s.lookUpInPebble(rows, &values, &budget)
	}
}

func (l *Lookup) finish(value []byte) { *l.Value, *l.Done = value, true }

// lookUpInMemory returns the lookups that the memory of the row cache has not answered.
func (s *Store) lookUpInMemory(rows []Lookup, values *slab.Slab[byte]) []Lookup {
	var hashes [rowsAtOnce]uint64
	left := rows[:0]
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		for i := range chunk {
			hashes[i] = s.cache.hash(chunk[i].Partition, chunk[i].Key)
		}
		s.cache.preloadReads(hashes[:len(chunk)])
		for i, l := range chunk {
			if value, known := s.cache.fromMemory(values, l.Partition, l.Key, hashes[i]); known {
				l.finish(value)
			} else {
				left = append(left, l)
			}
		}
	}
	return left
}

// lookUpInFilters returns the lookups whose rows may exist.
func (s *Store) lookUpInFilters(rows []Lookup) []Lookup {
	left := rows[:0]
	for chunk := range slices.Chunk(rows, rowsAtOnce) {
		s.filters.preload(chunk)
		for _, l := range chunk {
			if s.filters.lacks(l.Partition, l.Key) {
				l.finish(nil)
			} else if checkPartition(l.Partition) == nil {
				left = append(left, l)
			}
		}
	}
	return left
}

// lookUpInFile returns the lookups that the file of the row cache has not answered, or none if the
// time is up.
func (s *Store) lookUpInFile(rows []Lookup, values *slab.Slab[byte], budget *diskBudget) []Lookup {
	left := rows[:0]
	for _, l := range rows {
		if !budget.allowsRead() {
			return nil
		}
		if value, known := s.cache.fromFile(values, l.Partition, l.Key, s.cache.hash(l.Partition, l.Key)); known {
			l.finish(value)
		} else {
			left = append(left, l)
		}
	}
	return left
}

// lookUpInPebble reads rows in the order of their keys, so that one iterator opens each table once.
func (s *Store) lookUpInPebble(rows []Lookup, values *slab.Slab[byte], budget *diskBudget) {
	slices.SortFunc(rows, func(a, b Lookup) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), bytes.Compare(a.Key, b.Key))
	})
	it, err := dbOf(s).NewIter(nil)
	if err != nil {
		return
	}
	defer func() { _ = it.Close() }() // its error is that of a lookup which stays undone
	var key []byte
	for i := 0; i < len(rows) && budget.allowsRead(); i++ {
		l := &rows[i]
		key = rowKey(key[:0], l.Partition, l.Key)
		s.traffic.reads.Add(1)
		if !it.SeekPrefixGE(key) { // the prefix of a key is the whole key
			if it.Error() != nil {
				return
			}
			s.missed(l.Partition, l.Key)
			l.finish(nil)
			continue
		}
		value, err := it.ValueAndErr()
		if err != nil {
			return
		}
		l.finish(append(newValue(values, len(value))[:0], value...))
	}
}

// A diskBudget is the time for the reads of one GetMany.
type diskBudget struct {
	began  time.Time
	earned time.Duration
}

func (b *diskBudget) allowsRead() bool {
	if time.Since(b.began) > diskPatience+b.earned {
		return false
	}
	b.earned += quickRead
	return true
}
