package mapguess

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var awkwardTexts = []string{"", "id", `"`, `\`, `\"`, `":`, "{[", "]},", "é😀", "<\n", "-1"}

func randomValue(random *rand.Rand, depth int) any {
	text := func() string { return awkwardTexts[random.IntN(len(awkwardTexts))] }
	if depth == 0 {
		return []any{text(), text(), int64(random.Uint64()), 1.5e+30, true, nil}[random.IntN(6)]
	}
	list, object := []any{}, map[string]any{}
	for range random.IntN(4) {
		item := randomValue(random, random.IntN(depth))
		list, object[text()] = append(list, item), item
	}
	return []any{list, object}[random.IntN(2)]
}

// plainScan lists what a scan visits, from a value that is not encoded.
func plainScan(value any, at path, depth int) (visits []string) {
	if depth > deepest {
		return nil
	}
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			visits = append(visits, plainScan(item, at, depth+1)...)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			quoted, _ := json.Marshal(name)
			visits = append(visits, plainScan(name, at.with(namesOfObject), depth+1)...)
			visits = append(visits, plainScan(v[name], at.named(quoted[1:len(quoted)-1]), depth+1)...)
		}
	case string, int64, float64:
		visits = []string{fmt.Sprintln(at, v)}
	}
	return visits
}

func TestAScanOfRandomJSONVisitsWhatWasEncoded(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 0))
	for range 1000 {
		value := randomValue(random, 5)
		for range random.IntN(deepest + 1) {
			value = map[string]any{"deep": value, "later": "text"}
		}
		compact, _ := json.Marshal(value)
		indented, _ := json.MarshalIndent(value, "\r", "\t")
		for _, message := range [][]byte{compact, indented} {
			var got []string
			asJSON.scan(message, func(at path, v scalar) bool {
				text, _ := v.text()
				got = append(got, fmt.Sprintln(at, text))
				return true
			})
			if want := plainScan(value, top, 0); !slices.Equal(got, want) {
				t.Fatalf("%s:\n got %q\nwant %q", message, got, want)
			}
		}
	}
}

func TestAScanOfAnyBytesEndsWhenItIsTold(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 0))
	pieces := append(strings.Split("{}[]\"\\:, 7\x00\x01\x02\x08\x09\x0a\x0d\x12\xff", ""), `"a"`, `\u`, strings.Repeat("[", deepest))
	for range 20_000 {
		var message []byte
		for range random.IntN(24) {
			message = append(message, pieces[random.IntN(len(pieces))]...)
		}
		for f := range formats {
			left := 1 + random.IntN(6)
			ended := !f.scan(message, func(_ path, v scalar) bool {
				v.text()
				left--
				return left > 0
			})
			if left < 0 || ended != (left == 0) {
				t.Fatalf("%q in format %d: %d visits are left, and the scan was ended: %t", message, f, left, ended)
			}
		}
	}
}
