package roundtrip

import (
	"math"
	"reflect"
	"time"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
)

// isKeptFloat is false for what JSON refuses, and for -0, which omitempty turns into 0.
func isKeptFloat(v reflect.Value, _ *Memory) bool {
	f := v.Float()
	return !math.IsNaN(f) && !math.IsInf(f, 0) && (f != 0 || !math.Signbit(f))
}

// settleTime takes away the name of the zone, and the reading of the monotonic clock.
func settleTime(v reflect.Value, _ *Memory) bool {
	t, _ := reflect.TypeAssert[*time.Time](v.Addr())
	if t.IsZero() {
		return *t == time.Time{} // With omitzero, it would lose its zone.
	}
	const firstSecond, lastSecond = -62135596800, 253402300799 // of the years 1 and 9999
	if *t == t.UTC() && t.Unix() >= firstSecond && t.Unix() <= lastSecond {
		return true
	}
	var buffer [len(time.RFC3339Nano)]byte
	text, err := t.AppendText(buffer[:0])
	var read time.Time
	if err != nil || read.UnmarshalText(text) != nil {
		return false
	}
	*t = read
	plainjson.DropLocalZone(t)
	return true
}

// endOfSlice returns the last element of the capacity, which neither append nor s[1:] changes.
func endOfSlice(v reflect.Value) unsafe.Pointer {
	if v.Cap() == 0 {
		return nil
	}
	return unsafe.Add(v.UnsafePointer(), uintptr(v.Cap()-1)*v.Type().Elem().Size())
}

// copySlice leaves room, or each append would be followed by a copy.
func copySlice(v reflect.Value) reflect.Value {
	copied := reflect.MakeSlice(v.Type(), v.Len(), min(v.Cap(), 2*v.Len()))
	reflect.Copy(copied, v)
	return copied
}

func copyMap(v reflect.Value) reflect.Value {
	copied := reflect.MakeMapWithSize(v.Type(), v.Len())
	for entries := v.MapRange(); entries.Next(); {
		copied.SetMapIndex(entries.Key(), entries.Value())
	}
	return copied
}

func copyPointer(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type().Elem())
	copied.Elem().Set(v.Elem())
	return copied
}
