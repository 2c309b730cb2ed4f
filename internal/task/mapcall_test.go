package task

import (
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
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
