package readback

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
)

// This file finds the values that package encoding/json changes, or cannot carry.

var timeType = reflect.TypeFor[time.Time]()

// replacedByte is what encoding/json writes for a byte that is not UTF-8.
var replacedByte = []byte(`\ufffd`)

// hasOffset reports whether a text in JSON ends as a time does that is not in UTC.
func hasOffset(text []byte) bool {
	for i := len("+00:00"); i < len(text); i++ {
		if text[i] == '"' && text[i-3] == ':' && (text[i-6] == '+' || text[i-6] == '-') {
			return true
		}
	}
	return false
}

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
		if !jsontype.IsWritten(field) {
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
