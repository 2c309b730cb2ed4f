package task

import (
	"slices"
	"testing"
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
