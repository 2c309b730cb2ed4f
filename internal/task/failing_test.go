package task

import (
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// parkMany lets so many addresses fail, every second one of another function.
func parkMany(tb testing.TB, count int) (*world, [2]protocol.TypeName) {
	tb.Helper()
	w := newWorld()
	functions := [2]protocol.TypeName{{Namespace: "shop", Name: "cart"}, {Namespace: "shop", Name: "stock"}}
	for i := range count {
		a := protocol.Address{Type: functions[i%2], ID: strconv.Itoa(i)}
		w.task.Deliver(protocol.Envelope{Target: a, Invocation: protocol.AppendIngressInvocation(nil, "t/v", []byte("x"))}, 1000)
		c, err := w.task.Take(new(Call), w.task.Queues.find(a), 1, 1000, w.now)
		if err != nil || c == nil {
			tb.Fatal(c, err)
		}
		c.Failed(w.now.Add(time.Hour))
	}
	w.ready = nil
	return w, functions
}

// The loop has no time to look at all addresses that fail at once: a retry of all makes them ready in the steps that it asks for.
func TestARetryOfAllGoesStepByStep(t *testing.T) {
	w, functions := parkMany(t, 1000)
	if n := w.task.Queues.RetryAll(functions[0]); n != 500 || len(w.ready) > 0 {
		t.Fatalf("%d addresses are to be tried again, %d are ready at once", n, len(w.ready))
	}
	for steps := 1; steps <= 10; steps++ {
		if next := w.task.NextMillis(); next != 1 {
			t.Fatalf("after %d steps the next is at %d", steps-1, next)
		}
		before := len(w.ready)
		if w.task.Queues.Resume(w.millis(), 100); len(w.ready)-before > 100 {
			t.Fatalf("a step of 100 made %d ready", len(w.ready)-before)
		}
	}
	if w.task.Queues.FailingAddressesOf(functions[0]) != 0 || w.task.Queues.FailingAddressesOf(functions[1]) != 500 || len(w.ready) != 500 || w.task.NextMillis() == 1 {
		t.Errorf("%d are ready, %d and %d wait to be retried", len(w.ready), w.task.Queues.FailingAddressesOf(functions[0]), w.task.Queues.FailingAddressesOf(functions[1]))
	}
}

func BenchmarkRetryOfAHundredThousand(b *testing.B) {
	w, functions := parkMany(b, 100_000)
	longest := time.Duration(0)
	step := func(f func()) {
		began := time.Now()
		f()
		longest = max(longest, time.Since(began))
	}
	for b.Loop() {
		step(func() { w.task.Queues.RetryAll(functions[0]) })
		for w.task.NextMillis() == 1 {
			step(func() { w.task.Queues.Resume(w.millis(), 2000) })
		}
	}
	b.ReportMetric(float64(longest.Microseconds())/1000, "ms/longest-step")
}
