package task

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
)

// The tests of both kits count the same 12 rounds for 3,000 entries.
func TestARangeThatContinuesAnotherIsReadAhead(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		w := newMapWorld(t, 0)
		w.change("f/a", puts(0, 3000), false)
		c, rest := w.call("f/a"), mapstate.Range{Span: mapstate.All, Limit: 1, Reverse: reverse}
		var sent []int
		for !rest.IsEmpty() {
			wanted := mapstate.Wanted{Messages: 1, Reads: []mapstate.Read{{Map: "m", Ranges: []mapstate.Range{rest}}}}
			w.check(c.Want(wanted.Append(nil)))
			c.NextRound(nil)
			w.check(c.Complete(w.Get, w.now))
			v := must(mapstate.ParseView(c.AppendStates(nil)[0].Value))
			sent = append(sent, len(v.Entries))
			if reverse {
				rest.Stop = v.Covered[0].Start
			} else {
				rest.Start = v.Covered[0].Stop
			}
		}
		if fmt.Sprint(sent) != "[1 2 5 11 23 47 95 191 383 767 1535 3000]" || !c.HasSurplus() {
			t.Errorf("in reverse: %v: the requests have %v entries, with a surplus: %v", reverse, sent, c.HasSurplus())
		}
	}
}

func TestABatchLearnsWhereAMapOfWindowsEnds(t *testing.T) {
	const to = "g/a"
	stored, later := modelKeys[:len(modelKeys)-1], modelKeys[len(modelKeys)-1]
	for seed := range uint64(20) {
		w := newMapWorld(t, seed)
		w.mapType = mapstate.Type("text", windowtimer.EntryType)
		w.crash()
		for n := w.random.IntN; w.now.Unix() < 1400; w.now = w.now.Add(time.Duration(n(5)) * time.Second) {
			for range n(4) {
				w.stepTransaction()
				w.stepSweep()
			}
			w.task.Deliver(newMessage(address(to), nil, "m"), w.now.UnixMilli())
			c := w.call(to)
			w.check(c.Complete(w.Get, w.now))
			v := must(mapstate.ParseView(c.AppendStates(nil)[0].Value))
			if _, known := v.Lookup(later); !known {
				t.Fatalf("seed %d: the batch would have to ask for a new window: %+v", seed, v)
			}
			if slices.ContainsFunc(stored, func(key string) bool { _, known := v.Lookup(key); return known && w.plainValue(to, key) != nil }) {
				t.Fatalf("seed %d: the view %+v hides an entry of %v", seed, v, w.plain)
			}
			entry := mapstate.Entry{Key: stored[n(len(stored))], Value: [][]byte{nil, []byte("{}")}[n(2)]}
			w.change(to, mapstate.Changes{Clear: n(30) == 0, Entries: []mapstate.Entry{entry}}, false)
		}
	}
}
