package worker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/module"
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
	text := replaced("  id: app", fmt.Sprintf("  id: app\n  limits: {transactionEffects: %d}", effects))
	l := newLab(t, setting{partitions: 1, module: text}, func(_ context.Context, call *callOf, r *reply) error {
		for _, a := range call.arguments {
			switch value := string(a); value {
			case "plan":
				r.delay(functionAt("reminder "+call.target.ID), "due", int(time.Hour.Milliseconds()), "")
			case "due":
				reminded.Add(1)
			}
		}
		r.egress("test/out", "out", call.target.ID, "done")
		return nil
	})
	l.up()
	for i := range reminders {
		l.put("in", 0, fmt.Sprint("P", i), "plan")
	}
	l.until("the delayed messages are scheduled", func() bool { return len(l.outputs()) == reminders })
	l.settled()
	blocked, release := l.blockEndTxn(nil)
	l.put("in", 0, "A", "x")
	<-blocked
	for i := range records {
		l.put("in", 0, fmt.Sprint("B", i), "x")
	}
	l.until("it is full", func() (full bool) {
		l.loop(func(w *runningWorker) { full = w.next.full() })
		return full
	})
	collected := func() (n int) {
		l.loop(func(w *runningWorker) { n, _ = w.next.size() })
		return n
	}
	ordinary := collected()
	// The clock is turned once: a message that is fired stays so.
	l.jump(2 * time.Hour)
	l.until("a delayed message has come", func() bool { return reminded.Load() > 0 })
	l.until("its effects are collected", func() bool { return collected() > ordinary })
	if n := reminded.Load(); n == reminders {
		t.Error("all delayed messages have come: nothing bounds a transaction of them")
	}
	release()
	l.until("all that is due is done", func() bool {
		l.jump(2 * time.Hour)
		return reminded.Load() == reminders && len(l.outputs()) == 2*reminders+records+1
	})
}

// 300 addresses wait for their turn, and the last of them gets a delayed message that is due. It does not wait for the others.
func TestAnAddressWithWhatIsDueDoesNotWaitForAllOthers(t *testing.T) {
	virtual.Test(t, testAnAddressWithWhatIsDueDoesNotWaitForAllOthers)
}

func testAnAddressWithWhatIsDueDoesNotWaitForAllOthers(t *testing.T) {
	const ids = 300
	g := newGate("first")
	var mu sync.Mutex
	calls, came := 0, 0
	text := replaced("  id: app", "  id: app\n  limits: {inFlight: 1}")
	l := newLab(t, setting{partitions: 1, module: text}, g.behind(func(_ context.Context, call *callOf, r *reply) error {
		mu.Lock()
		defer mu.Unlock()
		calls++
		for _, a := range call.arguments {
			switch string(a) {
			case "plan":
				r.delay(call.target, "due", int(time.Hour.Milliseconds()), "")
			case "due":
				came = calls
			}
		}
		r.egress("test/out", "out", call.target.ID, "done")
		return nil
	}))
	l.up()
	last := fmt.Sprint("k", ids-1)
	l.put("in", 0, last, "plan")
	l.until("the delayed message is scheduled", func() bool { return len(l.outputs()) == 1 })
	l.settled()
	l.put("in", 0, "first", "x")
	l.until("a call is in flight", func() bool { return g.held() == 1 })
	l.putMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("k", i), "x" })
	l.until("all wait", func() bool { return l.metric("statefun_endpoint_ready_addresses") == ids })
	l.jump(2 * time.Hour)
	g.open()
	l.until("all are done", func() bool { return len(l.outputs()) == ids+1 })
	mu.Lock()
	defer mu.Unlock()
	if came == 0 || came > ids/10 {
		t.Errorf("what is due came with call %d of %d", came, calls)
	}
}

// chained is a transaction in which chains have begun: so many of their messages wait, and so many are done.
func chained(t *testing.T, begun, waiting, done int) *nextTransaction {
	var ready *task.Queue
	of := task.New(task.Config{Registry: states.NewRegistry(), Ready: func(q *task.Queue) { ready = q }, Held: func(int64) {}})
	for range waiting + done {
		of.Deliver(protocol.Envelope{Target: functionAt("a"), Invocation: protocol.AppendIngressInvocation(nil, "test/v", nil)}, 1)
	}
	if done > 0 {
		call, err := of.Take(new(task.Call), ready, done, 1<<30, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := call.Apply(&task.Effects{}, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	return &nextTransaction{limits: module.Limits{TransactionEffects: 20000}, tasks: []*task.Task{of}, begun: begun, since: time.Unix(1000, 0)}
}

func TestACutWaitsOnlyForABacklogOfChainsThatGetDone(t *testing.T) {
	virtual.Test(t, testACutWaitsOnlyForABacklogOfChainsThatGetDone)
}

func testACutWaitsOnlyForABacklogOfChainsThatGetDone(t *testing.T) {
	for name, c := range map[string]struct {
		begun, waiting, done int
		want                 time.Duration
	}{
		"a slow function":               {5000, 5000, 0, 0},
		"a slow one beside a quick one": {5000, 5000, 40, time.Millisecond},
		"a steady load":                 {5000, 500, 4500, 0},
		"messages that go round":        {0, 4000, 8000, 0},
		"a backlog":                     {5000, 2500, 4000, 100 * time.Millisecond},
		"a long backlog":                {5000, 2500, 12000, longestChainWait},
	} {
		e := chained(t, c.begun, c.waiting, c.done)
		if got := max(e.waitForChainsUntil(e.since.Add(time.Second)).Sub(e.since), 0); got != c.want {
			t.Errorf("%s: the cut waits for %v, want %v", name, got, c.want)
		}
	}
	e := chained(t, 5000, 2500, 12000)
	if first, later := e.waitForChainsUntil(e.since), e.waitForChainsUntil(e.since.Add(time.Second)); first.Sub(e.since) != chainStall || !later.Equal(first) {
		t.Errorf("the cut waits for %v, and then for %v, although no message gets done", first.Sub(e.since), later.Sub(e.since))
	}
}

func TestChainsWaitUntilOthersAreDoneOrRows(t *testing.T) {
	virtual.Test(t, testChainsWaitUntilOthersAreDoneOrRows)
}

func testChainsWaitUntilOthersAreDoneOrRows(t *testing.T) {
	if chained(t, 0, 5000, 0).fullOfChains() {
		t.Error("a fan-out keeps all chains from beginning")
	}
	if chained(t, 5000, 2000, 3000).fullOfChains() {
		t.Error("no chain begins although most are done")
	}
	e := chained(t, 5000, 3000, 2000)
	if !e.fullOfChains() {
		t.Error("more chains begin although 3,000 messages are under way")
	}
	if e.tasks[0].Cut("t", time.Now()); e.chains() != (chains{}) {
		t.Errorf("after the cut there are %+v", e.chains())
	}
}

func TestBulkTakesAboutAsLongAsAnOrdinaryCommit(t *testing.T) {
	t.Parallel()
	for usual, want := range map[time.Duration]int{time.Millisecond: leastBulk, 40 * time.Millisecond: 40 * bulkPerMilli} {
		var b bulk
		for range 10 * usualOf {
			b.committed(0, usual)
			b.committed(80*bulkPerMilli, usual+80*time.Millisecond) // a full one of a function that was alone
		}
		b.bytes = want - want/8
		if b.full() {
			t.Errorf("commits take %v: full with %d bytes, want %d", usual, b.bytes, want)
		}
		if b.bytes = want; !b.full() {
			t.Errorf("commits take %v: not full with %d bytes", usual, b.bytes)
		}
	}
}
