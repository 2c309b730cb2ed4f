package statefuntest

import (
	"cmp"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/keytype"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/mapcache"
)

// Entries are all entries that a map of an instance has now, in the order of their keys.
func Entries[K comparable, V any](h *Harness, of statefun.Address, m *statefun.MapSpec[K, V]) (entries []statefun.Entry[K, V]) {
	h.t.Helper()
	head, keys, err := headOf(h, of, m)
	if err == nil {
		source{head, h.now}.each(mapstate.All, false, func(e mapstate.Entry) bool {
			key, keyErr := keys.Decode(e.Key)
			value, valueErr := m.Type().Decode(e.Value)
			entries, err = append(entries, statefun.Entry[K, V]{Key: key, Value: value}), cmp.Or(keyErr, valueErr)
			return err == nil
		})
	}
	if err != nil {
		h.t.Fatalf("statefuntest: map %q of %s: %v", m.Name(), of, err)
	}
	return entries
}

// SetEntry gives a map of an instance an entry. It never expires unless the function writes it.
func SetEntry[K comparable, V any](h *Harness, of statefun.Address, m *statefun.MapSpec[K, V], key K, value V) {
	h.t.Helper()
	head, keys, headErr := headOf(h, of, m)
	text, keyErr := keys.Encode(key)
	encoded, valueErr := m.Type().Encode(value)
	if err := cmp.Or(headErr, keyErr, valueErr); err != nil {
		h.t.Fatalf("statefuntest: map %q of %s: %v", m.Name(), of, err)
		return
	}
	head.entries.ReplaceOrInsert(text, entry{value: append([]byte{}, encoded...)})
	h.states[stateKey{of, m.Name()}] = head
}

// headOf returns the state that holds a map's entries, if it has the map's types.
func headOf[K comparable, V any](h *Harness, of statefun.Address, m *statefun.MapSpec[K, V]) (stored, keytype.Type[K], error) {
	keys, err := keytype.Of[K]()
	declared := mapstate.Type(string(keys), string(m.Type().Name()))
	head := h.head(stateKey{of, m.Name()}, declared)
	if err == nil && head.typename != declared {
		err = fmt.Errorf("it is of type %s, not %s", head.typename, declared)
	}
	return head, keys, err
}

// head returns a stored state, or else an empty map that is not stored yet.
func (h *Harness) head(key stateKey, declared string) stored {
	if s, present := h.states[key]; present {
		return s
	}
	return stored{typename: declared, entries: mapcache.NewTree[entry]()}
}

// entry is a value in a map. The zero expires means never.
type entry struct {
	value   []byte
	expires time.Time
}

// source is a map without the entries that have expired at a time.
type source struct {
	head stored
	at   time.Time
}

func (s source) shows(e entry) bool { return e.expires.IsZero() || e.expires.After(s.at) }

// Get returns the value of a key, or nil.
func (s source) Get(key string) ([]byte, error) {
	if _, e, found := s.head.entries.Get(key); found && s.shows(e) {
		return e.value, nil
	}
	return nil, nil
}

// Scan visits the entries of a span in order, until visit returns false.
func (s source) Scan(span mapstate.Span, reverse bool, visit func(mapstate.Entry) bool) error {
	s.each(span, reverse, visit)
	return nil
}

func (s source) each(span mapstate.Span, reverse bool, visit func(mapstate.Entry) bool) {
	for key, e := range mapcache.Scan(s.head.entries, span, reverse) {
		if s.shows(e) && !visit(mapstate.Entry{Key: key, Value: e.value}) {
			return
		}
	}
}

// changeMap applies the changes of a map, which checkMutation has accepted.
func (h *Harness) changeMap(key stateKey, encoded []byte) {
	changes, _ := mapstate.ParseChanges(encoded)
	if changes.Clear {
		delete(h.states, key)
	}
	function := key.address.Type
	head, expires := h.head(key, h.specs[function][key.name].Type), h.expiry(function, key.name)
	for _, e := range changes.Entries {
		if e.Value == nil {
			head.entries.Delete(e.Key)
		} else {
			head.entries.ReplaceOrInsert(e.Key, entry{e.Value, expires})
			h.states[key] = head
		}
	}
}

// checkMutation refuses a value that fits no record. Each entry of a map has a record of its own,
// and keyBytes is the size of the keys of these records.
func (d *Deployment) checkMutation(self protocol.Address, m *protocol.Mutation) (keyBytes int, err error) {
	if !mapstate.IsChangesType(m.Type) {
		return 0, d.checkRow(m.Value, 2*len(m.Name)+len(m.Type)+len(self.ID)+rowBytes)
	}
	changes, err := mapstate.ParseChanges(m.Value)
	if err != nil {
		return 0, err
	}
	each := len(self.Type.Namespace) + len(self.Type.Name) + len(self.ID) + len(m.Name) + entryKeyBytes
	for _, e := range changes.Entries {
		if err := d.checkRow(e.Value, each+rowBytes); err != nil {
			return 0, fmt.Errorf("an entry: %w", err)
		}
	}
	return len(changes.Entries) * each, nil
}
