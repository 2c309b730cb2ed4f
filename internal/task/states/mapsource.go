package states

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/RaduBerinde/btreemap"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// ErrEntries marks a failure of the store while a call reads a map.
var ErrEntries = errors.New("read the entries of a map")

// A mapSource is a map as a call sees it: the store, under copies of the entries that were not
// committed when the call was made. Commits during the call bring only these same entries to the
// store, deletions of entries that have expired for the call, and entries without their outdated dates.
type mapSource struct {
	store  rows.Store
	keys   state.EntryKeys // empty: the map has no head
	layers []layerMap      // the newest first
	gaps   gaps
	at     time.Time // by which expiry is judged; zero: nothing expires
	first  time.Time // of the first message of the call

	found      gaps
	nextExpiry time.Time // the earliest after first among the entries that were handed out; zero: there is none
	overdue    time.Time // likewise, the earliest that is not after first
}

// sourceOf runs on the loop. The trees are copied lazily, so its cost does not grow with them.
func (st *Backend) sourceOf(n mapName) mapSource {
	s := mapSource{store: st.rows.Store, gaps: slices.Clone(st.gaps[n])}
	for _, l := range []*layerMap{st.collecting.maps[n], st.committing.maps[n]} {
		if l != nil {
			s.layers = append(s.layers, layerMap{Map: l.Map, entries: l.entries.Clone()})
		}
	}
	return s
}

// open makes the source that of the generation which the head has.
func (s *mapSource) open(m state.Map, at, first time.Time) {
	s.keys, s.at, s.first = m.Keys(), at, first
	s.layers = slices.DeleteFunc(s.layers, func(l layerMap) bool { return l.Generation != m.Generation })
	s.gaps = slices.DeleteFunc(s.gaps, func(g gap) bool { return at.Before(g.since) })
}

// Get is mapstate.Source's.
func (s *mapSource) Get(key string) ([]byte, error) {
	for i := range s.layers {
		if _, row, has := s.layers[i].entries.Get(key); has {
			return s.valueOf(row)
		}
	}
	row, err := s.store.Get(s.keys.Row(key))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrEntries, err)
	}
	return s.valueOf(row)
}

// valueOf returns nil for an entry that is deleted or has expired.
func (s *mapSource) valueOf(row []byte) ([]byte, error) {
	if row == nil {
		return nil, nil
	}
	e, err := state.ParseEntry(row)
	if err != nil || e.HasExpired(s.at) {
		return nil, err
	}
	switch {
	case s.at.IsZero():
	case e.Expires.After(s.first):
		s.nextExpiry = earlierExpiry(s.nextExpiry, e.Expires)
	default:
		s.overdue = earlierExpiry(s.overdue, e.Expires)
	}
	return bytes.Clone(e.Bytes), nil // a function in process may change what it gets
}

// Scan is mapstate.Source's.
func (s *mapSource) Scan(span mapstate.Span, reverse bool, visit func(mapstate.Entry) bool) error {
	before := gaps{{Span: span, reverse: reverse}} // the first row that is not long expired ends this gap
	for _, g := range s.gaps {
		before[0].holdsOnlyFrom(g.since)
	}
	longAgo := s.at.Add(-longExpired)
	var damage error
	m := merge{mapSource: s, rest: s.gaps.skip(span), reverse: reverse, visit: func(key string, row []byte) error {
		if row == nil {
			return nil
		}
		if e, err := state.ParseEntry(row); err == nil && e.HasExpired(longAgo) {
			before[0].holdsOnlyFrom(e.Expires)
			return nil
		}
		before.exclude(key)
		var value []byte
		value, damage = s.valueOf(row)
		if damage != nil || value != nil && !visit(mapstate.Entry{Key: key, Value: value}) {
			return rows.ErrEnough
		}
		return nil
	}}
	if err := m.run(); err != nil && !errors.Is(err, rows.ErrEnough) {
		return fmt.Errorf("%w: %w", ErrEntries, err)
	}
	if len(s.found) < gapsOfAMap && !before[0].IsEmpty() {
		s.found = append(s.found, before[0])
	}
	return damage
}

// tail returns a span without entries at the end of the map. The span is empty after an error, which
// must fail only a call that reads entries.
//
// It is kept as a gap, and does not grow again when the last entry is deleted: in a map that is often
// empty, each search for the last row would step over all rows that were deleted before.
func (s *mapSource) tail() mapstate.Span {
	for _, g := range s.gaps {
		if g.Stop == mapstate.End {
			return g.Span
		}
	}
	tail := mapstate.All
	m := merge{mapSource: s, rest: mapstate.All, reverse: true, visit: func(key string, _ []byte) error {
		tail.Start = mapstate.After(key) // An expired row counts too, so that the search ends at once.
		return rows.ErrEnough
	}}
	if err := m.run(); err != nil && !errors.Is(err, rows.ErrEnough) {
		return mapstate.Span{}
	}
	s.found = append(s.found, gap{Span: tail, reverse: true})
	return tail
}

// A merge visits the newest row of each key of a span in order, deletions too.
type merge struct {
	*mapSource
	rest    mapstate.Span // what has not been visited
	reverse bool
	visit   func(key string, row []byte) error
}

func (m *merge) run() error {
	if m.rest.IsEmpty() {
		return nil
	}
	scan := m.store.Scan
	if m.reverse {
		scan = m.store.ScanBack
	}
	next, has := m.nextUncommitted()
	err := scan(m.keys.Row(m.rest.Start), m.keys.Row(m.rest.Stop), 0, func(rowKey, row []byte) error {
		key := m.keys.Key(rowKey)
		for ; has && !m.precedes(key, next.Key); next, has = m.nextUncommitted() {
			if err := m.pass(next); err != nil {
				return err
			}
		}
		if !m.rest.Has(key) { // an uncommitted row has replaced it
			return nil
		}
		return m.visit(key, row)
	})
	for ; has && err == nil; next, has = m.nextUncommitted() {
		err = m.pass(next)
	}
	return err
}

func (m *merge) precedes(a, b string) bool { return a != b && (a < b) != m.reverse }

// pass visits an uncommitted row, and moves on behind it.
func (m *merge) pass(row mapstate.Entry) error {
	if m.reverse {
		m.rest.Stop = row.Key
	} else {
		m.rest.Start = mapstate.After(row.Key)
	}
	return m.visit(row.Key, row.Value)
}

func (m *merge) nextUncommitted() (next mapstate.Entry, has bool) {
	first := func(key string, row []byte) bool {
		if !has || m.precedes(key, next.Key) {
			next, has = mapstate.Entry{Key: key, Value: row}, true
		}
		return false
	}
	for i := range m.layers {
		if m.reverse {
			m.layers[i].entries.DescendFunc(btreemap.LT(m.rest.Stop), btreemap.GE(m.rest.Start), first)
		} else {
			m.layers[i].entries.AscendFunc(btreemap.GE(m.rest.Start), btreemap.LT(m.rest.Stop), first)
		}
	}
	return next, has
}
