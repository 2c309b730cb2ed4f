package sf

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

// ownJSONCodec is jsonCodec for what the application reads back. It refuses a value that would change.
func ownJSONCodec(t reflect.Type) codec {
	c := jsonCodec(t)
	lacks := lacksIn(t, map[reflect.Type]bool{}, false)
	if lacks == nil {
		return c
	}
	encode := c.encode
	c.encode = func(v reflect.Value) ([]byte, error) {
		text, err := encode(v)
		if err != nil {
			return nil, err
		}
		back := reflect.New(v.Type())
		if err := json.Unmarshal(text, back.Interface()); err != nil {
			return nil, fmt.Errorf("the value could not be read back (%w): %s", err, strings.Join(lacks, ", or "))
		}
		if lack := findLack(v, back.Elem(), ""); lack != "" {
			return nil, fmt.Errorf("the value would come back as another one: %s", lack)
		}
		return text, nil
	}
	return c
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
			if isHidden || isInJSON(field) {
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
	if isSame(v, back) || !jsontype.OnlyWrites(v.Type()) && bytes.Equal(jsonOf(v), jsonOf(back)) {
		return ""
	}
	return cmp.Or(append(lacksIn(v.Type(), map[reflect.Type]bool{}, false), lack)...)
}

func findLackInFields(v, back reflect.Value, lack string) string {
	for field, value := range v.Fields() {
		if !isInJSON(field) {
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
	text, _ := json.Marshal(addressable(v).Addr().Interface())
	return text
}
