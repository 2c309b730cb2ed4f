// Package mapstate is how a worker and a function talk about a map: a state with one row for each
// entry, of which a call gets only the entries that it reads.
//
// A function declares a map as a state of a reserved type. A request has a View as the value of
// that state, and an answer writes Changes to it. So requests have no field that StateFun lacks, and
// a worker without maps refuses the changes for their type. A function that reads what its View
// does not tell ends the call, and answers with Wanted.
package mapstate

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// The three type names of a map end alike: with the types of its keys and entries. So a worker and a
// function notice when they disagree on these, as they can while two versions of the function run.
const (
	typePrefix    = "statefun.kafka.map["
	viewPrefix    = "statefun.kafka.view["
	changesPrefix = "statefun.kafka.changes["
)

// Type returns the type with which a function declares a map. A key type is text, int or time, or
// several of these with commas between them.
func Type(keyType, entryType string) string { return typePrefix + keyType + "]" + entryType }

// IsType reports whether a state of the type is a map.
func IsType(typename string) bool { return strings.HasPrefix(typename, typePrefix) }

// ViewTypeOf returns the type name of a View of a map with the declared type.
func ViewTypeOf(declared string) string { return viewPrefix + strings.TrimPrefix(declared, typePrefix) }

// IsViewType reports whether a value of the type is a View.
func IsViewType(typename string) bool { return strings.HasPrefix(typename, viewPrefix) }

// ChangesTypeOf returns the type name of the Changes of a map with the declared type.
func ChangesTypeOf(declared string) string {
	return changesPrefix + strings.TrimPrefix(declared, typePrefix)
}

// IsChangesType reports whether a value of the type is Changes.
func IsChangesType(typename string) bool { return strings.HasPrefix(typename, changesPrefix) }

// IsAnyType reports whether a type is one of the three of a map, which no plain value may have.
func IsAnyType(typename string) bool {
	return IsType(typename) || IsViewType(typename) || IsChangesType(typename)
}

// SplitType is the reverse of Type. It also takes the type name of a View or of Changes.
func SplitType(typename string) (keyType, entryType string) {
	_, types, _ := strings.Cut(typename, "[")
	keyType, entryType, _ = strings.Cut(types, "]")
	return keyType, entryType
}

// MaxKeyBytes is the length of the longest key.
const MaxKeyBytes = 127

// CheckKey says why a text cannot be the key of an entry. The error leaves the key out, because an
// application may mask its keys.
func CheckKey(key string) error {
	switch {
	case len(key) > MaxKeyBytes:
		return fmt.Errorf("a key has %d bytes, and may have %d: use a hash of it as the key, and keep the whole text in the entry", len(key), MaxKeyBytes)
	case !utf8.ValidString(key) || strings.ContainsRune(key, 0):
		return fmt.Errorf("a key of %d bytes is not UTF-8 text without NUL: write binary keys as hexadecimal digits", len(key))
	}
	return nil
}

// End is above all keys, as no UTF-8 text has this byte.
const End = "\xff"

// After returns the lowest bound that is above a key.
func After(key string) string { return key + "\x01" }

// A Span is the keys from Start up to, but not including, Stop.
type Span struct{ Start, Stop string }

// All is the span of all keys.
var All = Span{Stop: End}

// Has reports whether a key lies in the span.
func (s Span) Has(key string) bool { return s.Start <= key && key < s.Stop }

// IsEmpty reports whether no key can lie in the span.
func (s Span) IsEmpty() bool { return s.Start >= s.Stop }

// An Entry is a key with its value. The value may be empty. It is nil only for a deletion.
type Entry struct {
	Key   string
	Value []byte
}

func (e Entry) size() int { return len(e.Key) + len(e.Value) }

// Changes are what a call has done to a map: first Clear, and then the Entries in their order.
type Changes struct {
	Clear   bool
	Entries []Entry
}
