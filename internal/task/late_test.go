package task

import (
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestLatenessIsCountedThoughTooManyAddressesAreAhead(t *testing.T) {
	w := newOrderedWorld(t, 0)
	var unsure []bool
	w.task.Ordering.ByTime.Late = func(l Late) { unsure = append(unsure, l.Unsure) }
	w.send("g/x", 500, "first")
	times := &w.task.Queues.find(w.to).timing
	for hash := range uint64(mostAhead) {
		times.note(hash, ahead{millis: 900_000}, 0)
	}
	w.drain()
	w.send("g/x", 600, "in order")
	w.drain()
	w.send("h/x", 20, "passed while the address had no queue")
	w.drain()
	w.send("g/x", 800, "in order")
	w.send("g/x", 700, "passed in the queue")
	w.drain()
	if !slices.Equal(unsure, []bool{true, false}) || len(times.ahead) > mostAhead {
		t.Errorf("the reports are unsure: %v, want true and false; %d addresses are kept", unsure, len(times.ahead))
	}
}

// What is written at 100 s expires at 120 s, and the function's backlog has not come so far.
func TestAMessageAheadOfTheBacklogCountsIfItSeesWhatHasExpired(t *testing.T) {
	for name, c := range map[string]struct {
		second       int
		value, reads bool
		want         []int64
	}{
		"a value":               {second: 130, value: true, want: []int64{10_000}},
		"an entry":              {second: 130, reads: true, want: []int64{10_000}},
		"an entry, unread":      {second: 130},
		"before the expiry":     {second: 110, value: true, reads: true},
		"a message of just now": {second: 1000, value: true, reads: true},
	} {
		w := newOrderedWorld(t, 0)
		var got []int64
		w.task.Ordering.ByTime.Late = func(l Late) { got = append(got, l.By) }
		w.to, w.now = address("g/a"), time.Unix(100, 0)
		must(w.task.Registry.Register(w.to.Type, []protocol.StateSpec{{Name: "cart", Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: entryLife}}))
		w.change("g/a", puts(0, 1), false)
		if c.value {
			w.task.States.SetValue(w.to, "cart", state.Value{Type: "t/long"}, w.now)
		}
		w.now = time.Unix(1000, 0)
		w.send("f/x", c.second, "early")
		call := w.next(w.to)
		if c.reads {
			call.ReadMap(mapstate.Read{Map: "m", Keys: []string{"n000000"}})
		}
		w.check(call.Apply(&Effects{}, w.now))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the reports are %v ms, want %v", name, got, c.want)
		}
	}
}
