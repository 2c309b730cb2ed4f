package statefun

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/keytype"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/mapcache"
)

// A MapSpec describes a sorted map that the runtime keeps for each instance of a function. A call
// carries only the entries that it reads or writes, so the map may have millions. Like a [ValueSpec],
// a MapSpec is made once and declared in [Function.States].
//
// A read of entries that have not come with the call returns [ErrStateNotSent]. The call then has no
// effect, and is repeated with these entries. So read before you do anything outside the runtime.
// Functions of package embedded read directly. One message may read 4 MiB, and ask 1,000 times.
type MapSpec[K comparable, V any] struct {
	state stateSpec
	keys  keytype.Type[K]
	typ   Type[V]
}

// mapDetails is what the stateSpec of a map has beyond that of a value.
type mapDetails struct {
	viewType, changesType string
	fault                 error                                   // of the declaration
	prefetch              func(*Context, Message, *mapstate.Read) // adds what a message will read; may be nil
	nilPrefetch           bool                                    // WithPrefetch was given nil
}

// An Entry is a key of a map with its value.
type Entry[K comparable, V any] struct {
	Key   K
	Value V
}

// A Range chooses the entries from Start up to, but not including, Stop.
type Range struct {
	// Start and Stop are keys, or nil for an open end. If the keys are structs, a bound may also be the
	// first field, or a struct of the first fields. It is below all keys that begin with these fields.
	Start, Stop any
	// Limit is how many entries are read at most. It must be above 0.
	Limit int
	// Reverse begins with the highest key below Stop, and goes down to Start.
	Reverse bool
}

// MapOf describes a map whose keys are strings: MapOf("orders", Int64). A key is UTF-8 text of up to
// 127 bytes without NUL, and keys are sorted by their bytes. With [ExpireAfterWrite], each entry
// expires by itself.
func MapOf[V any](name string, t Type[V], expiration ...Expiration) *MapSpec[string, V] {
	return MapBy[string](name, t, expiration...)
}

// MapBy is [MapOf] for other keys: MapBy[int64]("queue", String). K is a string, a signed integer, a
// [time.Time], or a struct with exported fields of these types. Structs are sorted field by field, and
// are tuples in Python. Of the 127 bytes of a key, an integer takes up to 20, a time 30, and each
// further field one more. Times are read back in UTC.
func MapBy[K comparable, V any](name string, t Type[V], expiration ...Expiration) *MapSpec[K, V] {
	keys, fault := keytype.Of[K]()
	value := ValueOf(name, t, expiration...)
	s := value.state
	if s.expiration.mode == protocol.ExpireAfterInvoke {
		fault = errors.Join(fault, errors.New("a map cannot expire after a call, which would write all its entries: use ExpireAfterWrite"))
	}
	declared := mapstate.Type(string(keys), string(t.name))
	s.typename = TypeName(declared)
	s.asMap = &mapDetails{viewType: mapstate.ViewTypeOf(declared), changesType: mapstate.ChangesTypeOf(declared),
		fault: errors.Join(fault, checkStateType(t.name))}
	return &MapSpec[K, V]{state: s, keys: keys, typ: value.typ}
}

// Name is the state's name.
func (m *MapSpec[K, V]) Name() string { return m.state.name }

// Type is the type of the values.
func (m *MapSpec[K, V]) Type() Type[V] { return m.typ.asOwn(false) }

func (m *MapSpec[K, V]) spec() *stateSpec { return &m.state }

// Lookup returns the value of a key. An entry that is absent or has expired reads as in [ValueSpec.Get].
func (m *MapSpec[K, V]) Lookup(ctx *Context, key K) (value V, present bool, err error) {
	value = m.typ.zero()
	err = m.lookup(ctx, []K{key}, func(_ K, found V) { value, present = found, true })
	return value, present, err
}

// LookupMany returns the entries of those keys that the map has. It asks the runtime once for all keys.
func (m *MapSpec[K, V]) LookupMany(ctx *Context, keys ...K) (map[K]V, error) {
	entries := map[K]V{}
	if err := m.lookup(ctx, keys, func(key K, value V) { entries[key] = value }); err != nil {
		return nil, err
	}
	return entries, nil
}

func (m *MapSpec[K, V]) lookup(ctx *Context, keys []K, found func(K, V)) error {
	return ctx.readMap(&m.state, func(c *cell) (err error) {
		texts := make([]string, len(keys))
		for i, key := range keys {
			if texts[i], err = m.keys.Encode(key); err != nil {
				return err
			}
		}
		if err := ctx.readKeys(c, texts); err != nil {
			return err
		}
		for i, text := range texts {
			encoded, _ := c.entries.Lookup(text)
			if encoded == nil {
				continue
			}
			value, err := m.decode(encoded)
			if err != nil {
				return err
			}
			found(keys[i], value)
		}
		return nil
	})
}

// Range returns entries in the order of their keys. If they are fewer than the limit, the range has
// no others. The function may change the map while it goes over the result. The runtime reads ahead
// for a loop that goes on where its last range ended, so even a Limit of 1 takes few requests.
func (m *MapSpec[K, V]) Range(ctx *Context, r Range) (entries []Entry[K, V], err error) {
	err = ctx.readMap(&m.state, func(c *cell) error {
		asked, err := m.encodeRange(r)
		if err != nil {
			return err
		}
		encoded, err := ctx.readRange(c, asked)
		if err == nil {
			entries, err = m.decodeEntries(encoded)
		}
		return err
	})
	return entries, err
}

func (m *MapSpec[K, V]) encodeRange(r Range) (mapstate.Range, error) {
	if r.Limit <= 0 {
		return mapstate.Range{}, fmt.Errorf("the Limit of a range is %d: set it to how many entries one message should read at most", r.Limit)
	}
	start, startErr := m.keys.Bound(r.Start, "")
	stop, stopErr := m.keys.Bound(r.Stop, mapstate.End)
	const highestLimit = 1 << 30 // No call holds so many entries, and a sum with this number cannot overflow.
	return mapstate.Range{Span: mapstate.Span{Start: start, Stop: stop}, Limit: min(r.Limit, highestLimit), Reverse: r.Reverse}, cmp.Or(startErr, stopErr)
}

func (m *MapSpec[K, V]) decodeEntries(encoded []mapstate.Entry) ([]Entry[K, V], error) {
	entries := make([]Entry[K, V], len(encoded))
	for i, e := range encoded {
		key, keyErr := m.keys.Decode(e.Key)
		value, valueErr := m.decode(e.Value)
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return nil, err
		}
		entries[i] = Entry[K, V]{key, value}
	}
	return entries, nil
}

// decode gives a program's codec a copy, because the bytes are read again and may belong to a worker.
func (m *MapSpec[K, V]) decode(encoded []byte) (V, error) {
	if !m.typ.onlyReads() {
		encoded = clone(encoded)
	}
	return m.typ.Decode(encoded)
}

// Set adds or replaces an entry. Like Remove and Clear, it reads nothing.
func (m *MapSpec[K, V]) Set(ctx *Context, key K, value V) {
	ctx.changeMap(&m.state, func(entries *mapcache.Cache) error {
		text, keyErr := m.keys.Encode(key)
		encoded, valueErr := m.typ.Encode(value)
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return err
		}
		if encoded == nil { // Nil would be a deletion.
			encoded = []byte{}
		}
		entries.Write(text, encoded)
		ctx.noteWrite(&m.state, text)
		return nil
	})
}

// Remove deletes the entry of a key, if the map has one.
func (m *MapSpec[K, V]) Remove(ctx *Context, key K) {
	ctx.changeMap(&m.state, func(entries *mapcache.Cache) error {
		text, err := m.keys.Encode(key)
		if err == nil {
			entries.Write(text, nil)
		}
		return err
	})
}

// Clear deletes all entries. The call takes equally long for a map of any size.
func (m *MapSpec[K, V]) Clear(ctx *Context) {
	ctx.changeMap(&m.state, func(entries *mapcache.Cache) error {
		entries.Clear()
		return nil
	})
}
