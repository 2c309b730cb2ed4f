package ingress

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTheCheckOfJSONAgreesWithTheStandardLibrary(t *testing.T) {
	agree := func(text []byte) {
		if err := checkJSON(text); (err == nil) != json.Valid(text) {
			t.Fatalf("%.80q: %v", text, err)
		}
	}
	for _, depth := range []int{deepestJSON, deepestJSON + 1} {
		agree([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)))
	}
	const letters = "{}[]\",:\\/u019eE+-. \t\n\f\x00\x1f\x7ftfnN"
	samples := []string{`{"a":[1,-0.5e+3,true,false,null],"b\n\u00e9":{}}`, `[[],{"é":""}]`, `-10.0E1`, ` "x" `}
	random := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		text := []byte(samples[random.IntN(len(samples))])
		for range 1 + random.IntN(3) {
			at := random.IntN(len(text))
			text = slices.Replace(text, at, at+random.IntN(2), []byte{letters[random.IntN(len(letters))]}[:random.IntN(2)]...)
		}
		agree(text)
	}
}
