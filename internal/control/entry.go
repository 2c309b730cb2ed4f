package control

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// IsMap reports whether the state is a map, which has entries in place of a value.
func (v *StateValue) IsMap() bool { return mapstate.IsType(v.Value.Type) }

// EntryQuery selects entries of a map. A query with an empty span only asks for the map's type.
type EntryQuery struct {
	State string
	Span  mapstate.Span
	Limit int
}

// EntryPage is a part of a map. Its keys are in their stored form.
type EntryPage struct {
	Type    string // of the map
	Entries []MapEntry
	// Next is the key at which the next page begins, and nil on the last page. A page that has met
	// many expired entries may be empty and still have Next.
	Next *string
}

// MapEntry is one entry of a map.
type MapEntry struct {
	Key     string     `json:"key" doc:"A text as it is, an integer in decimal, a time in RFC 3339, a tuple as a JSON array"`
	Value   Value      `json:"value"`
	Expires *time.Time `json:"expires,omitempty"`
	Expired bool       `json:"expired,omitempty" doc:"The value has expired, but a message that waits will still get it"`
	ETag    string     `json:"etag" doc:"Changes with the value; send it as If-Match to change only what you have seen"`
}
