package sf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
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
	mayChange := holds(t, func(part reflect.Type) bool { return isTimeType(part) || isPointerWithIsZero(part) })
	empty := emptyBehindPointer(t)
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
			// A walk is slow, so it needs a reason. Few types can change without a trace in the JSON.
			if isBadNumber(err) || err == nil && (mayChange || bytes.Contains(text, replacedByte)) {
				if path, fault := findChange(v); fault != "" {
					return nil, fmt.Errorf("%s %s", cmp.Or(strings.TrimPrefix(path, "."), "the value"), fault)
				}
			}
			return text, err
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

// replacedByte is what encoding/json writes for a byte that is not UTF-8.
var replacedByte = []byte(`\ufffd`)

// isBadNumber is false for the error of a cycle, in which findChange would not end.
func isBadNumber(err error) bool {
	unsupported, is := errors.AsType[*json.UnsupportedValueError](err)
	return is && unsupported.Value.CanFloat()
}

// findChange returns the path to the first part of a value that JSON does not keep, and why.
func findChange(v reflect.Value) (path, fault string) {
	switch {
	case v.Type() == timeType && v.CanInterface():
		if _, offset := v.Interface().(time.Time).Zone(); offset%60 != 0 {
			return "", "has a zone whose offset has seconds, which JSON drops: convert the time with UTC()"
		}
	case !v.CanInterface() && v.Kind() != reflect.Struct, v.Type().PkgPath() != "" && jsontype.HasOwnEncoding(v.Type()):
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return "", "is not UTF-8, so JSON would change it: use []byte, or cut texts between their runes"
	case v.CanFloat() && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)):
		return "", fmt.Sprintf("is %v, which JSON cannot carry", v.Float())
	case (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && !v.IsNil():
		return findChange(v.Elem())
	case v.Kind() == reflect.Struct:
		return findChangeInFields(v)
	case v.Kind() == reflect.Map:
		return findChangeInEntries(v)
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			if path, fault := findChange(v.Index(i)); fault != "" {
				return fmt.Sprintf("[%d]%s", i, path), fault
			}
		}
	}
	return "", ""
}

func findChangeInFields(v reflect.Value) (path, fault string) {
	for field, value := range v.Fields() {
		if !isInJSON(field) {
			continue
		}
		if isOmittedPointer(field, value) {
			return "." + field.Name, "points to a zero value, which omitzero would turn into nil: write omitempty"
		}
		if path, fault := findChange(value); fault != "" {
			return "." + field.Name + path, fault
		}
	}
	return "", ""
}

type zeroer interface{ IsZero() bool }

func isPointerWithIsZero(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Implements(reflect.TypeFor[zeroer]())
}

// isOmittedPointer reports whether JSON leaves out a field that is not nil, because it asks the method IsZero.
func isOmittedPointer(field reflect.StructField, v reflect.Value) bool {
	return isPointerWithIsZero(field.Type) && !v.IsNil() && v.CanInterface() &&
		strings.Contains(field.Tag.Get("json"), ",omitzero") && v.Interface().(zeroer).IsZero()
}

func findChangeInEntries(v reflect.Value) (path, fault string) {
	for key, value := range v.Seq2() {
		if _, fault := findChange(key); fault != "" {
			return fmt.Sprintf("[%.50q]", fmt.Sprint(key)), "has a key that " + fault
		}
		if path, fault := findChange(value); fault != "" {
			return fmt.Sprintf("[%.50q]%s", fmt.Sprint(key), path), fault
		}
	}
	return "", ""
}

// readJSON reads JSON of another program, as a message is read.
func readJSON(src []byte, into any) error { return statefun.ReadJSONWith(lenient.Reader{}, src, into) }

// readWholeJSON is readJSON that refuses an object without a field that its struct needs.
func readWholeJSON(src []byte, into any) error {
	return statefun.ReadJSONWith(lenient.Reader{NeedsFields: true}, src, into)
}
