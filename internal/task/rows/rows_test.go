package rows

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memstore"
)

func TestARowIsReadWithoutTheStoreUntilItIsCommitted(t *testing.T) {
	var o Overlay
	look := func(when string, want map[string]string) {
		t.Helper()
		for _, key := range []string{"a", "b", "c"} {
			value, known := o.Uncommitted([]byte(key))
			if text, is := want[key]; is != known || known && text != fmt.Sprintf("%s %v", value, value == nil) {
				t.Errorf("%s: %s is %q, known %v, want %q", when, key, value, known, text)
			}
		}
	}
	put := func(key, value string) {
		if value == "" {
			o.Put([]byte(key), nil)
			return
		}
		o.Put([]byte(key), []byte(value))
	}
	put("a", "1")
	put("b", "1")
	rows := o.Cut()
	put("a", "2")
	look("while it runs", map[string]string{"a": "2 false", "b": "1 false"})
	if len(rows) != 2 || string(rows[1].Value) != "1" {
		t.Errorf("the transaction has %q", rows)
	}
	o.Committed()
	put("c", "")
	look("committed, something newer above", map[string]string{"a": "2 false", "c": " true"})
	o.Cut()
	o.Committed()
	look("all is committed", map[string]string{})
}

func TestOfALargeTransactionNothingStaysInMemory(t *testing.T) {
	var o Overlay
	for _, rows := range []int{10_000, 10_000, 1, 1} {
		for i := range 2 * rows {
			o.Put(fmt.Append(nil, i%rows), fmt.Append(nil, i))
		}
		o.Cut()
		for i := range rows + 1 {
			if value, known := o.Uncommitted(fmt.Append(nil, i)); known != (i < rows) || known && string(value) != fmt.Sprint(rows+i) {
				t.Fatalf("row %d of %d is %q, known %v", i, rows, value, known)
			}
		}
		o.Committed()
	}
	if kept := len(o.collecting.index) + len(o.committing.index) + cap(o.collecting.rows) + cap(o.committing.rows); kept > 100 {
		t.Errorf("memory for %d slots and rows stays", kept)
	}
}

func TestMemoryOfRowsIsUsedAgainWithNothingInIt(t *testing.T) {
	var l layer
	for range 3 {
		for i := range 10 {
			l.put(fmt.Append(nil, "key ", i), []byte("value"))
		}
		rows := l.rows
		l.reset()
		if rows[0].Key != nil || rows[9].Value != nil {
			t.Fatal("rows that went keep their bytes")
		}
		if len(l.rows) > 0 || l.bytes != 0 || !slices.Equal(l.index, make([]slot, len(l.index))) {
			t.Fatalf("left: %d rows, %d bytes, index %v", len(l.rows), l.bytes, l.index)
		}
		if l.put([]byte("key"), nil); &l.rows[0] != &rows[0] {
			t.Fatal("the memory is not used again")
		}
		l.reset()
	}
}

func TestTheTopmostRowOfAKeyCounts(t *testing.T) {
	store, a := &memstore.Store{}, protocol.Address{ID: "a"}
	o, key := Overlay{Store: store}, ValueKey(a, "s")
	store.Apply([]state.Row{{Key: key, Value: []byte("stored")}})
	for _, step := range []struct {
		change  func()
		want    string
		touched bool
	}{
		{func() {}, "stored", false},
		{func() { o.Put(key, []byte("new")) }, "new", true},
		{func() { store.Apply(o.Cut()) }, "new", false},
		{func() { o.Put(key, nil) }, "", true},
		{o.Committed, "", true},
	} {
		step.change()
		if got, err := o.Get(key); err != nil || string(got) != step.want || o.IsDeleted(key) != (step.want == "") || o.Touched() != step.touched {
			t.Errorf("the row is %q, want %q; touched: %t; %v", got, step.want, o.Touched(), err)
		}
	}
	store.Err = errors.New("the disk is away")
	if _, err := o.Get(ExpiryKey(a, "s")); !errors.Is(err, store.Err) {
		t.Errorf("got %v, want the error of the store", err)
	}
}

func TestWalksSeeBothLayers(t *testing.T) {
	var o Overlay
	o.StartAt(7)
	for round := 1; round <= 2; round++ {
		o.Cut()
		for _, id := range []string{"a", "b"} {
			o.Put(state.TimerKey(1, o.NextSeq()), state.AppendTimer(nil, state.Timer{Sender: id}))
			o.Put(state.TimerKey(1, o.NextSeq()), nil)
			o.Put(ValueKey(protocol.Address{ID: id}, "s"), []byte("v"))
			o.Put(ExpiryKey(protocol.Address{ID: id}, "s"), nil)
		}
		live := 0
		o.VisitUncommitted(state.KindTimer, func(_, _ []byte) error { live++; return nil })
		if keys := o.UncommittedKeys("a"); len(keys) != 3*round || live != 2*round || o.Seq() != uint64(7+4*round) {
			t.Errorf("round %d: the keys are %q, %d timers are live, and the next number is %d", round, keys, live, o.Seq())
		}
	}
}
