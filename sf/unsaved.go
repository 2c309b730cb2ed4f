package sf

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file finds the changes of a handler that would be lost in silence.

func (f *function) checkUnsaved(t *turn) error {
	now, _ := t.state()
	for _, i := range f.constants {
		if !isSame(now.Field(i), f.prototype.Field(i)) {
			return fmt.Errorf("the handler has changed or overwritten %s, which is no plain state, so the change would be lost: "+
				"keep the value in a state, and to reset all states, call ctx.Forget", f.nameOf(f.Type.Field(i).Name))
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, isChanged := range t.lent {
		if isChanged() {
			return fmt.Errorf("the handler has changed a value of the state %s in place, which stores nothing: call Set after the change, or change a copy", at.state)
		}
	}
	return nil
}

// isSame compares what an assignment copies, so it follows no pointer. Unlike ==, it works for all
// types, and takes a NaN for itself.
func isSame(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Struct:
		return areAllSame(a, b, a.NumField(), reflect.Value.Field)
	case reflect.Array:
		return areAllSame(a, b, a.Len(), reflect.Value.Index)
	case reflect.Pointer, reflect.Map, reflect.Func:
		return a.UnsafePointer() == b.UnsafePointer()
	case reflect.Slice:
		return a.UnsafePointer() == b.UnsafePointer() && a.Len() == b.Len()
	case reflect.Interface:
		return a.IsNil() == b.IsNil() && (a.IsNil() || a.Elem().Type() == b.Elem().Type() && isSame(a.Elem(), b.Elem()))
	case reflect.Float32, reflect.Float64:
		return math.Float64bits(a.Float()) == math.Float64bits(b.Float())
	}
	return a.Equal(b)
}

func areAllSame(a, b reflect.Value, count int, part func(reflect.Value, int) reflect.Value) bool {
	for i := range count {
		if !isSame(part(a, i), part(b, i)) {
			return false
		}
	}
	return true
}

// A statePart is a Lazy, or an entry of a Map.
type statePart struct {
	state string
	key   any
}

// isLent reports whether a value of the type V looks like the stored one itself. In a Go map, a change
// through such a value would last.
func isLent[V any]() bool {
	kind := reflect.TypeFor[V]().Kind()
	return kind == reflect.Pointer || kind == reflect.Map
}

// lend watches a value that a Lazy or a Map returns, or has been given.
func lend[V any](t *turn, at statePart, of statefun.Type[V], value V) {
	if !isLent[V]() {
		return
	}
	before, _ := of.Encode(value) // With an error, the result is nil both times.
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lent == nil {
		t.lent = map[statePart]func() bool{}
	}
	earlier := t.lent[at]
	t.lent[at] = func() bool {
		after, _ := of.Encode(value)
		return !bytes.Equal(before, after) || earlier != nil && earlier()
	}
}

// release ends the watch over the parts that have been written.
func (t *turn) release(isWritten func(statePart) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.lent, func(at statePart, _ func() bool) bool { return isWritten(at) })
}

// releaseOne is release for one part, in constant time.
func (t *turn) releaseOne(at statePart) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.lent, at)
}

// watchLateChanges returns a check by which the test kit finds a goroutine that outlives its handler.
func (f *function) watchLateChanges(t *turn) func() error {
	now, saved := t.state()
	saved.Set(now)
	return func() error {
		for field, value := range now.Fields() {
			if !isSame(value, saved.Field(field.Index[0])) {
				return fmt.Errorf("%s was changed after its handler had returned, which stores nothing: let the handler wait for its goroutines",
					f.nameOf(field.Name))
			}
		}
		return nil
	}
}
