package lenient

import (
	"errors"
	"testing"
)

func TestAFlatRowIsNoDeletionAndAChangeIsNoEmptyRow(t *testing.T) {
	type row struct{ City *string }
	type change struct{ After *row }
	const flat, whole = `{"id":7,"city":"Oslo"}`, `{"op":"d","after":null}`
	for _, c := range []struct {
		text string
		into any
		want error
	}{
		{flat, new(change), errFlatRow}, {whole, new(row), errFlatRow},
		{flat, new(row), nil}, {whole, new(change), nil}, {`{"id":7,"after":1}`, new(row), nil},
	} {
		var got error
		if fault := Unmarshal([]byte(c.text), c.into); fault != nil {
			got = fault.Err
		}
		if !errors.Is(got, c.want) {
			t.Errorf("%s into %T: got %v, want %v", c.text, c.into, got, c.want)
		}
	}
}
