package task

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A rescale by a version that knows no pauses leaves the rows of several old partitions in one, under ids that nobody would choose
// for it today. A function that is resumed has to stay so when the partition is restored again.
func TestAResumedFunctionHasNoPauseLeftAfterAnOldRescale(t *testing.T) {
	fn := protocol.TypeName{Namespace: "shop", Name: "cart"}
	w := newWorld()
	for _, id := range []string{"7", "12"} {
		row := FunctionPause(id, fn, "ann")
		w.disk.put(row.Key, row.Value)
	}
	paused := func() (found bool) {
		if err := w.start(); err != nil {
			t.Fatal(err)
		}
		w.task.FunctionPauses.Visit(func(protocol.TypeName) { found = true })
		return found
	}
	if !paused() || !w.task.FunctionPauses.Set("0", fn, false, "ann") {
		t.Fatal("the function was not paused")
	}
	if err := w.disk.apply(w.task.Cut("w/2", time.UnixMilli(2000)).Rows); err != nil {
		t.Fatal(err)
	}
	if paused() {
		t.Error("the function is paused again")
	}
}

// Functions make up names that are no type names of a module. An address of one can be paused as any other, and its partition is
// restored after that.
func TestAnAddressOfAnyFunctionCanBePaused(t *testing.T) {
	for _, fn := range []protocol.TypeName{{Namespace: "shop", Name: "cart"}, {Namespace: "a/b", Name: "c"}, {Namespace: "a", Name: "b/c"}, {Namespace: "a"}, {Name: "c"}, {}, {Namespace: "%", Name: "\xff"}} {
		w := newWorld()
		a := protocol.Address{Type: fn, ID: "K"}
		w.task.Queues.Pause(a, "ann")
		w.task.FunctionPauses.Set("0", fn, true, "ann")
		if err := w.disk.apply(w.task.Cut("w/2", time.UnixMilli(2000)).Rows); err != nil {
			t.Fatal(err)
		}
		if err := w.start(); err != nil {
			t.Fatal(err)
		}
		if s := w.task.Status(a); !s.Paused || !s.Held {
			t.Errorf("%q: %+v", fn, s)
		}
	}
}

// Paused addresses are listed in the order of all lists, page by page, and a page looks at no more than it shows.
func TestPausedAddressesAreListedInTheirOrder(t *testing.T) {
	w := newWorld()
	var all []protocol.Address
	for _, fn := range []protocol.TypeName{{Namespace: "shop", Name: "cart"}, {Namespace: "b", Name: "wallet"}, {Namespace: "a/b", Name: "c"}} {
		for i := range 500 {
			a := protocol.Address{Type: fn, ID: strconv.Itoa(i)}
			w.task.Queues.Pause(a, "ann")
			all = append(all, a)
		}
	}
	if err := w.disk.apply(w.task.Cut("w/2", time.UnixMilli(2000)).Rows); err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(all, protocol.CompareAddresses)
	keys := slices.Sorted(maps.Keys(w.disk.rows))
	seeks := 0
	scan := func(q state.AddressScan, visit func(protocol.Address) bool) error {
		return q.Walk(func(from []byte) []byte {
			seeks++
			if i, _ := slices.BinarySearch(keys, string(from)); i < len(keys) {
				return []byte(keys[i])
			}
			return nil
		}, visit)
	}
	for after := -1; after < len(all)-1; {
		var q state.AddressScan
		if after >= 0 {
			q.After = &all[after]
		}
		var page []protocol.Address
		seeks = 0
		if err := PausedIn(scan)(q, func(a protocol.Address) bool {
			page = append(page, a)
			return len(page) < 100
		}); err != nil {
			t.Fatal(err)
		}
		if want := all[after+1 : min(after+101, len(all))]; !slices.Equal(page, want) || seeks > 110 {
			t.Fatalf("%d steps for %v, want %v", seeks, page, want)
		}
		after += len(page)
	}
}

// A call is refused because there are too many, and an operator has paused its address meanwhile. Its messages become rows, so that they
// keep no topic from being read on.
func TestTheInputsOfAPausedAddressBecomeRowsAfterARefusal(t *testing.T) {
	w := newWorld()
	s := NewSource("in", 0, [16]byte{1}, state.Progress{})
	w.task.Begin(s)
	a := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: "K"}
	w.task.Arrive(s, 0, []protocol.Envelope{{Target: a, Invocation: protocol.AppendIngressInvocation(nil, "t/v", []byte("x"))}}, 1000)
	c, err := w.task.Take(new(Call), w.task.Queues.find(a), 1, 1000, w.now)
	if err != nil || c == nil {
		t.Fatal(c, err)
	}
	w.task.Queues.Pause(a, "ann")
	c.Rest()
	isPending := func(r state.Row) bool { return r.Key[0] == state.KindPending }
	if rows := w.task.Cut("w/1", time.UnixMilli(2000)).Rows; !slices.ContainsFunc(rows, isPending) {
		t.Errorf("its message has no row: %q", rows)
	}
}
