// Package memstore keeps the committed rows of one partition in memory, for the tests of a task's owners.
package memstore

import (
	"bytes"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Store is a rows.Store. The zero value is empty.
type Store struct {
	Rows      []state.Row // sorted by their keys
	Read      int         // counts the rows that scans have visited
	AfterScan func()      // may be nil
	Err       error       // fails each read
}

func (s *Store) search(key []byte) (int, bool) {
	return slices.BinarySearchFunc(s.Rows, key, func(r state.Row, key []byte) int { return bytes.Compare(r.Key, key) })
}

// Apply commits rows. A nil value deletes.
func (s *Store) Apply(rows []state.Row) {
	for _, r := range rows {
		i, found := s.search(r.Key)
		if !found {
			s.Rows = slices.Insert(s.Rows, i, state.Row{Key: bytes.Clone(r.Key)})
		}
		s.Rows[i].Value = bytes.Clone(r.Value)
	}
	s.Rows = slices.DeleteFunc(s.Rows, func(r state.Row) bool { return r.Value == nil })
}

// Get returns the value of a row, or nil.
func (s *Store) Get(key []byte) ([]byte, error) {
	if i, found := s.search(key); found && s.Err == nil {
		return bytes.Clone(s.Rows[i].Value), nil
	}
	return nil, s.Err
}

// Count returns the number of rows of a kind.
func (s *Store) Count(kind byte) int { return len(s.between(state.KindRange(kind))) }

func (s *Store) between(from, to []byte) []state.Row {
	i, _ := s.search(from)
	j, _ := s.search(to)
	return s.Rows[i:max(i, j)]
}

// Scan visits at most limit rows of [from, to) in key order, or with 0 all.
func (s *Store) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	return s.scan(s.between(from, to), limit, visit)
}

// ScanBack is Scan from the last row to the first.
func (s *Store) ScanBack(from, to []byte, limit int, visit func(key, value []byte) error) error {
	rows := slices.Clone(s.between(from, to))
	slices.Reverse(rows)
	return s.scan(rows, limit, visit)
}

// scan clears each key and value after its visit, because those of Pebble are no good then either.
func (s *Store) scan(rows []state.Row, limit int, visit func(key, value []byte) error) error {
	err := s.Err
	for i := 0; i < len(rows) && err == nil && (limit <= 0 || i < limit); i++ {
		key, value := bytes.Clone(rows[i].Key), bytes.Clone(rows[i].Value)
		s.Read++
		err = visit(key, value)
		clear(key)
		clear(value)
	}
	if s.AfterScan != nil {
		s.AfterScan()
	}
	return err
}
