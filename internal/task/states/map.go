package states

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/RaduBerinde/btreemap"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// This file changes maps, whose rows package state describes. Calls read them in mapcall.go, and
// mapsweep.go deletes the rows that no call can read any more.

// mapName names a map of an address, whatever its generation is.
type mapName struct {
	address protocol.Address
	name    string
}

func nameOf(m state.Map) mapName { return mapName{m.Address, m.Name} }

// entryTree has the row values of entries by their keys. A nil value is a deletion.
type entryTree = btreemap.BTreeMap[string, []byte]

// treeDegree keeps nodes small, because the first write after a call copies a path of them.
const treeDegree = 8

// mapChanges is what one transaction does to maps.
type mapChanges struct {
	maps                     layerMaps
	entriesPut, entriesSwept int
	marked                   bool // it writes the mark of a map
}

// layerMaps sorts the entries among the rows of a layer, so that ranges can find them. It has only
// the last generation of each map, as nothing reads the earlier ones.
type layerMaps map[mapName]*layerMap

type layerMap struct {
	state.Map
	keys     state.EntryKeys
	entries  *entryTree
	earliest int64 // in milliseconds: the first expiry among the entries
	marked   bool  // the layer has a mark of the map, as it may have become empty
}

// changing returns the collected entries of a map, which must be of the generation that its head has.
func (st *Backend) changing(m state.Map) *layerMap {
	l := st.collecting.maps[nameOf(m)]
	if l != nil && l.Generation == m.Generation {
		return l
	}
	if st.collecting.maps == nil {
		st.collecting.maps = layerMaps{}
	}
	l = &layerMap{Map: m, keys: m.Keys(), entries: btreemap.New[string, []byte](treeDegree, strings.Compare), earliest: math.MaxInt64}
	st.collecting.maps[nameOf(m)] = l
	return l
}

// currentMap returns the generation that the head of a map has now.
func (st *Backend) currentMap(n mapName) (m state.Map, exists bool, err error) {
	head, _, err := st.Value(n.address, n.name)
	m, exists = state.MapOf(n.address, n.name, head)
	return m, exists, err
}

// changeEntries puts and deletes entries. It takes the head as it is now, and not as a call has
// seen it: the sweep may have deleted the head of an empty map since, and would then delete entries
// of that generation too.
func (st *Backend) changeEntries(n mapName, mapType string, entries []mapstate.Entry, expiry func(key string) time.Time, now time.Time) error {
	m, exists, err := st.currentMap(n)
	for !exists && len(entries) > 0 && entries[0].Value == nil {
		entries = entries[1:]
	}
	if err != nil || len(entries) == 0 {
		return err
	}
	if !exists {
		m = state.NewMap(n.address, n.name)
		st.rows.Put(rows.ValueKey(n.address, n.name), state.AppendValue(nil, m.Head(mapType)))
		st.stamp(n.address, n.name, time.Time{}, true)
	}
	l, known, lastPut := st.changing(m), st.gaps[n], mapstate.End
	earliest := expiry(entries[0].Key)
	for _, e := range entries {
		var row []byte
		expires := expiry(e.Key)
		if expires.Before(earliest) {
			earliest = expires
		}
		if e.Value != nil {
			row, lastPut = state.AppendEntry(nil, state.Entry{Expires: expires, Bytes: e.Value}), e.Key
			known.exclude(e.Key)
			st.collecting.entriesPut++
		}
		st.rows.Put(l.keys.Row(e.Key), row)
		l.entries.ReplaceOrInsert(e.Key, row)
	}
	if _, row, _ := l.entries.Get(lastPut); row == nil {
		st.mark(m, now.Add(emptyAfter))
		l.marked = true
	}
	if !earliest.IsZero() {
		l.earliest = min(l.earliest, earliest.UnixMilli())
		st.expiry.note(n.address.Type, true)
	}
	return nil
}

// emptyAfter is how long after its last deletion a map is looked at. So the sweep never reads
// through the deleted entries of a busy queue to find out that it is not empty.
const emptyAfter = 5 * time.Second

// mark asks the sweep to look at a map from a time on. The zero time says that the map was cleared.
func (st *Backend) mark(m state.Map, due time.Time) {
	st.rows.Put(m.MarkKey(), state.AppendEntry(nil, state.Entry{Expires: due}))
	st.collecting.marked = true
}

// releaseEntries must come before a state is deleted or replaced that may be the head of a map. It
// leaves the entries to the sweep. If the head cannot be read, the sweep finds the entries after the
// takeover that follows a failure of the store.
func (st *Backend) releaseEntries(a protocol.Address, name string) {
	if len(st.mapSweep.passes)+len(st.collecting.maps)+len(st.committing.maps) == 0 {
		return
	}
	if m, exists, _ := st.currentMap(mapName{a, name}); exists {
		st.mark(m, time.Time{})
	}
}

// mutateMap applies a mutation of a map. Without changes, the mutation is a deletion.
func (st *Backend) mutateMap(b *Batch, spec *protocol.StateSpec, changes *mapstate.Changes, now time.Time) error {
	if changes == nil || changes.Clear {
		st.DeleteValue(b.Target, spec.Name)
	}
	if changes == nil {
		return nil
	}
	expiry := func(key string) time.Time { return b.expiryOf(spec, key, now) }
	return st.changeEntries(mapName{b.Target, spec.Name}, spec.Type, changes.Entries, expiry, b.Started)
}

// checkMapMutation refuses changes of a map that the call was not sent with the same types.
func (b *Batch) checkMapMutation(spec *protocol.StateSpec, m *protocol.Mutation) error {
	if sent := b.Reads.find(m.Name); m.Delete || sent != nil && sent.typename == spec.Type && m.Type == mapstate.ChangesTypeOf(spec.Type) {
		return nil
	}
	return &Retyped{m.Name, fmt.Errorf("state %q of %s is a map of type %s, the answer writes %s", m.Name, b.Target.Type, spec.Type, m.Type)}
}

// Entry returns an entry of a map with what is not committed yet, also if the entry has expired.
func (st *Backend) Entry(a protocol.Address, name, key string) (e state.Entry, exists bool, err error) {
	m, exists, err := st.currentMap(mapName{a, name})
	if !exists {
		return e, false, err
	}
	row, err := st.rows.Get(m.Keys().Row(key))
	if row == nil {
		return e, false, err
	}
	e, err = state.ParseEntry(row)
	return e, err == nil, err
}

// SetEntry is SetValue for an entry. The state must be absent, or a map of that type.
func (st *Backend) SetEntry(a protocol.Address, name, mapType, key string, value []byte, now time.Time) error {
	return st.ImportEntry(a, name, mapType, key, state.Entry{Expires: expiresAt(st.Registry.Find(a.Type, name), now), Bytes: value})
}

// ImportEntry is SetEntry with the expiry time that the entry had elsewhere.
func (st *Backend) ImportEntry(a protocol.Address, name, mapType, key string, e state.Entry) error {
	put := mapstate.Entry{Key: key, Value: append([]byte{}, e.Bytes...)} // a nil value would delete
	return st.changeEntries(mapName{a, name}, mapType, []mapstate.Entry{put}, func(string) time.Time { return e.Expires }, time.Time{})
}

// DeleteEntry deletes an entry of a map. The address must not be busy.
func (st *Backend) DeleteEntry(a protocol.Address, name, key string, now time.Time) error {
	return st.changeEntries(mapName{a, name}, "", []mapstate.Entry{{Key: key}}, noExpiry, now)
}

func noExpiry(string) time.Time { return time.Time{} }
