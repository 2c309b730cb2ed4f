package statefile

import (
	"bytes"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// makeEntry turns a state into an entry. Some keys are not of their type.
func makeEntry(t *rapid.T, v *Value) {
	types := rapid.SliceOfN(rapid.SampledFrom([]string{mapkey.Text, mapkey.Int, mapkey.Time}), 1, 3).Draw(t, "key type")
	text := rapid.Map(rapid.OneOf(rapid.StringN(0, 10, 40), rapid.SampledFrom(oddTexts)), strings.NewReplacer("\x00", "", "\x01", "").Replace)
	generators := map[string]*rapid.Generator[any]{
		mapkey.Text: text.AsAny(), mapkey.Int: rapid.Int64().AsAny(), mapkey.Time: rapid.Map(rapid.Int64(), func(n int64) any { return time.Unix(0, n) }),
	}
	var parts []any
	for _, partType := range types {
		parts = append(parts, generators[partType].Draw(t, "part"))
	}
	keyType := strings.Join(types, ",")
	key, err := mapkey.Encode(keyType, parts...)
	if err != nil {
		t.Fatal(err)
	}
	v.Type, v.Key = mapstate.Type(keyType, v.Type), new(rapid.OneOf(rapid.Just(key), text).Draw(t, "key"))
}

func readEntry(fields string) (*Value, error) {
	return newLineReader(strings.NewReader(`{"function":"n/f","id":"ada","state":"s",` + fields + `,"value":1}`)).next()
}

func TestKeysOfOtherProgramsAreUnderstood(t *testing.T) {
	for fields, want := range map[string]string{
		`"key":-7,"keyType":"int"`:                           "-7",
		`"key":7,"keyType":"text","type":null`:               "7",
		`"key":"2026-01-31T10:00:00+01:00","keyType":"time"`: "2026-01-31T09:00:00Z",
		`"key":[7, "a"],"keyType":"int,text"`:                `[7,"a"]`,
	} {
		if v, err := readEntry(fields + `,"entryType":"t/u"`); err != nil || v.HasOddKey() || v.ShownKey() != want {
			t.Errorf("%s is read as %+v, %v", fields, v, err)
		}
	}
	type row struct {
		Function  string `parquet:"function"`
		ID        string `parquet:"id"`
		State     string `parquet:"state"`
		Key       int64  `parquet:"key"`
		KeyType   string `parquet:"keyType"`
		EntryType string `parquet:"entryType"`
		Value     string `parquet:"value"`
	}
	want, _ := readEntry(`"key":7,"keyType":"int","entryType":"t/u"`)
	if got, err := readAll(t.Context(), written(t, row{"n/f", "ada", "s", 7, "int", "t/u", "1"})); err != nil || !reflect.DeepEqual(got, []Value{*want}) {
		t.Errorf("a Parquet file is read as %+v, %v", got, err)
	}
}

func TestLinesThatAreNoEntriesAreRefused(t *testing.T) {
	const types = `"keyType":"text","entryType":"t/u"`
	for _, c := range [][2]string{
		{types, "needs key, keyType"},
		{`"key":null,` + types, "needs key, keyType"},
		{`"key":"a"`, "needs key, keyType"},
		{`"key":"a","type":"t/u",` + types, "has no type"},
		{`"key":"a","keyType":"int","entryType":"t/u"`, "write an integer"},
		{`"key":"` + strings.Repeat("a", 128) + `",` + types, "may have 127"},
		{`"key":"\u0000",` + types, "without NUL"},
		{`"key":"","binary":{"key":"AA=="},` + types, "without NUL"},
		{`"key":"\ud800",` + types, "not UTF-8"},
		{"\"key\":\"\xff\"," + types, "not UTF-8"},
		{`"type":"statefun.kafka.view[text]t/u"`, "is the type of a map"},
		{`"type":"statefun.kafka.map[text]t/u"`, "cannot export maps"},
		{`"function":"statefun-kafka/maps/n f s 1","type":"map/entry"`, "cannot export maps"},
		{`"function":"statefun-kafka/map-marks/n f s 1","type":"map/entry"`, "cannot export maps"},
	} {
		if v, err := readEntry(c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s is read as %+v, %v; want %q", c[0], v, err, c[1])
		}
	}
}

func TestAParquetFileWithoutEntriesLacksTheirColumns(t *testing.T) {
	if file, _ := parquetFile(t, 1); !bytes.Contains(file, []byte("expires")) || bytes.Contains(file, []byte("keyType")) {
		t.Errorf("the file is %q", file)
	}
}

func TestEntriesThatWaitDoNotReplaceEachOther(t *testing.T) {
	w := &someWorkers{has: map[string]string{}, obstacles: map[string]int{"ada": 1}}
	var lines strings.Builder
	for i, key := range []string{"", "a", "b", "a"} {
		fmt.Fprintf(&lines, `{"function":"t/f","id":"ada","state":"s","key":%q,"keyType":"text","entryType":"t/u","value":%d}`+"\n", key, i)
	}
	report, err := importThrough(t, w, strings.NewReader(lines.String()))
	if want := map[string]string{"ada s": "0", "ada sa": "3", "ada sb": "2"}; err != nil || report.Entries != 4 || !reflect.DeepEqual(w.has, want) {
		t.Errorf("%+v, %v; the workers have %v", report, err, w.has)
	}
}

func TestHeadsAreFoundAfterTheyHaveLeftTheMemory(t *testing.T) {
	store, err := state.Open(state.Options{Dir: t.TempDir(), ApplicationID: "app", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	h := &heads{store: store, partitions: 3, recent: map[valueName]state.Value{}}
	for i := range mostRecentHeads {
		h.set(protocol.Address{ID: fmt.Sprint(i)}, "s", state.Map{Generation: fmt.Sprint(i)}.Head(mapstate.Type("text", "t/u")))
	}
	if err := h.spill(); err != nil || len(h.recent) > 0 {
		t.Fatalf("%d heads are in memory, %v", len(h.recent), err)
	}
	for i := range mostRecentHeads {
		if head, err := h.get(protocol.Address{ID: fmt.Sprint(i)}, "s"); err != nil || string(head.Bytes) != fmt.Sprint(i) {
			t.Fatalf("head %d is %+v, %v", i, head, err)
		}
	}
}
