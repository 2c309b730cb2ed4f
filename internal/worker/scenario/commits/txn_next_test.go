package commits

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A commit does not end, and what others have done meanwhile fills the next transaction. A delayed message that is due comes to
// its function all the same, and its answer is applied. Of very many only so many do that a transaction has an end.
func TestWhatIsDueFindsRoomInAFullTransaction(t *testing.T) {
	virtual.Test(t, testWhatIsDueFindsRoomInAFullTransaction)
}

func testWhatIsDueFindsRoomInAFullTransaction(t *testing.T) {
	const effects, reminders, records = 100, 200, 300
	var reminded atomic.Int64
	text := lab.Replaced("  id: app", fmt.Sprintf("  id: app\n  limits: {transactionEffects: %d}", effects))
	l := lab.New(t, lab.Setting{Partitions: 1, Module: text}, func(_ context.Context, call *lab.Call, r *lab.Reply) error {
		for _, a := range call.Arguments {
			switch value := string(a); value {
			case "plan":
				r.Delay(call.Target, "due", int(time.Hour.Milliseconds()), "")
			case "due":
				reminded.Add(1)
			}
		}
		r.Egress("test/out", "out", call.Target.ID, "done")
		return nil
	})
	l.Up()
	for i := range reminders {
		l.Put("in", 0, fmt.Sprint("P", i), "plan")
	}
	l.Until("the delayed messages are scheduled", func() bool { return len(l.Outputs()) == reminders })
	l.Settled()
	blocked, release := l.BlockEndTxn(nil)
	l.Put("in", 0, "A", "x")
	<-blocked
	for i := range records {
		l.Put("in", 0, fmt.Sprint("B", i), "x")
	}
	l.Until("it is full", func() (full bool) {
		l.Loop(func(w *worker.Owners) { full = w.Next.Full() })
		return full
	})
	collected := func() (n int) {
		l.Loop(func(w *worker.Owners) { n, _ = w.Next.Size() })
		return n
	}
	ordinary := collected()
	// The clock is turned once: a message that is fired stays so.
	l.Jump(2 * time.Hour)
	l.Until("a delayed message has come", func() bool { return reminded.Load() > 0 })
	l.Until("its effects are collected", func() bool { return collected() > ordinary })
	if n := reminded.Load(); n == reminders {
		t.Error("all delayed messages have come: nothing bounds a transaction of them")
	}
	release()
	l.Until("all that is due is done", func() bool {
		l.Jump(2 * time.Hour)
		return reminded.Load() == reminders && len(l.Outputs()) == reminders+records+1
	})
}

// 300 addresses wait for their turn, and the last of them gets a delayed message that is due. It does not wait for the others.
func TestAnAddressWithWhatIsDueDoesNotWaitForAllOthers(t *testing.T) {
	virtual.Test(t, testAnAddressWithWhatIsDueDoesNotWaitForAllOthers)
}

func testAnAddressWithWhatIsDueDoesNotWaitForAllOthers(t *testing.T) {
	const ids = 300
	g := lab.NewGate("first")
	var mu sync.Mutex
	calls, came := 0, 0
	text := lab.Replaced("  id: app", "  id: app\n  limits: {inFlight: 1}")
	l := lab.New(t, lab.Setting{Partitions: 1, Module: text}, g.Behind(func(_ context.Context, call *lab.Call, r *lab.Reply) error {
		mu.Lock()
		defer mu.Unlock()
		calls++
		for _, a := range call.Arguments {
			switch string(a) {
			case "plan":
				r.Delay(call.Target, "due", int(time.Hour.Milliseconds()), "")
			case "due":
				came = calls
			}
		}
		r.Egress("test/out", "out", call.Target.ID, "done")
		return nil
	}))
	l.Up()
	last := fmt.Sprint("k", ids-1)
	l.Put("in", 0, last, "plan")
	l.Until("the delayed message is scheduled", func() bool { return len(l.Outputs()) == 1 })
	l.Settled()
	l.Put("in", 0, "first", "x")
	l.Until("a call is in flight", func() bool { return g.Held() == 1 })
	l.PutMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("k", i), "x" })
	l.Until("all wait", func() bool { return l.Metric("statefun_endpoint_ready_addresses") == ids })
	l.Jump(2 * time.Hour)
	g.Open()
	l.Until("all are done", func() bool { return len(l.Outputs()) == ids+1 })
	mu.Lock()
	defer mu.Unlock()
	if came == 0 || came > ids/10 {
		t.Errorf("what is due came with call %d of %d", came, calls)
	}
}
