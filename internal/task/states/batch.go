package states

import (
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// A Batch is the messages of one call with the states that they see. It points to no Backend, so its
// methods may run beside the loop. The exported fields are set before Attach, except for Reads.
type Batch struct {
	Target   protocol.Address
	Started  time.Time
	Retry    bool     // the last call of the address has failed
	Returned bool     // the last call of the address was given back, because its endpoint was down
	Inputs   [][]byte // the invocations of the messages
	// First is the time of the first message, and Latest the latest time of all.
	First, Latest int64
	Expiry        ExpiryTime
	Registry      *Registry // of a canary; nil: that of the Backend
	Reads         *MapReads // nil for a function without maps
	// WrittenAt may be set before Apply, for what was written at another time than the rest.
	WrittenAt map[protocol.StateKey]time.Time

	partition int32
	read      bool    // see Completed
	states    []known // in the order of the registry at the last Attach
	doubt     error   // see Doubt
	renewed   int     // see Renews
}

// known is what the loop knew of a state when the call was made.
type known struct {
	spec           protocol.StateSpec
	key, expiryKey []byte // nil: the id is long, see keyOf
	row, expiryRow []byte
	rowKnown       bool
	uncommitted    bool // the store may not have the row
	dropped        bool // see DropStored
	stamped        bool // there may be an expiry row
	expiryKnown    bool
	value          state.Value
	present        bool
	expired        bool       // there is a value whose time is over
	asMap          *calledMap // nil: the state is no map
}

// keptInCall bounds the messages and the states for which an empty call keeps memory.
const keptInCall = 64

// Memory is the empty lists of a batch that has ended.
type Memory struct {
	inputs [][]byte
	states []known
}

// TakeMemory empties the lists of a batch, which must not be used afterwards.
func (b *Batch) TakeMemory() Memory { return Memory{emptied(b.Inputs), emptied(b.states)} }

// UseMemory gives an empty batch the lists of an earlier one.
func (b *Batch) UseMemory(m Memory) { b.Inputs, b.states = m.inputs, m.states }

func emptied[T any](list []T) []T {
	if cap(list) > keptInCall {
		return nil
	}
	if len(list) > 0 {
		clear(list)
	}
	return list[:0]
}

// registryOf is the registry of the version that a call goes to.
func (st *Backend) registryOf(b *Batch) *Registry {
	if b.Registry != nil {
		return b.Registry
	}
	return st.Registry
}

// Attach notes what the overlay knows of the registered states. What it does not know is in the store and stays
// as it is while the call is in flight: only the answers of this address change it.
//
// If a state expires between two messages, Attach calls endBefore, which must shorten the batch.
func (st *Backend) Attach(b *Batch, endBefore func(millis int64)) {
	specs := st.registryOf(b).States(b.Target.Type)
	b.states, b.read, b.partition = slices.Grow(emptied(b.states), len(specs))[:len(specs)], false, st.rows.Partition
	if b.Reads != nil {
		b.Reads.endRound()
	}
	stamped := len(specs) > 0 && st.HasExpiryRows(b.Target.Type)
	for i := range specs {
		k := &b.states[i]
		k.spec, k.key = specs[i], state.AppendValueKey(st.rows.Room(rows.KeyRoom(&b.Target)+len(specs[i].Name)), b.Target, specs[i].Name)
		k.row, k.rowKnown = st.rows.Uncommitted(k.key)
		k.uncommitted = k.rowKnown
		if mapstate.IsType(k.spec.Type) {
			k.asMap = st.attachMap(b, &k.spec)
		} else if stamped || k.spec.Mode != protocol.ExpireNone {
			k.stamped, k.expiryKey = true, rows.ExpiryKey(b.Target, specs[i].Name)
			k.expiryRow, k.expiryKnown = st.rows.Uncommitted(b.expiryKeyOf(k))
			st.endAtExpiry(b, k, endBefore)
		}
		if len(b.Target.ID) > keptID {
			k.key, k.expiryKey = nil, nil
		}
	}
}

// keptID is how long an id may be for a call to keep the keys of its states, each of which has the id. Those of a longer one are made again when
// they are needed: an id may be as large as a record, and a function may have many states.
const keptID = 4096

// keyOf gives the key of a state.
func (b *Batch) keyOf(k *known) []byte {
	if k.key != nil {
		return k.key
	}
	return rows.ValueKey(b.Target, k.spec.Name)
}

func (b *Batch) expiryKeyOf(k *known) []byte {
	if k.expiryKey != nil {
		return k.expiryKey
	}
	return rows.ExpiryKey(b.Target, k.spec.Name)
}

// rowsOf gives the key of the state that is number i of its function, the one that the call has if it was sent that state: states keep
// their numbers, so the call's are the first of them. Stamped tells whether the state may have an expiry row.
func (b *Batch) rowsOf(i int, name string) (key []byte, stamped bool) {
	if i < len(b.states) && b.states[i].spec.Name == name {
		k := &b.states[i]
		return b.keyOf(k), k.stamped && (k.expiryRow != nil || !k.expiryKnown)
	}
	return rows.ValueKey(b.Target, name), true
}

// Complete reads the states that the loop did not know with get and drops what has expired. It touches nothing
// but the call.
func (b *Batch) Complete(get func(key []byte) ([]byte, error), now time.Time) error {
	if b.doubt != nil {
		return b.doubt
	}
	for i := range b.states {
		k := &b.states[i]
		if err := b.complete(k, get, now); err != nil {
			return fmt.Errorf("state %q of %s: %w", k.spec.Name, b.Target, err)
		}
	}
	b.read = true
	return nil
}

// NeedsStore reports whether Complete may read the store.
func (b *Batch) NeedsStore() bool {
	for i := range b.states {
		if k := &b.states[i]; !k.rowKnown || k.stamped || k.asMap != nil {
			return true
		}
	}
	return false
}

// Completed reports whether Complete has read all states.
func (b *Batch) Completed() bool { return b.read }

func (b *Batch) complete(k *known, get func(key []byte) ([]byte, error), now time.Time) (err error) {
	if !k.rowKnown {
		if k.row, err = get(b.keyOf(k)); err != nil {
			return err
		}
	}
	k.present = k.row != nil
	if k.present {
		if k.value, err = state.ParseValueOf(k.spec.Type, k.row); err != nil {
			return err
		}
		if err := k.spec.Refuses(k.value.Type); err != nil {
			return &Retyped{k.spec.Name, err}
		}
	}
	if k.asMap != nil {
		return b.completeMap(k, now)
	}
	if !k.stamped || !k.present && k.spec.Mode != protocol.ExpireNone { // a write gives it a row in any case
		return nil
	}
	if !k.expiryKnown {
		if k.expiryRow, err = get(b.expiryKeyOf(k)); err != nil {
			return err
		}
		k.expiryKnown = true
	}
	return k.expire(b.Expiry.Of(&k.spec, now))
}

// AppendLookups appends the values that Complete would read, except those of a long id. Complete
// does not read a value again whose lookup is done.
func (b *Batch) AppendLookups(rows []state.Lookup) []state.Lookup {
	for i := range b.states {
		if k := &b.states[i]; !k.rowKnown && k.key != nil {
			rows = append(rows, state.Lookup{Partition: b.partition, Key: k.key, Value: &k.row, Done: &k.rowKnown})
		}
	}
	return rows
}

// AppendStates appends the states as the function gets them. Their values are the task's own, and must not be changed.
func (b *Batch) AppendStates(states []protocol.StateValue) []protocol.StateValue {
	for i := range b.states {
		k := &b.states[i]
		if k.asMap != nil {
			states = append(states, b.mapValue(k.asMap))
			continue
		}
		states = append(states, protocol.StateValue{Name: k.spec.Name, Type: k.value.Type, Value: k.value.Bytes, Present: k.present})
	}
	return states
}

// StateBytes is the size of the values that Complete has found.
func (b *Batch) StateBytes() (n int) {
	if b.Reads != nil {
		n = b.Reads.Bytes
	}
	for i := range b.states {
		n += len(b.states[i].value.Bytes)
	}
	return n
}

// UncommittedBytes is the size of the values that Attach has found. The batch holds them until it ends.
func (b *Batch) UncommittedBytes() (n int) {
	for i := range b.states {
		if k := &b.states[i]; k.uncommitted {
			n += len(k.row)
		}
	}
	return n
}

// UncommittedBytes is what Batch.UncommittedBytes would be for a call of the address that began now.
func (st *Backend) UncommittedBytes(a protocol.Address) (n int) {
	for _, spec := range st.Registry.States(a.Type) {
		row, _ := st.rows.Uncommitted(rows.ValueKey(a, spec.Name))
		n += len(row)
	}
	return n
}

// DropStored lets go of the values that Complete has read from the store, until ReadDropped.
func (b *Batch) DropStored() {
	for i := range b.states {
		if k := &b.states[i]; !k.uncommitted && k.asMap == nil && k.row != nil {
			k.row, k.rowKnown, k.value, k.dropped = nil, false, state.Value{}, true
		}
	}
}

// ReadDropped is Complete for the values that DropStored has let go of.
func (b *Batch) ReadDropped(get func(key []byte) ([]byte, error), now time.Time) error {
	for i := range b.states {
		if k := &b.states[i]; k.dropped {
			k.dropped = false
			if err := b.complete(k, get, now); err != nil {
				b.read = false
				return fmt.Errorf("state %q of %s: %w", k.spec.Name, b.Target, err)
			}
		}
	}
	return nil
}

// HasStateOf reports whether the function has declared a state of a type.
func (b *Batch) HasStateOf(typename string) bool {
	return slices.ContainsFunc(b.states, func(k known) bool { return k.spec.Type == typename })
}

// PreloadStates reads what the call has of its first state.
func (b *Batch) PreloadStates() {
	if len(b.states) == 0 {
		return
	}
	if k := &b.states[0]; len(k.key) > 0 {
		runtime.KeepAlive(len(k.spec.Name) + int(k.key[0]) + len(k.expiryRow) + len(k.value.Bytes))
	}
}
