package readback

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
)

// This file checks the types that have a method only to write or only to read their JSON. Many are
// harmless, such as a reader that also takes other spellings. So only their values can tell.

// HasHalves reports whether CheckHalves can refuse a value.
func (g *Guard) HasHalves() bool { return g.lacks != nil }

// CheckHalves refuses a value that does not come back from the JSON that it has written.
func (g *Guard) CheckHalves(v reflect.Value, text []byte) error {
	if !g.HasHalves() {
		return nil
	}
	back := reflect.New(v.Type())
	if err := json.Unmarshal(text, back.Interface()); err != nil {
		return fmt.Errorf("the value could not be read back (%w): %s", err, strings.Join(g.lacks, ", or "))
	}
	if lack := findLack(v, back.Elem(), ""); lack != "" {
		return fmt.Errorf("the value would come back as another one: %s", lack)
	}
	return nil
}

// lacksIn lists the lackOf each type within a type. One with its own encoding may also write its unexported fields.
func lacksIn(t reflect.Type, seen map[reflect.Type]bool, isHidden bool) (lacks []string) {
	if seen[t] {
		return nil
	}
	seen[t], isHidden = true, isHidden || jsontype.HasOwnEncoding(t)
	if lack := lackOf(t); lack != "" {
		lacks = append(lacks, lack)
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		lacks = append(lacks, lacksIn(t.Elem(), seen, isHidden)...)
	case reflect.Struct:
		for field := range t.Fields() {
			if isHidden || jsontype.IsWritten(field) {
				lacks = append(lacks, lacksIn(field.Type, seen, isHidden)...)
			}
		}
	}
	return lacks
}

// lackOf says which method to add to a type or to its keys, or is empty.
func lackOf(t reflect.Type) string {
	method := jsontype.MissingMethod(t, false)
	if method == "" && t.Kind() == reflect.Map && !jsontype.HasOwnEncoding(t) {
		t, method = t.Key(), jsontype.MissingMethod(t.Key(), true)
	}
	if method == "" {
		return ""
	}
	return fmt.Sprintf("give %s the method %s", t, method)
}

// findLack returns the lackOf the innermost type that has one, around the first difference between a
// value and what was read back. Outer is that of the types around the value. Other differences are
// those that JSON always makes, and do not count.
func findLack(v, back reflect.Value, outer string) string {
	t := v.Type()
	own := lackOf(t)
	lack := cmp.Or(own, outer)
	switch kind := t.Kind(); {
	case !v.CanInterface() && kind != reflect.Struct:
		return ""
	case v.CanInterface() && (jsontype.HasOwnEncoding(t) && !jsontype.OnlyWrites(t) || kind == reflect.Map && jsontype.HasOwnEncoding(t.Key())):
		return findLackInJSON(v, back, lack)
	case kind == reflect.Pointer && !v.IsNil() && !back.IsNil():
		return findLack(v.Elem(), back.Elem(), lack)
	case kind == reflect.Struct:
		return findLackInFields(v, back, lack)
	case kind != reflect.Slice && kind != reflect.Array && kind != reflect.Map:
		return findLackInJSON(v, back, lack)
	case v.Len() != back.Len():
		return lack
	}
	for key, element := range v.Seq2() {
		other := elementAt(back, key)
		if !other.IsValid() {
			return lack
		}
		if found := findLack(element, other, lack); found != "" {
			return found
		}
	}
	return ""
}

// findLackInJSON compares two values by what they write. A type that only writes may hide a difference there.
func findLackInJSON(v, back reflect.Value, lack string) string {
	if reflect.DeepEqual(v.Interface(), back.Interface()) || !jsontype.OnlyWrites(v.Type()) && bytes.Equal(jsonOf(v), jsonOf(back)) {
		return ""
	}
	return cmp.Or(append(lacksIn(v.Type(), map[reflect.Type]bool{}, false), lack)...)
}

func findLackInFields(v, back reflect.Value, lack string) string {
	for field, value := range v.Fields() {
		if !jsontype.IsWritten(field) {
			continue
		}
		if found := findLack(value, back.Field(field.Index[0]), lack); found != "" {
			return found
		}
	}
	return ""
}

func elementAt(collection, key reflect.Value) reflect.Value {
	if collection.Kind() == reflect.Map {
		return collection.MapIndex(key)
	}
	return collection.Index(int(key.Int()))
}

// jsonOf is for the parts of a value that has been written, so it expects no error.
func jsonOf(v reflect.Value) []byte {
	copied := reflect.New(v.Type()) // MarshalJSON may have a pointer receiver.
	copied.Elem().Set(v)
	text, _ := json.Marshal(copied.Interface())
	return text
}
