package adminapi

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// callEntries is how many entries of one map a listed call has. Small entries are many times larger in JSON than in the topic.
const callEntries = 100

// CallMap is what a call has read and changed of a map.
type CallMap struct {
	Name    string      `json:"name"`
	Type    string      `json:"type" doc:"Type name, as the function declares it"`
	Hidden  bool        `json:"hidden,omitempty" doc:"Entries are masked, or were too large to record. They are neither listed nor counted"`
	Cleared bool        `json:"cleared,omitempty" doc:"The call deleted all entries, before it wrote the listed ones"`
	Read    int         `json:"read" doc:"How many entries and absent keys the call was sent"`
	Changed int         `json:"changed" doc:"How many entries the call wrote or deleted"`
	Entries []CallEntry `json:"entries" nullable:"false" doc:"Up to 100 of these entries, the changed ones first"`
}

// CallEntry is one entry of a map, before and after a call.
type CallEntry struct {
	Key     *string    `json:"key,omitempty" doc:"Absent if it may not be shown"`
	Known   bool       `json:"known" doc:"Whether the call tells what the entry was before. A write needs no read"`
	Before  *CallValue `json:"before,omitempty" doc:"Absent if there was no such entry, or if that is not known"`
	Written bool       `json:"written" doc:"Whether the call wrote or deleted it"`
	After   *CallValue `json:"after,omitempty" doc:"What the call wrote; absent if it deleted the entry, or left it alone"`
}

// maps lists the maps that a call has read or changed.
func (s *shown) maps(c *recording.Call) (list []CallMap) {
	var names []string
	add := func(name, typename string, value []byte) {
		if recording.MapType(typename, value) != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, v := range c.States {
		add(v.Name, v.Type, v.Value)
	}
	for _, m := range c.Answer.Mutations {
		add(m.Name, m.Type, m.Value)
	}
	for _, name := range names {
		m := recording.MapOf(name, c.States, &c.Answer)
		if one := s.callMap(name, &m); one.Hidden || one.Cleared || len(one.Entries) > 0 {
			list = append(list, one)
		}
	}
	return list
}

func (s *shown) callMap(name string, m *recording.Map) CallMap {
	keys := m.ChangedKeys()
	read, _ := recording.SplitReads(&m.Read)
	one := CallMap{Name: name, Type: m.Type, Hidden: m.ReadHidden || m.ChangesHidden, Cleared: m.Cleared, Read: len(read), Changed: len(keys)}
	for _, e := range read {
		if _, written := m.Changed[e.Key]; !written {
			keys = append(keys, e.Key)
		}
	}
	one.Entries = make([]CallEntry, min(len(keys), callEntries))
	for i := range one.Entries {
		one.Entries[i] = s.callEntry(m, keys[i])
	}
	return one
}

func (s *shown) callEntry(m *recording.Map, key string) CallEntry {
	keyType, entryType := mapstate.SplitType(m.Type)
	before, known := m.Read.Lookup(key)
	after, written := m.Changed[key]
	e := CallEntry{Known: known, Written: written}
	if s.allowed {
		e.Key = new(mapkey.Show(keyType, key))
	}
	if before != nil {
		e.Before = s.value(entryType, before)
	}
	if after != nil {
		e.After = s.value(entryType, after)
	}
	return e
}
