package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A map has three kinds of rows. All have the form of a state value with the id of the map's address,
// so versions without maps keep them, back them up and rescale them.
//
//	head   the state with the map's name and type       its bytes are the generation
//	entry  's' EntryNamespace "MAP" id string(key)      its bytes are uvarint(expires) value…
//	mark   's' MarkNamespace  "MAP" id string("")       its bytes are uvarint(time)
//
//	MAP = namespace name state generation, each escaped as in the path of a URL
//
// An entry is part of the map only while the head has its generation, so deleting the head clears a
// map of any size. A key is padded with NUL, or entries would sort by the lengths of their keys. A
// mark tells the sweep that the generation was cleared, or may have lost its last entry.
const (
	EntryNamespace = "statefun-kafka/maps"
	MarkNamespace  = "statefun-kafka/map-marks"

	entryType = "map/entry"
)

// A Map is one generation of a map of an address.
type Map struct {
	Address    protocol.Address
	Name       string
	Generation string
}

// NewMap returns a map with a new generation. It is random, because no counter survives a restore
// into new topics.
func NewMap(a protocol.Address, name string) Map {
	return Map{a, name, fmt.Sprintf("%016x", rand.Uint64())}
}

// MapOf returns the map of which a state value is the head, and false for any other state.
func MapOf(a protocol.Address, name string, head Value) (Map, bool) {
	if !mapstate.IsType(head.Type) {
		return Map{}, false
	}
	return Map{a, name, string(head.Bytes)}, true
}

// Head is the reverse of MapOf.
func (m Map) Head(typename string) Value { return Value{Type: typename, Bytes: []byte(m.Generation)} }

// Keys returns what makes the row keys of the map's entries.
func (m Map) Keys() EntryKeys {
	return EntryKeys(append(ValuePrefix(m.under(EntryNamespace)), mapstate.MaxKeyBytes))
}

// EntryKeyBytes returns the length of the row key of each entry of a map.
func EntryKeyBytes(a protocol.Address, name string) int {
	return len(NewMap(a, name).Keys()) + mapstate.MaxKeyBytes
}

// NameBytes returns how much the names add to a value when its size is checked. The type of an entry is
// that of its map. All writers of states count alike, so each can write what another has written.
func NameBytes(a protocol.Address, name, typename string) int {
	if mapstate.IsType(typename) {
		return EntryKeyBytes(a, name)
	}
	return 2*len(name) + len(typename) + len(a.ID)
}

// FunctionPrefix returns what the row keys of the map's entries begin with, in all addresses of its
// function and in all generations.
func (m Map) FunctionPrefix() []byte {
	prefix := FunctionPrefix(KindValue, m.under(EntryNamespace).Type)
	return prefix[:len(prefix)-len(m.Generation)]
}

// MarkKey returns the key of the map's mark.
func (m Map) MarkKey() []byte { return ValueKey(m.under(MarkNamespace), "") }

func (m Map) under(namespace string) protocol.Address {
	words := []string{m.Address.Type.Namespace, m.Address.Type.Name, m.Name, m.Generation}
	for i := range words {
		words[i] = url.PathEscape(words[i])
	}
	return protocol.Address{Type: protocol.TypeName{Namespace: namespace, Name: strings.Join(words, " ")}, ID: m.Address.ID}
}

// EntryKeys is what the row keys of all entries of one Map begin with.
type EntryKeys string

// Row returns the row key of an entry, or the bound for a scan that stands for the bound of a span.
func (k EntryKeys) Row(key string) []byte {
	row := make([]byte, len(k)+max(len(key), mapstate.MaxKeyBytes))
	copy(row[copy(row, k):], key)
	return row
}

// Has reports whether a row is an entry of the map.
func (k EntryKeys) Has(row []byte) bool {
	return len(row) == len(k)+mapstate.MaxKeyBytes && string(row[:len(k)]) == string(k)
}

// Key is the reverse of Row.
func (k EntryKeys) Key(row []byte) string {
	key, _, _ := bytes.Cut(row[len(k):], []byte{0})
	return string(key)
}

var entryPrefix, markPrefix = NamespacePrefix(KindValue, EntryNamespace), NamespacePrefix(KindValue, MarkNamespace)

// IsEntryKey reports whether a row is an entry of some map.
func IsEntryKey(row []byte) bool { return bytes.HasPrefix(row, entryPrefix) }

// WithoutEntryKey returns the key of any row as a log may show it. The key of an entry is cut off,
// because it is as private as a value.
func WithoutEntryKey(row []byte) []byte {
	if !IsEntryKey(row) {
		return row
	}
	return row[:max(len(row)-mapstate.MaxKeyBytes, len(entryPrefix))]
}

// ParseEntryKey returns the map and the key of an entry's row. It also reads the key of a mark.
func ParseEntryKey(row []byte) (m Map, key string, err error) {
	a, padded, err := ParseValueKey(row)
	if err != nil {
		return Map{}, "", err
	}
	words := strings.Split(a.Type.Name, " ")
	for i := 0; i < len(words) && err == nil; i++ {
		words[i], err = url.PathUnescape(words[i])
	}
	if err != nil || len(words) != 4 {
		return Map{}, "", fmt.Errorf("read the key of a map's row: %w", errMalformed)
	}
	a.Type = protocol.TypeName{Namespace: words[0], Name: words[1]}
	return Map{a, words[2], words[3]}, strings.TrimRight(padded, "\x00"), nil
}

// Entry is what the row of an entry holds. The row of a mark is an Entry without bytes, which
// expires when the sweep is to look at the map.
type Entry struct {
	Expires time.Time // to the millisecond; zero: never
	Bytes   []byte
}

// HasExpired reports whether reads at a time must leave the entry out.
func (e *Entry) HasExpired(at time.Time) bool { return !e.Expires.IsZero() && !at.Before(e.Expires) }

// AppendEntry appends the row value of e to dst.
func AppendEntry(dst []byte, e Entry) []byte {
	const versionTypeAndTime = 2 + len(entryType) + binary.MaxVarintLen64
	dst = slices.Grow(dst, versionTypeAndTime+len(e.Bytes))
	var expires int64
	if !e.Expires.IsZero() {
		expires = max(e.Expires.UnixMilli(), 1)
	}
	return append(binary.AppendUvarint(AppendValue(dst, Value{Type: entryType}), uint64(expires)), e.Bytes...)
}

// ParseEntry is the reverse of AppendEntry. The result's bytes alias row, and are not nil.
func ParseEntry(row []byte) (e Entry, err error) {
	r := newRowReader("map entry", row)
	if string(r.take(r.uvarint())) != entryType {
		r.fail()
	}
	if expires := r.uvarint(); expires != 0 {
		e.Expires = time.UnixMilli(int64(expires)).UTC()
	}
	e.Bytes = r.remaining()
	return e, r.end()
}
