package states

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// The sweep of maps deletes expired entries, the entries of cleared maps, and the heads of empty
// maps. Entries follow the sweepRule of their state.
// A MapSearch reads the store beside the loop, and the loop checks each finding against what has
// changed since.

// mapSweep has no passes in a partition that has never had a map.
type mapSweep struct {
	passes []*mapPass // they take turns
	search *MapSearch // nil: none is under way
}

// A mapPass goes through the rows with a prefix, whenever one of them is due.
type mapPass struct {
	passName
	prefix   []byte
	from     []byte // where it goes on; nil: it has ended
	inner    []byte // where it goes on in the entries of the cleared map whose mark is at from
	earliest int64  // in milliseconds: when the first row is due that it has kept, or that was committed since it began
	kept     int    // rows that it has read in vain
	written  int    // entries that were committed since it began
	began    time.Time

	undeclared undeclared
}

type passName struct {
	kind      passKind
	stateName // of a passOverExpiring
}

type passKind uint8

const (
	passOverMarks passKind = iota
	// passOverAll follows a takeover once. It finds the maps whose entries expire, and those whose
	// heads were deleted without a mark, as in changelogs that 0.5.0 and earlier wrote to.
	passOverAll
	// passOverExpiring has the entries of one map in all addresses of a function.
	passOverExpiring
)

// keptEntriesPerSecond sets the rest between two passes, so that reading in vain takes about a
// hundredth of a processor.
const keptEntriesPerSecond = 50_000

// isDue also ends the rest once as many entries were written as were kept. So a map takes at most
// about twice the room of its live entries, however fast it is written.
func (p *mapPass) isDue(now time.Time, declared *Registry) bool {
	rest := time.Second
	if p.written < p.kept {
		rest *= time.Duration(max(p.kept/keptEntriesPerSecond, 1))
	}
	return p.from != nil || (now.UnixMilli() >= p.earliest || p.undeclared.haveChanged(declared)) && now.Sub(p.began).Abs() >= rest
}

// expect notes when a row of a pass is due. For a passOverExpiring, m is any of its maps.
func (s *mapSweep) expect(kind passKind, m state.Map, millis int64) *mapPass {
	name := passName{kind, stateName{m.Address.Type, m.Name}}
	i := slices.IndexFunc(s.passes, func(p *mapPass) bool { return p.passName == name })
	if i < 0 {
		i, s.passes = len(s.passes), append(s.passes, &mapPass{passName: name, prefix: kind.prefix(m), earliest: millis, undeclared: undeclared{}})
	}
	s.passes[i].earliest = min(s.passes[i].earliest, millis)
	return s.passes[i]
}

func (k passKind) prefix(m state.Map) []byte {
	if k == passOverExpiring {
		return m.FunctionPrefix()
	}
	if k == passOverMarks {
		return state.NamespacePrefix(state.KindValue, state.MarkNamespace)
	}
	return state.NamespacePrefix(state.KindValue, state.EntryNamespace)
}

// restoreMaps starts the passes for which the store has rows.
func (st *Backend) restoreMaps() error {
	for _, kind := range []passKind{passOverMarks, passOverAll} {
		from, to := state.PrefixRange(kind.prefix(state.Map{}))
		if err := st.rows.Store.Scan(from, to, 1, func([]byte, []byte) error { st.mapSweep.expect(kind, state.Map{}, 0); return nil }); err != nil {
			return fmt.Errorf("partition %d: look for maps: %w", st.rows.Partition, err)
		}
	}
	return nil
}

// committed tells the sweep of changes that have reached the store, perhaps behind a pass.
func (s *mapSweep) committed(l *mapChanges) {
	if l.marked {
		s.expect(passOverMarks, state.Map{}, 0)
	}
	if len(l.maps) == 0 {
		return
	}
	s.expect(passOverMarks, state.Map{}, math.MaxInt64) // By this pass, releaseEntries knows that there are maps.
	for _, m := range l.maps {
		if m.earliest != math.MaxInt64 {
			s.expect(passOverExpiring, m.Map, m.earliest).written += m.entries.Len()
		}
	}
	if s.search != nil {
		s.search.since = append(s.search.since, l.maps)
	}
}

// nextExpiry is in milliseconds.
func (s *mapSweep) nextExpiry() int64 {
	next := int64(math.MaxInt64)
	for _, p := range s.passes {
		if p.kind == passOverExpiring {
			next = min(next, p.earliest)
		}
	}
	return next
}

// SearchMaps returns the next search that is due, or nil. Its caller runs it on any goroutine, and
// then hands it to SweepMaps. The deletions of a transaction are bounded, by a limit that grows with
// the puts, so that the sweep keeps up with them. The argument spare is how many more rows the sweeps
// of all tasks may delete in this transaction, besides the two for each put.
func (st *Backend) SearchMaps(now time.Time, spare int) *MapSearch {
	s := &st.mapSweep
	i := slices.IndexFunc(s.passes, func(p *mapPass) bool { return p.isDue(now, st.Registry) })
	share := min(st.limits.SweptEntries, max(spare+st.collecting.entriesSwept, 0))
	room := share + 2*max(st.collecting.entriesPut, st.committing.entriesPut) - st.collecting.entriesSwept
	if i < 0 || room <= 0 || s.search != nil {
		return nil
	}
	p := s.passes[i]
	s.passes = append(slices.Delete(s.passes, i, i+1), p)
	if p.from == nil {
		*p = mapPass{passName: p.passName, prefix: p.prefix, from: p.prefix, earliest: math.MaxInt64, began: now, undeclared: undeclared{}}
	}
	s.search = &MapSearch{store: st.rows.Store, pass: p, from: p.from, inner: p.inner, now: now, room: room}
	return s.search
}

// sweptRowBytes is the size above which a deleted row counts as several, as those of a long id do.
const sweptRowBytes = 1 << 10

// SweepMaps deletes what a search has found, and returns how many rows it has changed.
func (st *Backend) SweepMaps(s *MapSearch, now time.Time) (changed int, err error) {
	before, bytesBefore := st.rows.Collected()
	st.mapSweep.search, s.since = nil, append(s.since, st.committing.maps, st.collecting.maps)
	s.pass.from, s.pass.inner, err = s.from, s.inner, s.err
	for i := 0; i < len(s.found) && err == nil; i++ {
		if s.pass.kind == passOverMarks {
			err = st.sweepMarked(s, &s.found[i])
		} else {
			err = st.sweepEntries(s, &s.found[i], now)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("partition %d: sweep maps: %w", st.rows.Partition, err)
	}
	after, bytesAfter := st.rows.Collected()
	changed = after - before
	st.collecting.entriesSwept += max(changed, (bytesAfter-bytesBefore)/sweptRowBytes)
	s.pass.kept += max(s.rows-changed, 0)
	return changed, nil
}

func (st *Backend) sweepMarked(s *MapSearch, f *foundMap) error {
	if f.mark == nil {
		st.mapSweep.expect(passOverMarks, state.Map{}, f.earliest)
		return nil
	}
	markKey := f.MarkKey()
	if mark, err := st.rows.Get(markKey); !bytes.Equal(mark, f.mark) { // A later pass finds the new mark.
		return err
	}
	current, _, err := st.currentMap(nameOf(f.Map))
	switch {
	case err != nil:
		return err
	case current == f.Map && s.hasChanged(f.Map, func(l *layerMap) bool { return l.marked }): // a new mark with the same time
	case current == f.Map:
		if f.empty && !s.hasChanged(f.Map, func(*layerMap) bool { return true }) {
			st.rows.Put(rows.ValueKey(f.Address, f.Name), nil)
		}
		st.rows.Put(markKey, nil)
	case !f.cleared:
		st.mark(f.Map, time.Time{})
	default:
		keys := f.Keys()
		for _, e := range f.entries {
			st.rows.Put(keys.Row(e.key), nil)
		}
		if !f.more {
			st.rows.Put(markKey, nil)
		}
	}
	return nil
}

func (st *Backend) sweepEntries(s *MapSearch, f *foundMap, now time.Time) error {
	if f.cleared || len(f.entries) > 0 {
		current, _, err := st.currentMap(nameOf(f.Map))
		if err != nil {
			return err
		}
		if current != f.Map {
			st.mark(f.Map, time.Time{})
			return nil
		}
	}
	if f.earliest == math.MaxInt64 && len(f.entries) == 0 {
		return nil
	}
	st.expiry.note(f.Address.Type, true)
	pass := st.mapSweep.expect(passOverExpiring, f.Map, f.earliest)
	if len(f.entries) == 0 {
		return nil
	}
	rule := st.sweepRuleOf(pass.stateName, pass.undeclared)
	due := s.dueEntries(f, rule, st.Need(f.Address, true).keepsEntriesAfter())
	pass.earliest = min(pass.earliest, f.earliest)
	if rule.stays {
		return st.removeDates(f.Map, due, now)
	}
	return st.changeEntries(nameOf(f.Map), "", due, noExpiry, now)
}

// dueEntries returns deletions of the entries that had expired by a time, that the rule lets go, and
// that were not written since the search began.
func (s *MapSearch) dueEntries(f *foundMap, rule sweepRule, upTo int64) (deletions []mapstate.Entry) {
	for _, e := range f.entries {
		if due := rule.due(e.expires); e.expires > upTo || due > s.now.UnixMilli() {
			f.earliest = min(f.earliest, due)
		} else if !s.hasChanged(f.Map, func(l *layerMap) bool { return l.entries.Has(e.key) }) {
			deletions = append(deletions, mapstate.Entry{Key: e.key})
		}
	}
	return deletions
}

// removeDates writes entries anew whose map does not expire any more. With their dates, an export
// would leave them out, and the next worker would hide them until it knows the declaration.
func (st *Backend) removeDates(m state.Map, entries []mapstate.Entry, now time.Time) error {
	keys := m.Keys()
	for i := range entries {
		row, err := st.rows.Get(keys.Row(entries[i].Key))
		if err != nil {
			return err
		}
		e, err := state.ParseEntry(row)
		if err != nil {
			return err
		}
		entries[i].Value = append([]byte{}, e.Bytes...) // a nil value would delete
	}
	st.collecting.entriesPut -= len(entries) // The sweep's own puts give it no further room.
	return st.changeEntries(nameOf(m), "", entries, noExpiry, now)
}

// hasChanged reports whether a map has such changes as the search may not have seen.
func (s *MapSearch) hasChanged(m state.Map, such func(*layerMap) bool) bool {
	return slices.ContainsFunc(s.since, func(layer layerMaps) bool {
		l := layer[nameOf(m)]
		return l != nil && such(l)
	})
}
