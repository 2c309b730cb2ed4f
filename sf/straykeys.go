package sf

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file fails a call whose stored JSON has a value that no field takes, as after a json tag was
// renamed. The field would read as zero, and the next write would erase the value.

// withoutStrayKeys returns the codec of a state that refuses such a value.
func withoutStrayKeys(c codec, t reflect.Type) codec {
	if !holds(t, func(part reflect.Type) bool {
		return part.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(part) || hidesKeys(part)
	}) {
		return c
	}
	plain, isHidden := c.plain, holds(t, hidesKeys)
	c.decode = func(src []byte, into reflect.Value) error {
		if plain != nil && into.Type() == t && into.IsZero() && plain.Read(src, into.Addr().UnsafePointer()) {
			return nil
		}
		into.SetZero()
		if err := unread.Unmarshal(src, into.Addr().Interface()); err != nil || !isHidden {
			return err
		}
		return unread.Check(src, into.Addr().Interface(), json.Unmarshal)
	}
	return c
}

// hidesKeys reports whether a struct reads its tagged fields with a method of its own.
func hidesKeys(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && jsontype.HasOwnEncoding(t) &&
		slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.Tag.Get("json") != "" })
}

// watchTimerKeys is called for the receiver of a timer, whose messages may wait through many deployments.
func (f *function) watchTimerKeys(t reflect.Type) {
	if f.timerTypes == nil {
		f.timerTypes = map[reflect.Type]codec{}
	}
	f.timerTypes[t] = jsonCodec(t)
}

// checkTimerKeys takes a message of the application, and its value. A record that was passed on has
// the keys of its producer.
func (f *function) checkTimerKeys(m statefun.Message, value reflect.Value) error {
	c, isTimer := f.timerTypes[value.Type()]
	if !isTimer || m.Origin().Topic != "" {
		return nil
	}
	if own, err := c.encode(value); err != nil || bytes.Equal(own, m.Bytes()) {
		return nil //nolint:nilerr // What cannot be written is no timer of this code.
	}
	return unread.Check(m.Bytes(), value.Addr().Interface(), readJSON)
}
