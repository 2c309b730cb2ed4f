package statefile

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A file has one line for each entry of a map, and none for its head. Such a line has keyType and
// entryType in place of type. Versions without maps skip fields that they do not know, but need a
// type. So they refuse an entry even in a file whose header was filtered out, and do not write it
// over the head of its map.

// VisitEntries hands each entry of the map with this head to a function, in the order of the keys.
// It includes expired entries. A value is valid until the function returns.
func VisitEntries(store *state.Store, partition int32, head *Value, visit func(*Value) error) error {
	m, _ := state.MapOf(head.Address, head.State, head.Value)
	keys, v := m.Keys(), *head
	return store.Scan(partition, keys.Row(""), keys.Row(mapstate.End), 0, func(key, row []byte) error {
		e, err := state.ParseEntry(row)
		if err != nil {
			return fmt.Errorf("map %s of %.100s: %w", head.State, head.Address, err)
		}
		v.Key, v.Bytes, v.Expires = new(keys.Key(key)), e.Bytes, e.Expires
		return visit(&v)
	})
}

// content returns the bytes of a value with the type that says how to read them.
func (v *Value) content() state.Value {
	if v.Key == nil {
		return v.Value
	}
	_, entryType := mapstate.SplitType(v.Type)
	return state.Value{Type: entryType, Bytes: v.Bytes}
}

// ShownKey returns the key of an entry as operators see and type it.
func (v *Value) ShownKey() string {
	keyType, _ := mapstate.SplitType(v.Type)
	return mapkey.Show(keyType, *v.Key)
}

// HasOddKey reports whether a value is an entry whose key is not of the map's key type. Workers
// store any key that an SDK sends, but such a key cannot be parsed back from ShownKey.
func (v *Value) HasOddKey() bool {
	if v.Key == nil {
		return false
	}
	keyType, _ := mapstate.SplitType(v.Type)
	_, err := mapkey.Decode(keyType, *v.Key)
	return err != nil
}

// entryRow returns the row that an entry has in a map.
func (v *Value) entryRow(m state.Map) state.Row {
	return state.Row{Key: m.Keys().Row(*v.Key), Value: state.AppendEntry(nil, state.Entry{Expires: v.Expires, Bytes: v.Bytes})}
}

// rowBytes is about the size of the row of a value.
func (v *Value) rowBytes() int {
	if v.Key == nil {
		return len(state.ValueKey(v.Address, v.State)) + len(v.Type) + len(v.Bytes)
	}
	row := v.entryRow(state.NewMap(v.Address, v.State))
	return len(row.Key) + len(row.Value)
}

func (l *line) hasKey() bool { return len(l.Key) > 0 && string(l.Key) != "null" }

// entry reads the line of an entry.
func (l *line) entry() (*Value, error) {
	if l.Type != "" || l.KeyType == "" || l.EntryType == "" || !l.hasKey() {
		return nil, errors.New("an entry of a map needs key, keyType (like text) and entryType (like io.statefun.types/string), and has no type")
	}
	key, err := l.storedKey()
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	l.Type = l.EntryType // value and bytes have the same rules as those of a state
	v, err := l.state()
	if err != nil {
		return nil, err
	}
	v.Type, v.Key = mapstate.Type(l.KeyType, l.EntryType), &key
	return v, nil
}

// storedKey also takes a number or an array that is not in quotes.
func (l *line) storedKey() (string, error) {
	if odd, is := l.Binary["key"]; is {
		return string(odd), mapstate.CheckKey(string(odd))
	}
	if !utf8.Valid(l.Key) || hasHalfAPair(l.Key) {
		return "", errors.New("it is not UTF-8 text: save the file as UTF-8")
	}
	text, err := textOf(l.Key)
	if err != nil {
		return "", err
	}
	return mapkey.Parse(l.KeyType, text)
}

// checkNoMapRow refuses the rows of a map that a version without maps has exported as states. A head
// from a file would replace its map by an empty one, or bring back a part of a cleared one.
func (l *line) checkNoMapRow() error {
	const advice = "version 0.5.0 and earlier cannot export maps: export the application again with this program"
	switch {
	case strings.HasPrefix(l.Function, state.EntryNamespace+"/"), strings.HasPrefix(l.Function, state.MarkNamespace+"/"):
		return fmt.Errorf("%.200q is a stored row of a map, and no function; %s", l.Function, advice)
	case mapstate.IsType(l.Type):
		return fmt.Errorf("state %s of %s is a map, but the line is no entry with key, keyType and entryType; %s", l.State, l.Function, advice)
	}
	return nil
}
