package jsontype

import (
	"database/sql"
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

//nolint:unused // The fields are only looked at by reflection.
type (
	lower struct{ cents int }
	base  struct{ ID int }
	other struct{ ID int }
	count int
	right struct {
		sync.Mutex
		base
		ID     int // hides that of base on purpose
		_      int
		mu     sync.RWMutex
		cache  []int  `json:"-"`
		Hook   func() `json:"-"`
		Dash   int    `json:"-,"` //nolint:staticcheck // encoding/json reads this tag as the name "-"
		Name   string `json:"name,omitempty,inline" db:"json:x"`
		At     time.Time
		Sum    *big.Int
		Sums   []big.Int
		ByIP   map[netip.Addr]sql.NullString
		Raw    json.RawMessage
		Any    map[string]any
		Next   *right
		Proto  *timestamppb.Timestamp
		Day    struct{ time.Time }
		Sealed sealed
		Own    overrides
	}
	sealed    struct{ secret int }
	overrides struct {
		time.Time
		Cents int
	}
	readOnly struct{ parsed int }
	counter  struct{ N atomic.Int64 }
	level    int
)

func (sealed) MarshalText() ([]byte, error)    { return nil, nil }
func (*sealed) UnmarshalText([]byte) error     { return nil }
func (overrides) MarshalJSON() ([]byte, error) { return nil, nil }
func (*overrides) UnmarshalJSON([]byte) error  { return nil }
func (*readOnly) UnmarshalJSON([]byte) error   { return nil }
func (level) MarshalText() ([]byte, error)     { return nil, nil }

// tagged makes a struct with tags that go vet would refuse in the source.
func tagged(tags ...reflect.StructTag) reflect.Type {
	var fields []reflect.StructField
	for i, tag := range tags {
		fields = append(fields, reflect.StructField{Name: string(rune('A' + i)), Type: reflect.TypeFor[int](), Tag: tag})
	}
	return reflect.StructOf(fields)
}

func TestWhatJSONLosesIsNamed(t *testing.T) {
	for _, c := range []struct {
		t         reflect.Type
		want      string // in the only problem; empty if there is none
		onlyState bool
	}{
		{t: reflect.TypeFor[right]()},
		{t: reflect.TypeFor[lower](), want: "loses the field cents of jsontype.lower"},
		{t: reflect.TypeFor[map[string][]*struct{ A, B [1]lower }](), want: "loses the field cents"},
		{t: reflect.TypeFor[struct{ lower }](), want: "loses the field cents"},
		{t: reflect.TypeFor[struct{ count }](), want: "loses the field count"},
		{t: reflect.TypeFor[struct{ *base }](), want: "embedded pointer to an unexported struct"},
		{t: reflect.TypeFor[counter](), want: "atomic.Int64 has only unexported fields"},
		{t: reflect.TypeFor[struct {
			time.Time
			Cents int
		}](), want: "keeps only the embedded time.Time"},
		{t: reflect.TypeFor[struct{ F func() }](), want: "cannot carry the field F"},
		{t: reflect.TypeFor[[]complex128](), want: "has a complex128"},
		{t: reflect.TypeFor[struct{ Err error }](), want: "error is an interface"},
		{t: reflect.TypeFor[map[base]int](), want: "keys of the type jsontype.base"},
		{t: tagged(`json:"B"`, ``), want: `loses the field B`},
		{t: tagged(`json:cents`), want: `malformed, and its key in JSON is "A"`},
		{t: tagged(`json: "cents"`), want: "malformed"},
		{t: tagged(`JSON:"cents"`), want: "malformed"},
		{t: tagged(`db:"c",json:"cents"`), want: "malformed"},
		{t: tagged(`json:"it's"`), want: "malformed"},
		{t: tagged(`json:"cents "`), want: "malformed"},
		{t: tagged(`json:"omitempty"`), want: "malformed"},
		{t: tagged(`json:"-,omitempty"`), want: "malformed"},
		{t: tagged(`json:"cents, string"`), want: "malformed"},
		{t: tagged(`json:"cents,omitEmpty"`), want: "malformed"},

		{t: reflect.TypeFor[map[bool]int](), want: "keys of the type bool", onlyState: true},
		{t: reflect.TypeFor[struct{ S sql.Scanner }](), want: "is an interface", onlyState: true},
		{t: reflect.TypeFor[struct{ Sum big.Int }](), want: "only *big.Int has the method", onlyState: true},
		{t: reflect.TypeFor[*map[string]big.Int](), want: "only *big.Int has the method", onlyState: true},
		{t: reflect.TypeFor[readOnly](), want: "loses the field parsed", onlyState: true},
		{t: reflect.TypeFor[level](), want: "add UnmarshalText", onlyState: true},
	} {
		check := func(kind string, got []string, want string) {
			if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
				t.Errorf("%s as a %s: got %q, want %q", c.t, kind, got, want)
			}
		}
		check("state", OfState(c.t), c.want)
		if c.onlyState {
			c.want = ""
		}
		check("message", OfMessage(c.t), c.want)
	}
}

func TestBothFieldsWithOneKeyAreNamed(t *testing.T) {
	for _, typ := range []reflect.Type{tagged(`json:"id"`, `json:"id"`), reflect.TypeFor[struct {
		base
		other
	}]()} {
		if got := OfMessage(typ); len(got) != 2 || !strings.Contains(got[1], "give each field its own key") {
			t.Errorf("%s: got %q", typ, got)
		}
	}
}

func TestTheWordJSONInTheTagOfAnotherLibraryIsNoMistake(t *testing.T) {
	type event struct {
		Body string `db:"body" validate:"required,json"`
		Size int    `doc:"in json: a number"`
	}
	if problems := OfState(reflect.TypeFor[event]()); len(problems) > 0 {
		t.Error(problems)
	}
}
