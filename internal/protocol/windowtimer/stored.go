package windowtimer

import (
	"encoding/json"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// The names and types of the states in which the SDKs keep open windows.
const (
	RecentState = "recent_windows"
	RecentType  = "statefun.window/Entries"
	OpenMap     = "open_windows"
	EntryType   = "statefun.window/Entry"

	keyType = "int,int"
)

// A Reader returns a plain state of one address, or with a key an entry of its map. It returns nil for what is absent.
type Reader func(state, key string) ([]byte, error)

type entry struct {
	Start    int64           `json:"start"`
	End      int64           `json:"end"`
	Revision int             `json:"revision"`
	Early    bool            `json:"early"`
	Value    json.RawMessage `json:"value"`
}

// HasOpenWindows reports whether a state is one of those with open windows.
func HasOpenWindows(state, typename string) bool {
	return state == RecentState && typename == RecentType || state == OpenMap && typename == mapstate.Type(keyType, EntryType)
}

// entriesIn returns nothing for a damaged value, which the SDK reports when it reads that value.
func entriesIn(state string, value []byte) []entry {
	entries := make([]entry, 1)
	var into any = &entries
	if state == OpenMap {
		into = &entries[0]
	}
	if json.Unmarshal(value, into) != nil {
		return nil
	}
	return entries
}

// valueOf returns the value of a timer's window, or nil if that window is not open.
func valueOf(t timer, read Reader) ([]byte, error) {
	key, _ := mapkey.Encode(keyType, t.Start, t.End) // Any two numbers are a key.
	for _, place := range []struct{ state, key string }{{RecentState, ""}, {OpenMap, key}} {
		stored, err := read(place.state, place.key)
		if err != nil {
			return nil, err
		}
		for _, e := range entriesIn(place.state, stored) {
			if e.Start == t.Start && e.End == t.End {
				return e.Value, nil
			}
		}
	}
	return nil, nil
}
