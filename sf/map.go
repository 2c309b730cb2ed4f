package sf

import (
	"reflect"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Map is a sorted map of which a call carries only the entries that it uses, so it may have
// millions. It needs a tag `state:"NAME"`. With expireAfterWrite, each entry expires by itself.
//
// K is a string, a signed integer, a [time.Time], or a struct with exported fields of these types. A
// key has up to 127 bytes. One message may read 4 MiB.
//
// With separate workers, a read of an entry that has not come with the call returns an error, and the
// call is repeated with that entry. So return each error at once, and read before you do anything
// outside. [Prefetch] saves such repetitions.
//
// An error of a read fails the call, even if the handler ignores it. So does a pointer or a Go map
// that the handler changes without a later Set.
type Map[K comparable, V any] struct {
	spec *bound[statefun.MapSpec[K, V]]
}

func (m *Map[K, V]) bind(f *function, declared reflect.StructField) {
	s := f.declareState(declared, reflect.TypeFor[V]())
	if s.isReadable {
		f.refuse("web clients cannot read the map %s: let a handler reply with its entries", f.nameOf(declared.Name))
	}
	values := statefun.NewType[V](s.typename, typedCodec[V]{s.codec})
	m.spec = &bound[statefun.MapSpec[K, V]]{f, *statefun.MapBy[K](s.name, values, s.expiration...)}
	if f.maps == nil {
		f.maps = map[string]any{}
	}
	f.maps[s.name] = &prefetches[K]{index: len(f.Code.States), declare: m.spec.value.WithPrefetch}
	f.Code.States = append(f.Code.States, &m.spec.value)
	f.builder.Require("map-state")
}

// Get returns the value of a key, or the zero value.
func (m Map[K, V]) Get(ctx *Context, key K) (V, error) {
	value, _, err := m.Lookup(ctx, key)
	return value, err
}

// Lookup is Get that tells an absent value from a zero one.
func (m Map[K, V]) Lookup(ctx *Context, key K) (value V, present bool, err error) {
	value, present, err = m.spec.in(ctx).Lookup(ctx.sdk, key)
	if present {
		m.lend(ctx, key, value)
	}
	return value, present, ctx.fail(err)
}

// GetMany returns the entries of those keys that the map has. It asks the worker once for all keys.
func (m Map[K, V]) GetMany(ctx *Context, keys ...K) (map[K]V, error) {
	entries, err := m.spec.in(ctx).LookupMany(ctx.sdk, keys...)
	for key, value := range entries {
		m.lend(ctx, key, value)
	}
	return entries, ctx.fail(err)
}

// Range returns entries in the order of their keys. If they are fewer than the Limit, which must be
// set, the range has no others.
func (m Map[K, V]) Range(ctx *Context, r Range) ([]Entry[K, V], error) {
	entries, err := m.spec.in(ctx).Range(ctx.sdk, r)
	for _, e := range entries {
		m.lend(ctx, e.Key, e.Value)
	}
	return entries, ctx.fail(err)
}

// Set adds or replaces an entry. Like Remove and Clear, it reads nothing.
func (m Map[K, V]) Set(ctx *Context, key K, value V) {
	m.spec.in(ctx).Set(ctx.sdk, key, value)
	m.release(ctx, key)
	m.lend(ctx, key, value)
}

// Remove deletes the entry of a key, if the map has one.
func (m Map[K, V]) Remove(ctx *Context, key K) {
	m.spec.in(ctx).Remove(ctx.sdk, key)
	m.release(ctx, key)
}

// Clear deletes all entries. It takes equally long for a map of any size.
func (m Map[K, V]) Clear(ctx *Context) {
	spec := m.spec.in(ctx)
	spec.Clear(ctx.sdk)
	ctx.turn.release(func(at statePart) bool { return at.state == spec.Name() })
}

func (m Map[K, V]) lend(ctx *Context, key K, value V) {
	if isLent[V]() {
		lend(ctx.turn, m.part(key), m.spec.value.Type(), value)
	}
}

func (m Map[K, V]) release(ctx *Context, key K) {
	if isLent[V]() {
		ctx.turn.releaseOne(m.part(key))
	}
}

// part gives equal keys one statePart. Only times can be equal without being ==.
func (m Map[K, V]) part(key K) statePart {
	v := reflect.ValueOf(&key).Elem()
	parts := []reflect.Value{v}
	for i := 0; v.Kind() == reflect.Struct && v.Type() != timeType && i < v.NumField(); i++ {
		parts = append(parts, v.Field(i))
	}
	for _, part := range parts {
		if at, isTime := reflect.TypeAssert[*time.Time](part.Addr()); isTime {
			*at = at.UTC()
		}
	}
	return statePart{m.spec.value.Name(), key}
}

// prefetches are those of one map, by the type of the message.
type prefetches[K comparable] struct {
	index   int // among the states
	declare func(func(*statefun.Context, statefun.Message) ([]K, []Range)) statefun.State
	types   []statefun.TypeName
	reads   []func(*statefun.Context, statefun.Message) ([]K, []Range)
}

// Prefetch says which keys and ranges of a [Map] a message M will read. A call from a separate worker
// then needs one further request for all its messages, instead of one for each read. State is the
// name in the map's tag.
//
// The Context of reads tells the address and the message, but has no state and no outputs. If reads
// is wrong, the call only takes longer.
func Prefetch[M any, K comparable](state string, reads func(ctx *Context, message M) ([]K, []Range)) Input {
	return inputFunc(func(f *function) {
		p, fits := f.maps[state].(*prefetches[K])
		t := readType[M](f.builder.Name)
		switch {
		case !fits:
			f.refuse("sf.Prefetch names the state %q, which is no sf.Map with keys of the type %s", state, reflect.TypeFor[K]())
		case reads == nil:
			f.refuse("sf.Prefetch of the map %s has no function", state)
		case !slices.ContainsFunc(f.handlers, func(h *handler) bool { return h.message == reflect.TypeFor[M]() }):
			f.refuse("sf.Prefetch of the map %s is for %s, which no handler takes", state, reflect.TypeFor[M]())
		case slices.Contains(p.types, t.Name()):
			f.refuse("the map %s has two prefetches for %s: write one", state, reflect.TypeFor[M]())
		default:
			p.types = append(p.types, t.Name())
			p.reads = append(p.reads, func(sdk *statefun.Context, m statefun.Message) ([]K, []Range) {
				message, err := t.From(m)
				if err != nil { // The handler's turn reports it.
					return nil, nil
				}
				ctx := f.begin()
				ctx.sdk = sdk
				return reads(ctx, message)
			})
			f.Code.States[p.index] = p.declare(p.read)
		}
	})
}

func (p *prefetches[K]) read(sdk *statefun.Context, m statefun.Message) ([]K, []Range) {
	if i := slices.Index(p.types, m.Type()); i >= 0 {
		return p.reads[i](sdk, m)
	}
	return nil, nil
}
