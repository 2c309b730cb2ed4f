package sf

import (
	"encoding/json"
	"reflect"
	"sync"
	"time"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/readback"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

var timeType = reflect.TypeFor[time.Time]()

func isTimeType(t reflect.Type) bool { return t == timeType }

// jsonCodec writes JSON, and names the part of a value that JSON would change or cannot carry.
func jsonCodec(t reflect.Type) codec {
	general, plain := generalJSONCodec(t), plainjson.Of(t)
	if plain == nil || emptyBehindPointer(t).IsValid() {
		return general
	}
	return codec{
		isJSON: true,
		plain:  plain,
		decode: func(src []byte, into reflect.Value) error {
			if into.Type() == t && into.IsZero() {
				if plain.Read(src, into.Addr().UnsafePointer()) {
					return nil
				}
				into.SetZero()
			}
			return general.decode(src, into)
		},
		encode: func(v reflect.Value) ([]byte, error) {
			if v.Type() == t {
				v = addressable(v)
				if text, ok := plain.Append(nil, v.Addr().UnsafePointer()); ok {
					return text, nil
				}
			}
			return general.encode(v)
		},
	}
}

// ownJSONCodec is jsonCodec for what the application reads back. It refuses a value that would change.
func ownJSONCodec(t reflect.Type) codec {
	c, guard := jsonCodec(t), readback.Of(t)
	if encode := c.encode; guard.HasHalves() {
		c.encode = func(v reflect.Value) ([]byte, error) {
			text, err := encode(v)
			if err != nil {
				return nil, err
			}
			return text, guard.CheckHalves(v, text)
		}
	}
	return c
}

func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// A scratch is memory for JSON that the SDK copies at once. Nothing may refer to it after release.
type scratch struct{ text []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// writePlain returns nil if the type declines the value.
func writePlain(t *plainjson.Type, value unsafe.Pointer) *scratch {
	if t == nil {
		return nil
	}
	s := scratches.Get().(*scratch)
	text, ok := t.Append(s.text[:0], value)
	s.text = text
	if !ok {
		s.release()
		return nil
	}
	return s
}

func (s *scratch) release() {
	const largestKept = 64 << 10
	if cap(s.text) <= largestKept {
		scratches.Put(s)
	}
}

// generalJSONCodec is jsonCodec by package encoding/json, which alone decides what is an error.
func generalJSONCodec(t reflect.Type) codec {
	guard, empty := readback.Of(t), emptyBehindPointer(t)
	return codec{
		isJSON: true,
		decode: func(src []byte, into reflect.Value) error {
			err := json.Unmarshal(src, into.Addr().Interface())
			plainjson.DropLocalZones(src, into.Addr().Interface())
			return err
		},
		encode: func(v reflect.Value) ([]byte, error) {
			if empty.IsValid() && !v.IsNil() && v.Elem().IsNil() {
				v = empty
			}
			v = addressable(v) // MarshalJSON may have a pointer receiver.
			text, err := json.Marshal(v.Addr().Interface())
			return text, guard.CheckWritten(v, text, err)
		},
	}
}

// emptyBehindPointer returns what is written for a pointer to a nil slice or map, whose null would
// come back as a nil pointer. The result is not valid for other types.
func emptyBehindPointer(t reflect.Type) reflect.Value {
	switch target := withoutPointer(t); {
	case target == t || jsontype.HasOwnEncoding(target):
	case target.Kind() == reflect.Slice:
		return reflect.MakeSlice(target, 0, 0)
	case target.Kind() == reflect.Map:
		return reflect.MakeMap(target)
	}
	return reflect.Value{}
}

// readJSON reads JSON of another program, as a message is read.
func readJSON(src []byte, into any) error { return statefun.ReadJSONWith(lenient.Reader{}, src, into) }

// readWholeJSON is readJSON that refuses an object without a field that its struct needs.
func readWholeJSON(src []byte, into any) error {
	return statefun.ReadJSONWith(lenient.Reader{NeedsFields: true}, src, into)
}
