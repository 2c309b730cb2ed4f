package rehearsal

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// savedMap is what a line has in place of the value of a map. Without Covered, the entries of a state are the whole map.
type savedMap struct {
	Entries []savedEntry
	Covered []savedSpan
	Clear   bool
}

// A savedEntry with the value null is an absent key among the states, and a deletion among the writes.
type savedEntry struct {
	savedValue
	Key json.RawMessage
}

// A savedSpan has its bounds in their stored form, because a bound may lie between two keys.
type savedSpan struct {
	Start string
	Stop  *string // nil: the end of the map
}

// mapObject is the view or the changes of a map, entry by entry. It is nil for other values, and for
// those that a Reader would not get back from that form.
func mapObject(name, typename string, b []byte) object {
	head := func() object { return object{}.text("state", name).text("type", recording.MapType(typename, nil)) }
	switch {
	case mapstate.IsChangesType(typename):
		if changes, err := mapstate.ParseChanges(b); err == nil {
			return head().flag("clear", changes.Clear).entries(typename, changes.Entries)
		}
	case mapstate.IsViewType(typename):
		view, err := mapstate.ParseView(b)
		entries, ranges := recording.SplitReads(&view)
		if err == nil && !slices.ContainsFunc(ranges, isBinary) {
			return head().covered(ranges).entries(typename, entries)
		}
	}
	return nil
}

func isBinary(s mapstate.Span) bool {
	return !utf8.ValidString(s.Start) || !utf8.ValidString(s.Stop) && s.Stop != mapstate.End
}

func (o object) covered(ranges []mapstate.Span) object {
	switch {
	case len(ranges) == 0:
		return o.raw("covered", []byte("[]"))
	case ranges[0] == mapstate.All:
		return o
	}
	return o.raw("covered", array(ranges, func(s *mapstate.Span) object {
		span := object{}.text("start", s.Start)
		if s.Stop == mapstate.End {
			return span
		}
		return span.text("stop", s.Stop)
	}))
}

// entries returns nil if a key is not of the map's key type.
func (o object) entries(typename string, entries []mapstate.Entry) object {
	keyType, entryType := mapstate.SplitType(typename)
	readable := true
	list := array(entries, func(e *mapstate.Entry) object {
		shown := mapkey.Show(keyType, e.Key)
		again, err := mapkey.Parse(keyType, shown)
		readable = readable && err == nil && again == e.Key
		if e.Value == nil {
			return object{}.text("key", shown).raw("value", []byte("null"))
		}
		return object{}.text("key", shown).value(entryType, e.Value)
	})
	if !readable {
		return nil
	}
	return o.raw("entries", list)
}

// isMap reports whether a state of a line has the form of mapObject.
func (s *savedState) isMap() bool {
	return s.State != "" && mapstate.IsType(s.Type) && len(s.Value) == 0 && s.Bytes == nil
}

func (s *savedState) entries() ([]mapstate.Entry, error) {
	keyType, entryType := mapstate.SplitType(s.Type)
	return each("entries", s.Entries, func(e *savedEntry) (mapstate.Entry, error) {
		if isNull(e.Key) {
			return mapstate.Entry{}, errors.New("the key is missing")
		}
		shown, _ := textOf(e.Key) // package json has checked it
		key, keyErr := mapkey.Parse(keyType, shown)
		value, err := e.read(entryType)
		return mapstate.Entry{Key: key, Value: value}, cmp.Or(keyErr, mapstate.CheckKey(key), err)
	})
}

// view returns an encoded mapstate.View.
func (s *savedState) view() ([]byte, error) {
	var v mapstate.View
	if s.Covered == nil {
		v.Covered = []mapstate.Span{mapstate.All}
	}
	for _, span := range s.Covered {
		v.Covered = append(v.Covered, mapstate.Span{Start: span.Start, Stop: *cmp.Or(span.Stop, new(mapstate.End))})
	}
	entries, err := s.entries()
	for _, e := range entries {
		if e.Value == nil {
			v.Covered = append(v.Covered, mapstate.Span{Start: e.Key, Stop: mapstate.After(e.Key)})
		} else {
			v.Entries = append(v.Entries, e)
		}
	}
	joined := mapstate.Join(v)
	if len(joined.Entries) < len(v.Entries) {
		return nil, errors.New("two entries have the same key")
	}
	return joined.Append(nil), err
}

// changes returns encoded mapstate.Changes.
func (s *savedState) changes() ([]byte, error) {
	entries, err := s.entries()
	return (&mapstate.Changes{Clear: s.Clear, Entries: entries}).Append(nil), err
}
