// Package unread finds the keys of stored JSON that a type does not take, as after a json tag was
// renamed, or after a rollback.
//
// It asks the type instead of its fields: a key is unread if the type does not write it, and reads the
// same value without it. So the answer also holds for other spellings of keys, and for own encodings.
package unread

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
)

// Variable lists keys that may be dropped, so that an operator needs no new code for it.
const Variable = "STATEFUN_REMOVED_KEYS"

// mostTrials bounds how often a value is read again, because each key of a large map may need a trial.
const mostTrials = 64

// Keys are the names of unread keys. Each says whether it has a value other than zero somewhere.
type Keys map[string]bool

// Drop returns stored JSON without its unread keys, at any depth. Own is what the type writes for the
// stored value, and isSame reports whether other JSON gives that value too. All else keeps its bytes,
// because the code that wrote it may read more in a number or a text than this code does.
func Drop(stored, own []byte, isSame func([]byte) bool) (rest []byte, dropped Keys) {
	if bytes.Equal(stored, own) {
		return stored, nil
	}
	unwritten := Keys{}
	without(stored, own, func(name string, value []byte) bool {
		unwritten[name] = unwritten[name] || !isZero(value)
		return false
	})
	rest, dropped = stored, Keys{}
	groups := [][]string{slices.Sorted(maps.Keys(unwritten))}
	for i := 0; i < min(len(groups), mostTrials) && len(unwritten) > 0; i++ {
		names := groups[i]
		trial := without(rest, own, func(name string, _ []byte) bool {
			_, is := slices.BinarySearch(names, name)
			return is
		})
		if isSame(trial) {
			rest = trial
			for _, name := range names {
				dropped[name] = unwritten[name]
			}
		} else if half := len(names) / 2; half > 0 {
			groups = append(groups, names[:half], names[half:])
		}
	}
	return rest, dropped
}

// without returns stored without those members that own lacks, and of which drops says so.
func without(stored, own json.RawMessage, drops func(name string, value []byte) bool) json.RawMessage {
	var (
		fields, ownFields map[string]json.RawMessage
		items, ownItems   []json.RawMessage
		rest              any
		hasLost           bool
	)
	switch {
	case bytes.Equal(stored, own):
	case json.Unmarshal(stored, &fields) == nil && json.Unmarshal(own, &ownFields) == nil:
		for name, value := range fields {
			if ownFields[name] != nil {
				fields[name] = without(value, ownFields[name], drops)
			} else if drops(name, value) {
				delete(fields, name)
			}
			hasLost = hasLost || len(fields[name]) < len(value)
		}
		rest = fields
	case json.Unmarshal(stored, &items) == nil && json.Unmarshal(own, &ownItems) == nil && len(items) == len(ownItems):
		for i, value := range items {
			items[i] = without(value, ownItems[i], drops)
			hasLost = hasLost || len(items[i]) < len(value)
		}
		rest = items
	}
	if !hasLost {
		return stored
	}
	return encode(rest)
}

// encode is for values that were read from JSON.
func encode(value any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(value)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func isZero(text []byte) bool {
	var value any
	return json.Unmarshal(text, &value) == nil && !hasMember(value) && withoutZeros(value) == nil
}

// hasMember finds an empty object within an object, which is how Go writes the member of a set.
func hasMember(value any) bool {
	object, _ := value.(map[string]any)
	for _, member := range object {
		if inner, is := member.(map[string]any); is && (len(inner) == 0 || hasMember(inner)) {
			return true
		}
	}
	return false
}

// withoutZeros returns nil for what Go writes for a zero value, and an object without such members.
func withoutZeros(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = withoutZeros(member)
			if v[name] == nil {
				delete(v, name)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		for i := range v {
			v[i] = withoutZeros(v[i])
		}
		if len(v) == 0 {
			return nil
		}
	case nil:
	default:
		if slices.Contains([]any{false, 0.0, json.Number("0"), "", "0001-01-01T00:00:00Z"}, value) {
			return nil
		}
	}
	return value
}

// Canonical returns JSON with sorted keys and without the members that are zero. Numbers keep their digits.
func Canonical(text []byte) []byte {
	var value any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if !bytes.ContainsRune(text, '{') || d.Decode(&value) != nil {
		return text
	}
	return encode(withoutZeros(value))
}

// A LostError names the stored keys whose values would be lost.
type LostError struct {
	keys []string
	of   reflect.Type
}

// Error says what to do.
func (e *LostError) Error() string {
	return fmt.Sprintf("no field of %s takes the stored key %.100q, so its value would be lost: give the field its old json tag, or bring it back. "+
		"To drop the value, list the key in a method RemovedKeys() []string of its struct, or set %s=%.500s", e.of, e.keys[0], Variable, strings.Join(e.keys, ","))
}

// RemovedByOperator returns the keys that Variable lists.
func RemovedByOperator() []string {
	return strings.Fields(strings.ReplaceAll(os.Getenv(Variable), ",", " "))
}

// Lost returns a *LostError unless each key is zero, or is listed as removed by Variable or by a part of t.
func (keys Keys) Lost(t reflect.Type) error {
	if len(keys) == 0 {
		return nil
	}
	removed := appendRemoved(RemovedByOperator(), t, map[reflect.Type]bool{})
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), func(name string) bool { return !keys[name] || slices.Contains(removed, name) })
	if len(lost) > 0 {
		return &LostError{lost, t}
	}
	return nil
}

// withEmbedded returns a pointer to a new struct, on which the methods of its embedded pointers can be called.
func withEmbedded(t reflect.Type, outer ...reflect.Type) reflect.Value {
	v := reflect.New(t)
	for field, value := range v.Elem().Fields() {
		switch inner := field.Type; {
		case !field.Anonymous || !value.CanSet() || slices.Contains(outer, t):
		case inner.Kind() == reflect.Struct:
			value.Set(withEmbedded(inner, append(outer, t)...).Elem())
		case inner.Kind() == reflect.Pointer && inner.Elem().Kind() == reflect.Struct:
			value.Set(withEmbedded(inner.Elem(), append(outer, t)...))
		}
	}
	return v
}

func appendRemoved(removed []string, t reflect.Type, seen map[reflect.Type]bool) []string {
	if seen[t] {
		return removed
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return appendRemoved(removed, t.Elem(), seen)
	case reflect.Struct:
		if lists, is := withEmbedded(t).Interface().(interface{ RemovedKeys() []string }); is {
			removed = append(removed, lists.RemovedKeys()...)
		}
		for field := range t.Fields() {
			removed = appendRemoved(removed, field.Type, seen)
		}
	}
	return removed
}
