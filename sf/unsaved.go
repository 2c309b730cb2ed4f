package sf

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// This file finds the changes of a handler that would be lost in silence.

// failAtMistake fails the call for a mistake that loses a value, so the message waits for corrected code.
func (ctx *Context) failAtMistake(text string) error {
	return ctx.fail(errors.New(cmp.Or(ctx.HandlerName(), ctx.turn.function.Type.Name()) + " " + text))
}

// warnOfMistake is for what may be meant, or is found only by chance. It logs each text once for each
// handler, so the text must have no data of the message. The test kit fails the test at this warning.
func (ctx *Context) warnOfMistake(text string, details ...any) {
	f := ctx.turn.function
	mistake := plan.Mistake{Text: cmp.Or(ctx.HandlerName(), f.Type.Name()) + " " + text}
	if _, isKnown := f.mistakes.LoadOrStore(mistake, true); !isKnown {
		ctx.Logger().Warn("a handler has a mistake (this is logged once)", append([]any{"error", mistake}, details...)...)
	}
}

// checkClock finds the results of time.Now by their reading of the monotonic clock. They differ in a
// backlog, and the test kit cannot turn them on.
func (ctx *Context) checkClock(v reflect.Value) {
	eachStruct(v, func(part reflect.Value) {
		if at, isTime := reflect.TypeAssert[time.Time](part); isTime && at != at.Round(0) {
			ctx.warnOfMistake("has a time from time.Now() in a state or a timer, which does not follow the times of messages and tests: " +
				"use ctx.Time(). If you mean the wall clock, write time.Now().UTC()")
		} else if _, change := at.ZoneBounds(); isTime && !change.IsZero() {
			ctx.warnOfTrap("stores a time in a zone with summer time, and gets back only its offset: call In with the zone before AddDate or Hour",
				"zone", at.Location().String())
		}
	})
}

func (f *function) checkUnsaved(t *turn) error {
	for i := range f.constants {
		if m := &f.constants[i]; !f.hasSame(m, t.structs, f.original) {
			return fmt.Errorf("the handler has changed or overwritten %s, which is no plain state, so the change would be lost: "+
				"keep the value in a state, and to reset all states, call ctx.Forget", f.nameOf(f.Type.Field(m.index).Name))
		}
	}
	return nil
}

// isSame compares what an assignment copies, so it follows no pointer. Unlike ==, it works for all
// types, and takes a NaN for itself.
func isSame(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Int, reflect.Int64: // Most states are of these kinds, for which Equal is slow.
		return a.Int() == b.Int()
	case reflect.String:
		return a.String() == b.String()
	case reflect.Struct:
		if a.NumField() == 1 { // Each output is such a struct.
			return isSame(a.Field(0), b.Field(0))
		}
		return areAllSame(a, b, a.NumField(), reflect.Value.Field, isSame)
	case reflect.Array:
		return areAllSame(a, b, a.Len(), reflect.Value.Index, isSame)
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

func areAllSame(a, b reflect.Value, count int, part func(reflect.Value, int) reflect.Value, areSame func(a, b reflect.Value) bool) bool {
	for i := range count {
		if !areSame(part(a, i), part(b, i)) {
			return false
		}
	}
	return true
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
