// Package jsontype finds the parts of a Go type that encoding/json loses, or cannot carry.
package jsontype

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// OfMessage returns a sentence for each problem of a type. The program may only send the type, or
// only receive it, so what works in one direction is no problem.
func OfMessage(t reflect.Type) []string { return problemsOf(t, checker{}) }

// OfOutput is OfMessage for a type whose values are written.
func OfOutput(t reflect.Type) []string { return problemsOf(t, checker{written: true}) }

// OfState is OfMessage for a type whose values are written and read again.
func OfState(t reflect.Type) []string { return problemsOf(t, checker{stored: true}) }

func problemsOf(t reflect.Type, c checker) []string {
	c.seen = map[visit]bool{}
	c.check(t, place{name: "a value of " + t.String()})
	return c.problems
}

type checker struct {
	stored   bool
	written  bool
	seen     map[visit]bool
	problems []string
}

// A place is where a type is used.
type place struct {
	name        string
	owner       reflect.Type // nil unless the place is a field
	addressable bool         // Only then does encoding/json call methods with a pointer receiver.
}

type visit struct {
	t  reflect.Type
	at place
}

const leaveOut = "or mark the field with `json:\"-\"`"

func (c *checker) add(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.problems, text) {
		c.problems = append(c.problems, text)
	}
}

func (c *checker) check(t reflect.Type, at place) {
	if c.seen[visit{t, at}] {
		return
	}
	c.seen[visit{t, at}] = true
	if HasOwnEncoding(t) && c.checkMethods(t, at) {
		return
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		at.addressable = true
		c.check(t.Elem(), at)
	case reflect.Array:
		c.check(t.Elem(), at)
	case reflect.Map:
		c.checkKey(t.Key(), at)
		at.addressable = false
		c.check(t.Elem(), at)
	case reflect.Struct:
		c.checkStruct(t, at)
	case reflect.Interface:
		if t == reflect.TypeFor[error]() || c.stored && t.NumMethod() > 0 {
			c.add("JSON cannot read %s, because %s is an interface with methods: use a concrete type, %s", at.name, t, leaveOut)
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		c.add("JSON cannot carry %s, which has a %s: use another type, %s", at.name, t, leaveOut)
	}
}

func writesJSON(t reflect.Type) bool { return t.Implements(reflect.TypeFor[json.Marshaler]()) }
func writesText(t reflect.Type) bool { return t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) }
func writes(t reflect.Type) bool     { return writesJSON(t) || writesText(t) }

func readsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func reads(t reflect.Type) bool {
	return readsText(t) || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

// HasOwnEncoding reports whether encoding/json may call a method to write or read a value. It is
// false for pointers and interfaces, whose elements decide.
func HasOwnEncoding(t reflect.Type) bool { return writes(reflect.PointerTo(t)) || reads(t) }

// checkMethods reports whether the methods of a type make it needless to look inside.
func (c *checker) checkMethods(t reflect.Type, at place) (done bool) {
	written := t
	if at.addressable {
		written = reflect.PointerTo(t)
	}
	switch embedded := inheritedFrom(t); {
	case embedded != nil:
		c.add("JSON keeps only the embedded %s of %s, whose encoding the struct inherits: give that field a name", embedded, t)
	case (c.stored || c.written) && reads(t) && !writes(written) && writes(reflect.PointerTo(t)):
		c.add("JSON cannot write %s, because only *%s has the method for that: use the pointer", at.name, t)
	case !c.stored || writes(written) && reads(t):
	case writesText(written) && !writesJSON(written) && t.Kind() != reflect.String:
		c.add("JSON cannot read %s, because %s has only MarshalText: add UnmarshalText", at.name, t)
	default:
		return false
	}
	return true
}

func (c *checker) checkKey(key reflect.Type, at place) {
	switch zero := reflect.Zero(key); {
	case key.Kind() == reflect.String || writesText(key) && readsText(key):
	case (zero.CanInt() || zero.CanUint()) && !writesText(key):
	case !c.stored && (writesText(key) || readsText(key) || key.Kind() == reflect.Bool):
	default:
		c.add("JSON cannot carry %s, which has keys of the type %s: use strings, integers, or a type with MarshalText and UnmarshalText", at.name, key)
	}
}

// MissingMethod names what a type lacks that has a method only to write or only to read its values.
// It is empty for other types. A key is written only by a MarshalText that has a value receiver.
func MissingMethod(t reflect.Type, isKey bool) string {
	switch written := reflect.PointerTo(t); {
	case isKey && readsText(t) && !writesText(t):
		return "MarshalText with a value receiver"
	case isKey || reads(t) == writes(written):
		return ""
	case writesJSON(written):
		return "UnmarshalJSON"
	case writesText(written):
		return "UnmarshalText"
	case written.Implements(reflect.TypeFor[json.Unmarshaler]()):
		return "MarshalJSON"
	}
	return "MarshalText"
}

// OnlyWrites reports whether a type has a method to write its values, and none to read them.
func OnlyWrites(t reflect.Type) bool { return writes(reflect.PointerTo(t)) && !reads(t) }
