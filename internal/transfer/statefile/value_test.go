package statefile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	_ "github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

// texts are names and ids as they come: text, bytes that are none, and nothing.
func texts(t *rapid.T, name string) string {
	return rapid.OneOf(rapid.String(), rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 40), func(b []byte) string { return string(b) })).Draw(t, name)
}

// oddTexts are values of users' own types that JSON has several spellings for, or none.
var oddTexts = []string{
	`{"a": 1, "a": 2}`, `{ }`, `[1, 2]`, `"x"`, `"a<b>&\u2028"`, `"\ud800"`, ` 5 `, "\n", "null", " null ", "true", "NaN", "1e400", "-0", "1.0", "12345678901234567890", `"\u00e9"`, `"\/"`, `""`, `"5"`, "5\n5", "\"a\tb\"", "\u2028", "\ufeff{}",
}

func readAll(ctx context.Context, file []byte) ([]Value, error) {
	return readFrom(ctx, bytes.NewReader(file))
}

// readFrom reads a file as an import does.
func readFrom(ctx context.Context, from io.Reader) (all []Value, err error) {
	for batch := range newLineReader(from).ahead(ctx) {
		for _, p := range batch {
			if errors.Is(p.err, io.EOF) {
				return all, nil
			}
			if p.err != nil {
				return all, p.err
			}
			all = append(all, *p.value)
		}
	}
	return all, ctx.Err()
}

func TestValuesComeBackAsTheyWere(t *testing.T) {
	t.Parallel()
	t.Run("lines", func(t *testing.T) { comeBack(t, Lines) })
	t.Run("Parquet", func(t *testing.T) { comeBack(t, Parquet) })
}

func comeBack(t *testing.T, f Format) {
	t.Helper()
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var want []Value
		var file bytes.Buffer
		w := f.writer(&file)
		version := rapid.IntRange(fileVersion, entriesVersion).Draw(t, "version")
		if err := w.begin(&Header{Version: version, Application: "app"}); err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(0, 20).Draw(t, "values") {
			v := Value{Address: protocol.Address{Type: protocol.TypeName{Namespace: "n", Name: "f"}, ID: texts(t, "id")}, State: "s" + texts(t, "state")}
			v.Type = rapid.SampledFrom([]string{values.String, values.Int, values.Long, values.Float, values.Double, values.Bool, "shop/cart", "t\xff"}).Draw(t, "type")
			v.Bytes = rapid.OneOf(rapid.SliceOfN(rapid.Byte(), 0, 200), rapid.Map(rapid.SampledFrom(oddTexts), func(text string) []byte { return []byte(text) })).Draw(t, "bytes")
			if rapid.Bool().Draw(t, "proper") && values.IsWrapped(v.Type) {
				v.Bytes, _ = values.Encode(v.Type, rapid.SampledFrom([]string{"1", "true", "0"}).Draw(t, "text"))
			}
			if v.Bytes == nil {
				v.Bytes = []byte{}
			}
			if rapid.Bool().Draw(t, "expires") {
				v.Expires = time.UnixMilli(rapid.Int64Range(0, 253402300799999).Draw(t, "at")).UTC()
			}
			if version == entriesVersion && rapid.Bool().Draw(t, "entry") {
				makeEntry(t, &v)
			}
			want = append(want, v)
			if err := w.put(&v); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.end(); err != nil {
			t.Fatal(err)
		}
		got, err := readAll(context.Background(), file.Bytes())
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %#v, %v\nwant %#v", got, err, want)
		}
	})
}

// Lines that people or other programs write have values and no bytes, and times in many forms.
func TestLinesOfOtherProgramsAreUnderstood(t *testing.T) {
	at := time.Date(2026, 12, 31, 23, 59, 59, 5e6, time.UTC)
	encoded := func(typename, text string) []byte {
		b, err := values.Encode(typename, text)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for text, want := range map[string]Value{
		`"type":"io.statefun.types/int","value":7`:                                          {Value: state.Value{Type: values.Int, Bytes: encoded(values.Int, "7")}},
		`"type":"io.statefun.types/long","value":"9007199254740993"`:                        {Value: state.Value{Type: values.Long, Bytes: encoded(values.Long, "9007199254740993")}},
		`"type":"io.statefun.types/string","value":"7","other":[1]`:                         {Value: state.Value{Type: values.String, Bytes: encoded(values.String, "7")}},
		`"Type":"shop/cart","VALUE":{"a": 1},"expires":"2026-12-31 23:59:59.005"`:           {Value: state.Value{Type: "shop/cart", Bytes: []byte(`{"a": 1}`)}, Expires: at},
		`"type":"shop/note","value":"no JSON","expires":1798761599005`:                      {Value: state.Value{Type: "shop/note", Bytes: []byte("no JSON")}, Expires: at},
		`"type":"shop/note","value":"","bytes":"","expires":"2027-01-01T00:59:59.005+0100"`: {Value: state.Value{Type: "shop/note", Bytes: []byte{}}, Expires: at},
	} {
		want.Address, want.State = protocol.Address{Type: protocol.TypeName{Namespace: "n", Name: "f"}, ID: "ada"}, "s"
		got, err := newLineReader(strings.NewReader("\ufeff{\"function\":\"n/f\",\"id\":\"ada\",\"state\":\"s\"," + text + "}\r\n")).next()
		if err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("%s:\n got %+v, %v\nwant %+v", text, got, err, want)
		}
	}
	for _, text := range []string{`{}`, `{"function":"n/f","state":"s","type":"t/t"}`, `{"function":"n/f","state":"s","type":"io.statefun.types/int","value":"x"}`,
		`{"function":"n/f","state":"s","type":"t/t","value":1,"expires":"soon"}`, `{"export":{"version":99}}`} {
		if v, err := newLineReader(strings.NewReader(text)).next(); err == nil || !strings.Contains(err.Error(), "line 1") {
			t.Errorf("%s is read as %+v, %v", text, v, err)
		}
	}
}

// Plain lines are read in another way than the others.
func TestPlainLinesAreReadAsJSON(t *testing.T) {
	head := `{"function":"n/f","id":"ada","state":"s","type":"t/u"`
	for text, plain := range map[string]bool{
		head + `,"value":7,"bytes":"DQ=="}`: true, head + `,"value":"x"}`: true, head + `,"value":true,"bytes":""}`: true, head + `}`: true,
		head + `,"value":{"a":1},"bytes":"DQ==","expires":"2026-12-31T23:59:59.005Z"}`: true,
		head + `,"value":"a,b","bytes":"DQ=="}`:                                        false, head + `,"value":{"a":1,"b":2}}`: false, head + `,"value":"\u0041"}`: true,
		head + `,"value":07}`: false, head + `,"value":}`: false, head + `,"value":`: false, head + `,"bytes":"D"}`: false, head + `,"bytes":"DQ=="}}`: false, head + `,"bytes":"DQ=="`: false,
		head + `,"expires":5}`: false, head + `,"expires":"2026-12-31"}`: false, `{"function":"é/f"}`: false, `{"id":"ada"}`: false, head + ` }`: false,
	} {
		if got := sameAsJSON(t, []byte(text)); got != plain {
			t.Errorf("%s: plain is %v", text, got)
		}
	}
}

// sameAsJSON reports whether a line is plain; then it must be what json.Unmarshal makes of it.
func sameAsJSON(t *testing.T, text []byte) bool {
	t.Helper()
	var quick, slow line
	if !quick.parse(text) {
		return false
	}
	if err := json.Unmarshal(text, &slow); err != nil || !reflect.DeepEqual(quick, slow) {
		t.Errorf("%s is read as %+v, but is %+v, %v", text, quick, slow, err)
	}
	return true
}

func FuzzLine(f *testing.F) {
	f.Add([]byte(`{"function":"n/f","id":"ada","state":"s","type":"io.statefun.types/int","value":7,"bytes":"DQcAAAA=","expires":"2026-12-31T23:59:59.000Z"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		sameAsJSON(t, text)
		v, err := newLineReader(bytes.NewReader(text)).next()
		if err != nil {
			return
		}
		var again bytes.Buffer
		w := newLineWriter(&again)
		if err := errors.Join(w.put(v), w.out.Flush()); err != nil {
			t.Fatal(err)
		}
		if back, err := newLineReader(&again).next(); err != nil || !back.Expires.Equal(v.Expires.Truncate(time.Millisecond)) || !bytes.Equal(back.Bytes, v.Bytes) || back.Address != v.Address {
			t.Fatalf("%+v became %+v, %v", v, back, err)
		}
	})
}
