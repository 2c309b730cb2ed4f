package states

import (
	"bytes"
	"errors"
	"math"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// The bounds of one search. The loop reads the head of each map again in which something was found.
const (
	searchedMaps  = 512
	searchedBytes = 8 << 20
)

// A MapSearch reads the next rows of a pass from the store. It changes nothing.
type MapSearch struct {
	pass  *mapPass    // Run uses only its kind and its prefix.
	since []layerMaps // what was committed since the search began; it is the loop's

	store       rows.Store
	now         time.Time
	from, inner []byte // see mapPass
	room        int    // for further entries in found
	rows, bytes int    // that were read
	found       []foundMap
	err         error
}

type foundMap struct {
	state.Map
	entries  []foundEntry // those that have expired, or any of a map with the mark of a cleared one
	earliest int64        // in milliseconds: when the first of the other rows is due
	cleared  bool

	mark  []byte // the row value of its mark, if that is due
	empty bool   // it was not cleared, and has no entries
	more  bool   // it was cleared, and has further entries
}

type foundEntry struct {
	key     string
	expires int64
}

// Run may take long, because the store steps over deleted rows one by one.
func (s *MapSearch) Run() {
	if s.pass.kind == passOverMarks {
		s.err = s.searchMarks()
		return
	}
	s.err = s.searchEntries()
	for i := 0; s.pass.kind == passOverAll && i < len(s.found) && s.err == nil; i++ {
		f := &s.found[i]
		var head []byte
		head, s.err = s.store.Get(rows.ValueKey(f.Address, f.Name))
		f.cleared = !bytes.HasSuffix(head, []byte(f.Generation))
	}
}

// scan visits rows with a prefix until full, but one in any case. It returns where to go on, or nil.
func (s *MapSearch) scan(prefix, from []byte, full func() bool, visit func(key, value []byte) error) (next []byte, err error) {
	_, to := state.PrefixRange(prefix)
	before := s.rows
	err = s.store.Scan(from, to, 0, func(key, value []byte) error {
		if s.rows > before && full() {
			next = bytes.Clone(key)
			return rows.ErrEnough
		}
		s.rows, s.bytes = s.rows+1, s.bytes+len(key)+len(value)
		return visit(key, value)
	})
	if errors.Is(err, rows.ErrEnough) {
		err = nil
	}
	return next, err
}

func (s *MapSearch) isFull() bool { return s.room <= 0 || s.bytes >= searchedBytes }

func (s *MapSearch) isFullOfMaps() bool { return s.isFull() || len(s.found) >= searchedMaps }

// add begins the findings for the map of a row.
func (s *MapSearch) add(key []byte) (*foundMap, error) {
	m, _, err := state.ParseEntryKey(key)
	s.found = append(s.found, foundMap{Map: m, earliest: math.MaxInt64})
	return &s.found[len(s.found)-1], err
}

func (s *MapSearch) searchEntries() (err error) {
	var f *foundMap
	var keys state.EntryKeys
	s.from, err = s.scan(s.pass.prefix, s.from, s.isFullOfMaps, func(key, value []byte) (err error) {
		if f == nil || !keys.Has(key) {
			if f, err = s.add(key); err != nil {
				return err
			}
			keys = f.Keys()
		}
		e, err := state.ParseEntry(value)
		if e.HasExpired(s.now) {
			f.entries, s.room = append(f.entries, foundEntry{keys.Key(key), e.Expires.UnixMilli()}), s.room-1
		} else if !e.Expires.IsZero() {
			f.earliest = min(f.earliest, e.Expires.UnixMilli())
		}
		return err
	})
	return err
}

// searchMarks reads the marks first and their entries after that. So it sees all entries of a
// cleared map, which were committed with its mark at the latest.
func (s *MapSearch) searchMarks() (err error) {
	s.from, err = s.scan(s.pass.prefix, s.from, s.isFullOfMaps, func(key, value []byte) error {
		f, err := s.add(key)
		mark, damage := state.ParseEntry(value)
		f.cleared, f.earliest = mark.Expires.IsZero(), mark.Expires.UnixMilli()
		if f.cleared || mark.HasExpired(s.now) {
			f.mark = bytes.Clone(value)
		}
		return errors.Join(err, damage)
	})
	for i := 0; i < len(s.found) && err == nil; i++ {
		f := &s.found[i]
		err = s.searchMarked(f)
		if f.more {
			s.found, s.from = s.found[:i+1], f.MarkKey()
		}
	}
	return err
}

func (s *MapSearch) searchMarked(f *foundMap) (err error) {
	keys := f.Keys()
	from := keys.Row("")
	switch {
	case f.mark == nil:
		return nil
	case !f.cleared:
		f.empty = true
		return s.store.Scan(from, keys.Row(mapstate.End), 1, func([]byte, []byte) error { f.empty = false; return nil })
	case keys.Has(s.inner):
		from = s.inner
	}
	s.inner, err = s.scan([]byte(keys), from, s.isFull, func(key, _ []byte) error {
		f.entries, s.room = append(f.entries, foundEntry{key: keys.Key(key)}), s.room-1
		return nil
	})
	f.more = s.inner != nil
	return err
}
