package task

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

const undeclaredGrace = 24 * time.Hour

// afterRestart returns a world with five expired entries, whose function has not been called yet.
func afterRestart(t *testing.T) *mapWorld {
	w := newMapWorld(t, 0)
	w.change("g/a", puts(0, 5), false)
	w.idle(1)
	w.crash()
	*w.task.Registry = *states.NewRegistry()
	w.idle(2 * int(entryLife.Seconds()))
	return w
}

func (w *mapWorld) hasEntries(want, wantDates int) {
	w.t.Helper()
	entries, dates := 0, 0
	for _, put := range puts(0, 5).Entries {
		e, exists, err := w.task.States.Entry(address("g/a"), "m", put.Key)
		w.check(err)
		if exists && string(e.Bytes) == "v" {
			entries++
		}
		if !e.Expires.IsZero() {
			dates++
		}
	}
	if entries != want || dates != wantDates {
		w.t.Errorf("there are %d entries and %d dates, want %d and %d", entries, dates, want, wantDates)
	}
}

func TestEntriesStayWhoseExpirationWasRemoved(t *testing.T) {
	w := afterRestart(t)
	w.now, w.read = w.now.Add(2*undeclaredGrace), 0
	w.idle(10)
	if w.read > 0 {
		t.Errorf("the sweep has read %d rows, although it can decide nothing", w.read)
	}
	w.task.Registry.Declare(address("g/a").Type, []protocol.StateSpec{{Name: "m", Type: textMap}})
	if v := w.view("g/a", mapstate.Read{Ranges: []mapstate.Range{{Span: mapstate.All, Limit: 9}}}); len(v.Entries) != 5 {
		t.Errorf("a call sees %d of 5 entries", len(v.Entries))
	}
	w.idle(10)
	w.hasEntries(5, 0)
}

func TestTheEntriesOfAnUndeclaredMapAreSweptADayAfterTheirDates(t *testing.T) {
	w, named := afterRestart(t), ""
	w.task.States.Undeclared = func(_ protocol.TypeName, name string) { named += name }
	w.check(w.call("g/b").Apply(&Effects{}, w.now))
	w.now = w.now.Add(undeclaredGrace - time.Minute)
	w.idle(10)
	w.hasEntries(5, 5)
	if named != "m" {
		t.Errorf("%q is named", named)
	}
	w.idle(60)
	w.hasEntries(0, 0)
}
