package task

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

func TestAnExpiredEntryHoldsOnlyLaterMessagesOfItsAddress(t *testing.T) {
	for _, isDeclared := range []bool{true, false} {
		w := newMapWorld(t, 0)
		w.change("g/a", puts(0, 1), false)
		written := w.now
		w.idle(1)
		if !isDeclared {
			w.crash()
			*w.task.Registry = *states.NewRegistry()
		}
		w.check(w.task.Ordering.UseGate(&w.gate, 2))
		w.check(w.task.Ordering.UseBarriers([]bool{true, true}, func(string) bool { return true }, w.now.UnixMilli()))
		w.now = w.now.Add(2 * entryLife)
		for _, c := range []struct {
			to, from string
			after    time.Duration
			held     int
		}{
			{"g/b", "f/x", 2 * entryLife, 0},
			{"g/a", "f/x", entryLife - time.Second, 0},
			{"g/a", "f/x", entryLife + 2*time.Second, 1},
			{"g/a", "f/y", entryLife - time.Second, 1},
			{"g/a", "f/x", entryLife - time.Second, 2}, // It must not overtake the one of its sender.
		} {
			e := newMessage(address(c.to), new(address(c.from)), "m")
			e.Time = written.Add(c.after).UnixMilli()
			w.task.Deliver(e, w.now.UnixMilli())
			if held := w.task.Timers.HeldMessages(e.Target.Type); held != c.held {
				t.Errorf("after %+v, %d messages are held; the map is declared: %v", c, held, isDeclared)
			}
		}
	}
}
