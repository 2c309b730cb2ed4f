package statefun

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/roundtrip"
)

// heldWindows stay decoded from one message of a batch to the next, so that a large value is read
// and written once.
type heldWindows[V any] struct {
	*loadedWindows
	values map[windowKey]*heldValue[V] // newer than the values of their entries
}

type heldValue[V any] struct {
	value  V
	memory roundtrip.Memory
	added  [][]byte // the messages that the entry lacks, as views of the request
}

// hold returns the windows that a message needs, with those that the one before it has left.
func (f *windowFunction[M, V]) hold(ctx *Context, keys []windowKey) (*heldWindows[V], error) {
	if held := takeHeld[V](ctx); held != nil {
		return held, held.lookUp(ctx, keys)
	}
	loaded, err := f.store.load(ctx, keys...)
	return &heldWindows[V]{loaded, map[windowKey]*heldValue[V]{}}, err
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

// add adds a message to a window. message is the decoded m.
func (f *windowFunction[M, V]) add(held *heldWindows[V], e *windowEntry, message M, m Message) error {
	v := held.values[e.windowKey]
	if v == nil {
		value, err := f.valueOf(e)
		if err != nil {
			return err
		}
		v = &heldValue[V]{value: value}
		if f.roundTrip != nil {
			v.memory = f.roundTrip.Own(&v.value)
		}
		held.values[e.windowKey] = v
	}
	v.added = append(v.added, m.value)
	return f.Add(&v.value, message)
}

// release saves the windows, unless the next message takes them over. That message must find each
// changed value as it would come back from JSON, or the result would depend on the batches.
func (f *windowFunction[M, V]) release(ctx *Context, held *heldWindows[V], changed []windowKey) error {
	leaving, write := held.open, held.save
	if f.passOn(ctx, held) {
		leaving, write = held.surplus(), held.moveOut
		for _, key := range changed {
			if v := held.values[key]; f.roundTrip.Settle(&v.value, &v.memory) {
				continue
			}
			if err := f.encode(held, held.find(key)); err != nil {
				return err
			}
		}
	}
	for i := range leaving {
		if err := f.encode(held, &leaving[i]); err != nil {
			return err
		}
	}
	write(ctx)
	return nil
}

// encode moves a held value into its entry.
func (f *windowFunction[M, V]) encode(held *heldWindows[V], e *windowEntry) error {
	v := held.values[e.windowKey]
	if v == nil {
		return nil
	}
	delete(held.values, e.windowKey)
	encoded, err := json.Marshal(&v.value)
	if err == nil {
		err = f.guard.CheckHalves(reflect.ValueOf(&v.value).Elem(), encoded)
	}
	if err != nil {
		return fmt.Errorf("save the value of a window: %w", notInvalid(err))
	}
	if len(v.added) > 1 && bytes.Contains(encoded, []byte(roundtrip.ChangedText)) {
		return f.addOneByOne(held, e, v.added)
	}
	e.Value = encoded
	return nil
}

// addOneByOne adds messages again, because one of them has left a text that JSON changes. To look
// for that after each message would make every large map slow.
func (f *windowFunction[M, V]) addOneByOne(held *heldWindows[V], e *windowEntry, added [][]byte) error {
	for _, encoded := range added {
		m := Message{typename: []byte(f.Message.name), value: encoded}
		message, err := f.decode(m)
		if err != nil {
			return err
		}
		if err := f.add(held, e, message, m); err != nil {
			return err
		}
		if err := f.encode(held, e); err != nil {
			return err
		}
	}
	return nil
}

// passOn leaves the windows to the next message, if that is sure to be added or to fail the call.
// It is not if the program has wrapped Invoke: a wrapper may skip a message, ignore the error of a
// half-done Add, or forget the instance.
func (f *windowFunction[M, V]) passOn(ctx *Context, held *heldWindows[V]) bool {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	w, next := ctx.call.work, ctx.turn+1
	if f.roundTrip == nil || ctx.open() != nil || next == len(w.invocations) {
		return false
	}
	if !f.Message.Is(w.invocations[next].message) || reflect.ValueOf(w.function.Invoke).Pointer() != f.code || !w.takes(next) {
		return false
	}
	w.windows = held
	return true
}
