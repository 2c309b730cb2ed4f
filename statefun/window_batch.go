package statefun

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// heldWindows stay decoded from one message of a batch to the next, so that a large value is read
// and written once.
type heldWindows[V any] struct {
	*loadedWindows
	values map[windowKey]*V // newer than the values of their entries
}

// hold returns the windows that a message needs, with those that the one before it has left.
func (f *windowFunction[M, V]) hold(ctx *Context, keys []windowKey) (*heldWindows[V], error) {
	if held := takeHeld[V](ctx); held != nil {
		return held, held.lookUp(ctx, keys)
	}
	loaded, err := f.store.load(ctx, keys...)
	return &heldWindows[V]{loaded, map[windowKey]*V{}}, err
}

func takeHeld[V any](ctx *Context) *heldWindows[V] {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if ctx.open() != nil {
		return nil
	}
	held, _ := ctx.call.work.windows.(*heldWindows[V])
	ctx.call.work.windows = nil
	return held
}

func (f *windowFunction[M, V]) add(held *heldWindows[V], e *windowEntry, message M) error {
	if held.values[e.windowKey] == nil {
		value, err := f.valueOf(e)
		if err != nil {
			return err
		}
		held.values[e.windowKey] = &value
	}
	return f.Add(held.values[e.windowKey], message)
}

// release saves the windows, unless the next message takes them over.
func (f *windowFunction[M, V]) release(ctx *Context, held *heldWindows[V]) error {
	leaving, write := held.open, held.save
	if f.passOn(ctx, held) {
		leaving, write = held.surplus(), held.moveOut
	}
	for i, e := range leaving {
		if value := held.values[e.windowKey]; value != nil {
			encoded, err := json.Marshal(value)
			if err != nil {
				return fmt.Errorf("save the value of a window: %w", notInvalid(err))
			}
			leaving[i].Value = encoded
			delete(held.values, e.windowKey)
		}
	}
	write(ctx)
	return nil
}

// passOn leaves the windows to the next message, if that is sure to be added or to fail the call.
// It is not if the program has wrapped Invoke: a wrapper may skip a message, ignore the error of a
// half-done Add, or forget the instance.
func (f *windowFunction[M, V]) passOn(ctx *Context, held *heldWindows[V]) bool {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	w, next := ctx.call.work, ctx.turn+1
	if f.mayChange || ctx.open() != nil || next == len(w.invocations) {
		return false
	}
	if !f.Message.Is(w.invocations[next].message) || reflect.ValueOf(w.function.Invoke).Pointer() != f.code || !w.takes(next) {
		return false
	}
	w.windows = held
	return true
}

// mayChange reports whether a storable type has a field that JSON leaves out, or an encoding of its
// own, which may round. Each message must find such a value as it is stored, or the result would
// depend on the batches.
func mayChange(t reflect.Type) bool {
	parts := map[reflect.Type]bool{}
	_ = checkStorable(t, parts)
	for part := range parts {
		if encodesItself(part) && part != reflect.TypeFor[time.Time]() {
			return true
		}
		if part.Kind() != reflect.Struct {
			continue
		}
		for f := range part.Fields() {
			if f.Tag.Get("json") == "-" {
				return true
			}
		}
	}
	return false
}
