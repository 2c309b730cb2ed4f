package sf

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Lazy is a state that is decoded only by Get, and encoded only by Set. It is for a large value
// that most messages do not use. It has the tag of a plain field of the type V, and is stored like
// one, so a field can change from one to the other.
//
// An error of Get fails the call, even if the handler ignores it. So does a pointer or a Go map that
// the handler changes without a later Set.
type Lazy[V any] struct{ spec *bound[statefun.ValueSpec[V]] }

func (l *Lazy[V]) bind(f *function, declared reflect.StructField) {
	s := f.declareState(declared, reflect.TypeFor[V]())
	l.spec = &bound[statefun.ValueSpec[V]]{f, *statefun.ValueOf(s.name, statefun.NewType[V](s.typename, typedCodec[V]{s.codec}), s.expiration...)}
	f.addValue(s, reflect.TypeFor[V](), &l.spec.value)
}

// Get returns the value, or the zero value.
func (l Lazy[V]) Get(ctx *Context) (V, error) {
	value, _, err := l.Lookup(ctx)
	return value, err
}

// Lookup is Get that tells an absent value from a zero one.
func (l Lazy[V]) Lookup(ctx *Context) (value V, present bool, err error) {
	spec := l.spec.in(ctx)
	value, present, err = spec.Lookup(ctx.sdk)
	if present && err == nil {
		lend(ctx.turn, statePart{state: spec.Name()}, spec.Type(), value)
	}
	return value, present, ctx.fail(err)
}

// Set replaces the value, and puts off its expiry. A nil pointer, slice or map removes it.
func (l Lazy[V]) Set(ctx *Context, value V) {
	v := reflect.ValueOf(&value).Elem()
	if kind := v.Kind(); (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && v.IsNil() {
		l.Remove(ctx)
		return
	}
	spec := l.spec.in(ctx)
	spec.Set(ctx.sdk, value)
	ctx.turn.releaseOne(statePart{state: spec.Name()})
	lend(ctx.turn, statePart{state: spec.Name()}, spec.Type(), value)
}

// Remove deletes the value.
func (l Lazy[V]) Remove(ctx *Context) {
	spec := l.spec.in(ctx)
	spec.Remove(ctx.sdk)
	ctx.turn.releaseOne(statePart{state: spec.Name()})
}
