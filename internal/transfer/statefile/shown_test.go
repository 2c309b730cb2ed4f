package statefile

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// exportedAndEdited exports a state, replaces its value unless that is empty, removes its bytes, and imports the line.
func exportedAndEdited(typename, stored, value string) (string, error) {
	v := Value{Address: protocol.Address{Type: protocol.TypeName{Namespace: "n", Name: "f"}, ID: "ada"}, State: "s"}
	v.Value = state.Value{Type: typename, Bytes: []byte(stored)}
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(AppendLine(nil, &v), &keys); err != nil {
		return "", err
	}
	delete(keys, "bytes")
	if value != "" {
		keys["value"] = json.RawMessage(value)
	}
	text, err := json.Marshal(keys)
	if err != nil {
		return "", err
	}
	return importedLine(string(text))
}

func importedLine(text string) (string, error) {
	v, err := newLineReader(strings.NewReader(text)).next()
	if err != nil {
		return "", err
	}
	return string(v.Bytes), nil
}

func TestAnEditedValueIsImportedAsThatValue(t *testing.T) {
	for _, c := range []struct{ typename, stored, value, want string }{
		{"shop/json", `"open"`, `"paid"`, `"paid"`},
		{"shop/json", `"2.50"`, `"3.10"`, `"3.10"`},
		{"shop/json", `"a"`, `"[1]"`, `"[1]"`},
		{"shop/json", `"a"`, `""`, `""`},
		{"shop/json", `"a"`, `7`, `7`},
		{"shop/json", `7`, `"7"`, `"7"`},
		{"shop/json", `[1]`, `null`, `null`},
		{"shop/json", `no JSON`, `"nor this"`, `nor this`},
		{"shop/Step", `"open"`, `"true"`, `"true"`},
		{"shop/note", `open`, `"paid"`, `paid`},
		{"shop/note", `7`, `"seven"`, `seven`},
		{"shop/note", `a`, `"\ud83c\udf75 \\ud800"`, `🍵 \ud800`},
	} {
		if got, err := exportedAndEdited(c.typename, c.stored, c.value); err != nil || got != c.want {
			t.Errorf("%+v is imported as %s, %v", c, got, err)
		}
	}
}

func TestAValueWithoutItsBytesIsImportedAsItWas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		typename := rapid.SampledFrom([]string{"shop/json", "shop/note"}).Draw(t, "type")
		asJSON := rapid.Map(rapid.String(), func(text string) string { return string(quoted(text)) })
		stored := rapid.OneOf(rapid.String(), asJSON, rapid.SampledFrom(oddTexts)).Draw(t, "stored")
		got, err := exportedAndEdited(typename, stored, "")
		if err != nil || got != stored && !sameJSON([]byte(got), []byte(stored)) {
			t.Fatalf("%q is imported as %q, %v", stored, got, err)
		}
	})
}

const lineHead = `{"function":"n/f","id":"ada","state":"s",`

func TestALineWithoutAFormatGivesJSONToATypeThatNeedsIt(t *testing.T) {
	for value, want := range map[string]string{`"paid"`: `"paid"`, `""`: `""`, `"\"paid\""`: `"paid"`, `"{\"a\":1}"`: `{"a":1}`, `[1]`: `[1]`} {
		if got, err := importedLine(lineHead + `"type":"shop/json","value":` + value + `}`); err != nil || got != want {
			t.Errorf("%s is imported as %s, %v", value, got, err)
		}
	}
}

func TestAValueThatAnImportWouldChangeIsRefused(t *testing.T) {
	for rest, want := range map[string]string{
		`"type":"shop/json","value":"{\"a\":1"}`:                              "not valid JSON",
		`"type":"shop/json","value":"a","valueFormat":"xml"}`:                 "use json or text",
		`"type":"shop/json","value":"7","valueFormat":"json","bytes":"Nw=="}`: "but bytes say 7",
		`"type":"io.statefun.types/string","value":"Gr` + "\xfc" + `n"}`:      "not UTF-8",
		`"type":"io.statefun.types/string","value":"\ud83c"}`:                 "half of a surrogate pair",
		`"type":"io.statefun.types/string","value":"\udf75\ud83c"}`:           "half of a surrogate pair",
	} {
		if got, err := importedLine(lineHead + rest); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is imported as %q, %v", rest, got, err)
		}
	}
}

func TestATextInParquetIsImportedAsJSONWithItsQuotesOrWithout(t *testing.T) {
	type row struct {
		Function string `parquet:"function"`
		ID       string `parquet:"id"`
		State    string `parquet:"state"`
		Type     string `parquet:"type"`
		Value    string `parquet:"value"`
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, []row{{"n/f", "ada", "s", "shop/json", `"paid"`}, {"n/f", "bob", "s", "shop/json", `paid`}}); err != nil {
		t.Fatal(err)
	}
	got, err := readAll(t.Context(), file.Bytes())
	if err != nil || len(got) != 2 || string(got[0].Bytes) != `"paid"` || string(got[1].Bytes) != `"paid"` {
		t.Errorf("read as %+v, %v", got, err)
	}
}
