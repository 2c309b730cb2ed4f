package recording

import (
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A Map is what a call tells of a map: the entries that it was sent, and those that it has changed.
type Map struct {
	// Type is the declared type. It is empty if the call has no map of that name.
	Type string
	// Read is the map before the call.
	Read mapstate.View
	// Cleared says that all entries were deleted, before those of Changed were written.
	Cleared bool
	// Changed has the last value that each key was given. The value of a deletion is nil.
	Changed map[string][]byte
	// ReadHidden and ChangesHidden say that the call has reads or changes which cannot be shown.
	ReadHidden, ChangesHidden bool
}

// MapType returns the declared type of the map to which a recorded value belongs, also if the value
// is hidden. For any other value it is empty.
func MapType(typename string, value []byte) string {
	if typename == HiddenType {
		typename = string(value)
	}
	if mapstate.IsAnyType(typename) {
		return mapstate.Type(mapstate.SplitType(typename))
	}
	return ""
}

// typeNames are the names by which a mask selects a value of a type. The type of its entries hides a
// whole map, with its keys.
func typeNames(typename string) []string {
	declared := MapType(typename, nil)
	if declared == "" {
		return []string{typename}
	}
	_, entryType := mapstate.SplitType(declared)
	return []string{declared, entryType}
}

// MapOf takes the map of a name out of the states of a call and an answer to it. A map that the
// states lack was empty.
func MapOf(name string, states []protocol.StateValue, answer *protocol.Answer) Map {
	m := Map{Read: mapstate.View{Covered: []mapstate.Span{mapstate.All}}, Changed: map[string][]byte{}}
	for _, s := range states {
		if s.Name == name && s.Present {
			m.read(&s)
		}
	}
	m.Cleared = slices.ContainsFunc(answer.Delayed, func(d protocol.DelayedMessage) bool { return d.Forget })
	for _, mutation := range answer.Mutations {
		if mutation.Name == name {
			m.change(&mutation)
		}
	}
	return m
}

func (m *Map) read(s *protocol.StateValue) {
	m.Type, m.Read, m.ReadHidden = MapType(s.Type, s.Value), mapstate.View{}, s.Type == HiddenType
	if !mapstate.IsViewType(s.Type) { // A worker without maps records the head, which tells no entry.
		return
	}
	view, err := mapstate.ParseView(s.Value)
	m.ReadHidden = err != nil
	if err == nil {
		m.Read = view
	}
}

func (m *Map) change(mutation *protocol.Mutation) {
	changes := mapstate.Changes{Clear: true} // what a deletion does to a map, or a plain value in its place
	if declared := MapType(mutation.Type, mutation.Value); declared != "" && !mutation.Delete {
		var err error
		m.Type = declared
		changes, err = mapstate.ParseChanges(mutation.Value)
		if err != nil || !mapstate.IsChangesType(mutation.Type) {
			m.ChangesHidden = true
			return
		}
	}
	if changes.Clear {
		m.Cleared = true
		clear(m.Changed)
	}
	for _, e := range changes.Entries {
		m.Changed[e.Key] = e.Value
	}
}

// ChangedKeys are the keys of Changed, sorted.
func (m *Map) ChangedKeys() []string { return slices.Sorted(maps.Keys(m.Changed)) }

// ReadWhole reports whether the map had no entries but those that were read.
func (m *Map) ReadWhole() bool { return slices.Contains(m.Read.Covered, mapstate.All) }

// SplitReads returns the entries of a view, then with nil values the single keys that it states to
// be absent, and its other covered spans.
func SplitReads(v *mapstate.View) (entries []mapstate.Entry, ranges []mapstate.Span) {
	entries = slices.Clone(v.Entries)
	for _, s := range v.Covered {
		if value, _ := v.Lookup(s.Start); value == nil && s.Stop == mapstate.After(s.Start) {
			entries = append(entries, mapstate.Entry{Key: s.Start})
		} else {
			ranges = append(ranges, s)
		}
	}
	return entries, ranges
}
