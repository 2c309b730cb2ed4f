package workflow

import "testing"

func TestTheTextOfAResultLeavesOutTheFieldsThatWereNotGiven(t *testing.T) {
	for stored, want := range map[string]string{
		`{"a":1,"@unset":{"b":"}"},"c":{"@unset":{"d":{"@unset":{}}},"e":2}}`: `{"a":1,"c":{"e":2}}`,
		`[{"@unset":{}},{"a\"@unset":1},",\"@unset\":1"]`:                     `[{},{"a\"@unset":1},",\"@unset\":1"]`,
	} {
		if got := (&Message{Type: bareType, Value: []byte(stored)}).Text(); got != want {
			t.Errorf("%s is shown as %s, want %s", stored, got, want)
		}
	}
}
