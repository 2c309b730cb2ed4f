package python

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// captured returns the records that Debezium wrote to the topics with a suffix, each with its id and
// its message. python/tests/test_debezium.py reads them too.
func captured(t *testing.T, suffix string) (records []recordCase) {
	t.Helper()
	text, err := os.ReadFile("../../python/tests/debezium/records.tsv")
	for line := range bytes.Lines(text) {
		cells := bytes.Split(bytes.TrimSpace(line), []byte("\t"))
		c := recordCase{Key: cells[1], Value: cells[2], ID: string(cells[3]), Data: cells[4], Type: "t/A"}
		if c.ID == "" {
			c.Key, c.Fate = nil, "no-key"
		}
		if bytes.HasSuffix(cells[0], []byte(suffix)) {
			records = append(records, c)
		}
	}
	if len(records) == 0 {
		t.Fatalf("no records of %s: %v", suffix, err)
	}
	return records
}

func TestOneWordReadsTheKeysAndValuesOfDebezium(t *testing.T) {
	decoder := decoderOf(t, []byte("{valueType: t/A, valueFormat: debezium, tombstones: null}"))
	for _, c := range captured(t, "") {
		if err := c.check(decoder); err != nil {
			t.Error(err)
		}
	}
}

// readInGo returns what a function of the Go SDK reads from a message.
func readInGo[T any](t *testing.T, message []byte) (got T, err error) {
	typ := statefun.JSON[T]("t/A")
	fn := statefun.Function{Type: "t/f", Invoke: statefun.ByType(statefun.On(typ, func(_ *statefun.Context, value T) error {
		got = value
		return nil
	}))}
	err = statefuntest.New(t, fn).Try(fn.Type.At("x"), statefun.Encoded(typ.Name(), message))
	return got, err
}

type change[Row any] struct{ After Row }

func expectRefusal[T any](t *testing.T, message []byte, want string) {
	t.Helper()
	if got, err := readInGo[T](t, message); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %+v and %v, want an error with %q", got, err, want)
	}
}

func TestEachColumnOfDebeziumHasItsValueInGo(t *testing.T) {
	type thing struct {
		ID, Big        int64
		Price, Free, M json.Number
		TS, TS3, D     time.Time
		T, T0, IV      time.Duration
		U, C           string
		J              any
		B              []byte
		Arr            []int
		Narr           []string
		Flag           bool
	}
	day := func(year int, month time.Month, day int) time.Time {
		return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	}
	noon, things := time.Date(2026, 3, 1, 12, 30, 45, 0, time.UTC), captured(t, "things")
	for i, want := range []thing{{
		ID: 1, Big: 9007199254740993, Price: "19.90", Free: "19.9", M: "12.34", TS: noon.Add(123456 * time.Microsecond), TS3: noon.Add(123 * time.Millisecond),
		D: day(2026, 3, 1), T: 510 * time.Minute, T0: 510 * time.Minute, IV: 30 * time.Minute, U: "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", C: "ab   ",
		J: map[string]any{"a": 1.0}, B: []byte("\x00\xffA"), Arr: []int{1, 2}, Narr: []string{"1.50", "2.25"}, Flag: true,
	}, {
		ID: 2, Price: "-0.05", Free: "100", M: "0.00", TS: day(1970, 1, 2), TS3: day(1970, 6, 15), D: day(1969, 7, 20), T0: time.Minute, IV: 24 * time.Hour,
		C: "     ", J: []any{}, B: []byte{}, Arr: []int{}, Narr: []string{},
	}} {
		if got, err := readInGo[change[thing]](t, things[i].Data); err != nil || !reflect.DeepEqual(got.After, want) {
			t.Errorf("got %+v, %v\nwant %+v", got.After, err, want)
		}
	}
	type finite struct {
		TSTZ time.Time
		F    float32
	}
	if got, err := readInGo[change[finite]](t, things[0].Data); err != nil || !got.After.TSTZ.Equal(noon.Add(-time.Hour)) || got.After.F != 1.1 {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := readInGo[change[struct{ F float64 }]](t, things[1].Data); err != nil || !math.IsNaN(got.After.F) {
		t.Errorf("got %+v, %v, want NaN", got, err)
	}
	expectRefusal[change[finite]](t, things[1].Data, "after.tstz")
}

func TestGoLeavesNoFieldOfDebeziumEmptyByMistake(t *testing.T) {
	tea := captured(t, "prices")[1]
	expectRefusal[change[struct{ Description *string }]](t, tea.Data, "after.description")
	kept := connectjson.WithUnavailableColumns(connectjson.Payload(tea.Value))
	expectRefusal[change[struct{ Description *string }]](t, kept, "after.description")
	if got, err := readInGo[change[struct{ Cents int }]](t, tea.Data); err != nil || got.After.Cents != 500 {
		t.Errorf("a struct without the long columns gets %+v, %v", got, err)
	}
	got, err := readInGo[change[struct{ Tags, UnavailableColumns []string }]](t, tea.Data)
	if err != nil || got.After.Tags != nil || !slices.Equal(got.After.UnavailableColumns, []string{"description", "tags"}) {
		t.Errorf("a struct with the list gets %+v, %v", got, err)
	}
	expectRefusal[change[*struct{ Cents int }]](t, tea.Value, "valueFormat of the topic to debezium")
	if got, err := readInGo[struct{ Payload struct{ Op string } }](t, tea.Value); err != nil || got.Payload.Op != "u" {
		t.Errorf("a struct for the envelope gets %+v, %v", got, err)
	}
}
