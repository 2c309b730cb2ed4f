package sf

import (
	"reflect"
	"slices"
)

// This file finds a handler that changes a map or a slice in a setting. All calls share that memory,
// so the change is a data race, and is neither stored nor undone with a failed call.

// A sharedSetting is a setting with a map or a slice. No handler gets the original.
type sharedSetting struct {
	index    int
	original reflect.Value
}

// watchSetting gives the prototype a copy, so that all messages see the setting as it was at the start.
func (f *function) watchSetting(index int) {
	if field := settable(f.prototype.Field(index)); sharesMemory(field.Type()) && !field.IsZero() {
		f.shared = append(f.shared, sharedSetting{index, deepCopy(field)})
		field.Set(deepCopy(field))
	}
}

// settable is needed because a setting may be unexported.
func settable(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

// withOwnSettings gives some messages their own copies, which can be compared without a race. Those
// are all messages in a test or once a change was found, and otherwise the first, second, fourth and so on.
func (f *function) withOwnSettings(ctx *Context, handle func(*Context) error) error {
	if n := f.messages.Add(1); n&(n-1) != 0 && !ctx.isInTest() && !f.changesSettings.Load() {
		return handle(ctx)
	}
	now, _ := ctx.turn.state()
	copies := make([]reflect.Value, len(f.shared))
	for i, s := range f.shared {
		copies[i] = deepCopy(s.original)
		settable(now.Field(s.index)).Set(copies[i])
	}
	err := handle(ctx)
	for i, s := range f.shared {
		if !isSameInDepth(copies[i], s.original) {
			f.changesSettings.Store(true)
			return ctx.failAtMistake("has changed a map or a slice in the setting " + f.nameOf(f.Type.Field(s.index).Name) + ", which all calls share " +
				"and nothing stores: keep it in a state, or for a cache, in an sf.Dependency with a lock")
		}
		if field := settable(now.Field(s.index)); isSame(field, copies[i]) { // Otherwise checkUnsaved fails the call.
			field.Set(settable(f.prototype.Field(s.index)))
		}
	}
	return err
}

// sharesMemory follows no pointer, because a program shares what one points to on purpose.
func sharesMemory(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Map, reflect.Slice:
		return true
	case reflect.Array:
		return sharesMemory(t.Elem())
	case reflect.Struct:
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.IsExported() && sharesMemory(f.Type) })
	}
	return false
}

// deepCopy copies the parts that sharesMemory finds.
func deepCopy(v reflect.Value) reflect.Value {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	switch kind := v.Kind(); {
	case !sharesMemory(v.Type()) || v.IsZero():
	case kind == reflect.Map:
		own.Set(reflect.MakeMapWithSize(v.Type(), v.Len()))
		for key, value := range v.Seq2() {
			own.SetMapIndex(key, deepCopy(value))
		}
	case kind == reflect.Struct:
		for field, value := range own.Fields() {
			if field.IsExported() {
				value.Set(deepCopy(value))
			}
		}
	default:
		if kind == reflect.Slice { // Without spare room, append cannot write into shared memory.
			own.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		}
		for i := range v.Len() {
			own.Index(i).Set(deepCopy(v.Index(i)))
		}
	}
	return own
}

func isSameInDepth(a, b reflect.Value) bool {
	switch kind := a.Kind(); {
	case !a.CanInterface() || !sharesMemory(a.Type()):
		return isSame(a, b)
	case kind == reflect.Struct:
		return areAllSame(a, b, a.NumField(), reflect.Value.Field, isSameInDepth)
	case a.Len() != b.Len():
		return false
	case kind != reflect.Map:
		return areAllSame(a, b, a.Len(), reflect.Value.Index, isSameInDepth)
	}
	for key, value := range a.Seq2() {
		if other := b.MapIndex(key); !other.IsValid() || !isSameInDepth(value, other) {
			return false
		}
	}
	return true
}
