package operate

import (
	"errors"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

func (*still) Full() bool { return false }

// The command line refuses most of these by itself, but other clients and released programs do not.
func TestAnImportThatWouldDamageAMapIsRefused(t *testing.T) {
	c, s := operated(t)
	books := mapstate.Type("text", "test/book")
	in := control.Import{Values: []control.NewState{
		{Name: "books", Type: books, Key: new("")},
		{Name: "books", Type: "test/book"},
		{Name: "books", Type: books, Key: new(strings.Repeat("k", mapstate.MaxKeyBytes+1))},
		{Name: "books", Type: books, Key: new("a"), Value: make([]byte, c.app.Sizes.Largest()-mapstate.MaxKeyBytes)},
		{Name: "new", Type: books, Value: []byte("a generation")},
		{Name: "new", Type: mapstate.ViewTypeOf(books)},
		{Name: "new", Type: "test/book", Key: new("a")},
		{Name: "new", Type: mapstate.Type("int", "test/book"), Key: new("a")},
	}}
	for i := range in.Values {
		in.Values[i].Address = ada
	}
	done, err := c.Import(t.Context(), in)
	if _, exists, _ := s.task.States.Entry(ada, "books", ""); err != nil || done.Written != 1 || !exists {
		t.Fatalf("%+v, %v; the empty entry exists: %t", done, err, exists)
	}
	for _, left := range done.Left {
		if !errors.Is(left.Err, control.ErrInvalid) {
			t.Errorf("value %d: %v", left.Index, left.Err)
		}
	}
}
