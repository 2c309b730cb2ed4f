// Package keytype converts between the Go values that are keys of a map and the texts that are stored.
package keytype

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A Type is the name by which all SDKs know the keys of the Go type K, such as "time,text".
type Type[K any] string

// Of returns the Type of K, or says why K cannot be a key.
func Of[K any]() (Type[K], error) {
	_, types, err := partsOf(reflect.Zero(reflect.TypeFor[K]()))
	return Type[K](strings.Join(types, ",")), err
}

// Encode returns the text of a key.
func (t Type[K]) Encode(key K) (string, error) {
	if text, is := any(key).(string); is {
		return strings.Clone(text), mapstate.CheckKey(text) // A function may have made the key of a buffer that it uses again.
	}
	return t.encode(reflect.ValueOf(key))
}

func (t Type[K]) encode(key reflect.Value) (string, error) {
	parts, _, err := partsOf(key)
	if err != nil {
		return "", err
	}
	text, err := mapkey.Encode(string(t), parts...)
	return strings.Clone(text), err
}

// Bound returns the text of a bound of a range, which is a key or its first parts. Nil gives open.
func (t Type[K]) Bound(bound any, open string) (string, error) {
	v := reflect.ValueOf(bound)
	switch {
	case bound == nil:
		return open, nil
	case t != mapkey.Text || v.Kind() != reflect.String:
		return t.encode(v)
	}
	// Any string is a bound for texts, such as prefix+"\xff" or key+"\x00". The result divides the
	// possible keys at the same place, and is short and without NUL.
	text, _, hasNUL := strings.Cut(v.String(), "\x00")
	if hasNUL || len(text) > mapstate.MaxKeyBytes {
		text = mapstate.After(text[:min(len(text), mapstate.MaxKeyBytes)])
	}
	return strings.Clone(min(text, mapstate.End)), nil
}

// Decode is the reverse of Encode.
func (t Type[K]) Decode(text string) (key K, err error) {
	if plain, is := any(&key).(*string); is {
		*plain = text
		return key, nil
	}
	parts, err := mapkey.Decode(string(t), text)
	if err != nil {
		return key, err
	}
	for i, field := range fieldsOf(reflect.ValueOf(&key).Elem()) {
		if n, is := parts[i].(int64); is && field.OverflowInt(n) {
			return key, fmt.Errorf("a stored key does not fit into %s: use int64", field.Type())
		}
		field.Set(reflect.ValueOf(parts[i]).Convert(field.Type()))
	}
	return key, nil
}

var timeType = reflect.TypeFor[time.Time]()

// fieldsOf returns the fields of a tuple, or else the key itself.
func fieldsOf(key reflect.Value) []reflect.Value {
	if key.Kind() != reflect.Struct || key.Type() == timeType || key.NumField() == 0 {
		return []reflect.Value{key}
	}
	fields := make([]reflect.Value, key.NumField())
	for i := range fields {
		fields[i] = key.Field(i)
	}
	return fields
}

// partsOf returns the parts of a key and their types, as package mapkey has them.
func partsOf(key reflect.Value) (parts []any, types []string, err error) {
	for _, field := range fieldsOf(key) {
		switch exported := field.CanInterface(); {
		case exported && field.Kind() == reflect.String:
			parts, types = append(parts, field.String()), append(types, mapkey.Text)
		case exported && field.CanInt():
			parts, types = append(parts, field.Int()), append(types, mapkey.Int)
		case exported && field.Type() == timeType:
			parts, types = append(parts, field.Interface()), append(types, mapkey.Time)
		default:
			return nil, nil, fmt.Errorf("%s cannot be a key: use a string, a signed integer, a time.Time, or a struct with exported fields of these", key.Type())
		}
	}
	return parts, types, nil
}
