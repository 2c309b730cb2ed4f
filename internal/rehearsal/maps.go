package rehearsal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// stateFor returns a declared state as a request has it, and the type with which the address had
// stored it. That type is empty if nothing was stored, as for an empty map.
func stateFor(spec *protocol.StateSpec, recorded []protocol.StateValue) (s protocol.StateValue, stored string) {
	s.Name = spec.Name
	m := recording.MapOf(spec.Name, recorded, &protocol.Answer{})
	i := slices.IndexFunc(recorded, func(v protocol.StateValue) bool { return v.Name == spec.Name && v.Present })
	if i >= 0 && !wasEmpty(&m) {
		s, stored = recorded[i], declaredType(recorded[i])
	}
	if mapstate.IsType(spec.Type) {
		m.Read.Asked = true // or the function would prefetch entries that it may never read
		s.Type, s.Value, s.Present = mapstate.ViewTypeOf(spec.Type), m.Read.Append(nil), true
	}
	return s, stored
}

func wasEmpty(m *recording.Map) bool { return m.ReadWhole() && len(m.Read.Entries) == 0 }

// checkMaps says why a worker could not read what an answer says about maps.
func checkMaps(a *protocol.Answer) error {
	for _, m := range a.Mutations {
		if m.Delete || !mapstate.IsChangesType(m.Type) {
			continue
		}
		if _, err := mapstate.ParseChanges(m.Value); err != nil {
			return fmt.Errorf("map %q: %w", m.Name, err)
		}
	}
	_, err := mapstate.ParseWanted(a.Wanted)
	return err
}

// declaredType is the type with which a function declares a recorded or written value.
func declaredType(s protocol.StateValue) string {
	return cmp.Or(recording.MapType(s.Type, s.Value), s.Type)
}

// entries compares what the answers do to a state, if it is a map. Changed entries are compared as
// messages are, because keys may be random or come from the clock, as ids do.
func (c *comparison) entries(name string) {
	all := mapped(append([]*result{c.before}, c.now...), func(r *result) recording.Map { return recording.MapOf(name, c.sent, &r.answer) })
	if !slices.ContainsFunc(all, func(m recording.Map) bool { return m.Type != "" }) {
		return
	}
	if !all[0].ReadWhole() { // Otherwise clearing is the same as deleting each entry.
		cleared := mapped(all, func(m recording.Map) any { return m.Cleared })
		c.value(place{kind: State, where: name + ":cleared"}, cleared[0], cleared[1:])
	}
	touched := slices.DeleteFunc(slices.Clone(all[0].Read.Entries), func(e mapstate.Entry) bool {
		return !slices.ContainsFunc(all, func(m recording.Map) bool { _, changed := m.Changed[e.Key]; return changed || m.Cleared })
	})
	left := mapped(all, func(m recording.Map) []effect { return entriesLeft(&m, touched) })
	c.channel(channel{what: mapEntry, where: name}, left[0], left[1:])
}

// entriesLeft returns what an answer leaves of the recorded entries that any answer has touched, and
// then its other changes. So to write a value again is no change, nor to delete an absent entry.
func entriesLeft(m *recording.Map, touched []mapstate.Entry) (left []effect) {
	for _, e := range touched {
		if value, changed := m.Changed[e.Key]; changed || m.Cleared {
			e.Value = value
		}
		left = append(left, entryEffect(m.Type, e))
	}
	for _, key := range m.ChangedKeys() {
		before, known := m.Read.Lookup(key)
		if value := m.Changed[key]; before == nil && (value != nil || !known && !m.Cleared) {
			left = append(left, entryEffect(m.Type, mapstate.Entry{Key: key, Value: value}))
		}
	}
	return left
}

func entryEffect(mapType string, e mapstate.Entry) effect {
	keyType, entryType := mapstate.SplitType(mapType)
	shown := mapkey.Show(keyType, e.Key)
	parts := map[string]any{":key": text(shown), "": absent{}}
	if strings.Contains(keyType, ",") { // Noise in one part of a tuple must not hide a change in another.
		parts[":key"] = treeOf("", []byte(shown))
	}
	if e.Value != nil {
		parts[""] = treeOf(entryType, e.Value)
	}
	return effect{e.Key, parts}
}

// stateTree takes a recorded state apart. The tree of a map has the entries that were read.
func stateTree(s protocol.StateValue) any {
	if m := recording.MapOf(s.Name, []protocol.StateValue{s}, &protocol.Answer{}); m.Type != "" {
		return mapped(m.Read.Entries, func(e mapstate.Entry) any { return entryEffect(m.Type, e).parts })
	}
	return treeOf(s.Type, s.Value)
}

// mapMark tells apart the calls that find entries of a map, clear it, or delete entries. Each call
// has all maps of its function, so their names tell no calls apart.
func mapMark(c *recording.Call, name string) string {
	m, deletes := recording.MapOf(name, c.States, &c.Answer), false
	for _, value := range m.Changed {
		deletes = deletes || value == nil
	}
	return fmt.Sprintf("map %s %t %t %t", name, len(m.Read.Entries) > 0, m.Cleared, deletes)
}
