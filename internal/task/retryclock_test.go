package task

import (
	"testing"
	"time"
)

func TestAFailingRequestMovesTheBacklogBehindItOnlyByItsFailures(t *testing.T) {
	w := newMapWorld(t, 0)
	w.check(w.task.Ordering.UseGate(&twoLanes{}, 2))
	to, began := address("g/a"), w.now
	c, old := w.call("g/a"), newMessage(to, nil, "of the backlog")
	old.Time = began.Add(-time.Minute).UnixMilli()
	w.task.Deliver(old, w.now.UnixMilli())
	c.CountFailure(time.Time{}, began.Add(time.Second))
	c.Failed(began.Add(3 * time.Second))

	w.now = began.Add(time.Hour) // What exceeds the backoff is a wait for the worker.
	w.task.Queues.Resume(w.now.UnixMilli(), 1)
	for _, want := range []time.Duration{3 * time.Second, -57 * time.Second} {
		c = must(w.task.Take(new(Call), w.task.Queues.find(to), 1, 1<<20, w.now))
		if got := c.Expiry.Of(w.task.Registry.Find(to.Type, "m"), w.now).Sub(began); got != want {
			t.Errorf("a call judges expiry at %v, want %v", got, want)
		}
		w.check(c.Apply(&Effects{}, w.now))
	}
	if len(w.task.Queues.clocks.of) > 0 {
		t.Error("an idle address keeps its clock")
	}
}
