package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// clock gives a worker that has effects since a moment, for the rule of when to cut.
func clock(t *testing.T, lines ...string) (w *runningWorker, at func(time.Duration) time.Time) {
	m := loadModule(t, replaced(lines...))
	checked, err := New(Config{Module: m, Brokers: []string{"unused:9092"}, StateDir: "unused"})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Unix(1000, 0)
	w = &runningWorker{Worker: checked, loop: loop{
		messages: router.NewSender(router.SenderConfig{}), now: began,
		next: nextTransaction{since: began, limits: m.Application.Limits, recorder: recorder.New(recorder.Config{})},
	}}
	w.module.set(m)
	return w, func(d time.Duration) time.Time { return began.Add(d) }
}

// fly adds a call that began at a moment.
func (w *runningWorker) fly(at time.Time) {
	var ready *task.Queue
	of := task.New(task.Config{Registry: states.NewRegistry(), Ready: func(q *task.Queue) { ready = q }, Held: func(int64) {}})
	of.Deliver(protocol.Envelope{Target: functionAt("ada"), Invocation: []byte("m")}, 1)
	_, _ = w.dispatcher.Begin(context.Background(), new(dispatch.Call), w.dispatcher.Endpoints()[0], ready, at) // no message is on disk
}

// taskWithMessage returns a task that has a message of another function, and the queue of that message.
func taskWithMessage() (k *task.Task, q *task.Queue) {
	k = task.New(task.Config{Registry: states.NewRegistry(), Ready: func(ready *task.Queue) { q = ready }, Held: func(int64) {}})
	k.Deliver(protocol.Envelope{Target: functionAt("a")}, 0)
	return k, q
}

// beginChain adds a message between functions, which the next cut would make a row of.
func (w *runningWorker) beginChain() {
	k, _ := taskWithMessage()
	w.next.replaceTask(nil, k)
}

// beginBacklog adds an address that waits for its turn.
func (w *runningWorker) beginBacklog() {
	_, q := taskWithMessage()
	w.dispatcher.Ready(q)
}

func TestAYoungCallDelaysACommitOnlyIfThatSavesWork(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		begin      func(*runningWorker)
		lastCut    time.Duration // before the effect; the interval is 100 ms
		wantsAfter time.Duration
	}{
		"nothing else is under way":                {func(*runningWorker) {}, time.Second, 0},
		"the interval is still a lower bound":      {func(*runningWorker) {}, 99 * time.Millisecond, time.Millisecond},
		"a message between functions is under way": {(*runningWorker).beginChain, time.Second, shortestWait},
		"an address waits for its turn":            {(*runningWorker).beginBacklog, time.Second, shortestWait},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			w, at := clock(t, "  id: app", "  id: app\n  commitInterval: 100ms")
			w.next.lastCut = at(-c.lastCut)
			w.fly(at(0))
			c.begin(w)
			if got := max(w.cutTime().Sub(at(0)), 0); got != c.wantsAfter {
				t.Errorf("cut after %v, want %v", got, c.wantsAfter)
			}
		})
	}
}

// A chain is under way. Without calls in flight the cut comes at once; young calls in flight delay it by max(4 ms, 2 × the last commit); old ones, which
// may hang, do not delay it; commitInterval is a lower bound.
func TestACommitWaitsForYoungCallsAndTheInterval(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		inFlight   []time.Duration // began so long before the effect
		lastCommit time.Duration
		interval   string
		lastCut    time.Duration // before the effect
		want       time.Duration // after the effect
	}{
		"an idle line commits at once":                  {lastCommit: 30 * ms, want: 0},
		"a young call delays":                           {inFlight: []time.Duration{ms}, lastCommit: ms, want: 4 * ms},
		"by twice the last commit":                      {inFlight: []time.Duration{0}, lastCommit: 2 * ms, want: 4 * ms},
		"an old call does not":                          {inFlight: []time.Duration{6 * ms}, lastCommit: 30 * ms, want: 0},
		"an old call beside a young one does not count": {inFlight: []time.Duration{time.Minute, ms}, want: 4 * ms},
		"the interval is a lower bound":                 {interval: "100ms", lastCut: 30 * ms, want: 70 * ms},
		"and has passed":                                {interval: "100ms", lastCut: 200 * ms, want: 0},
		"with a young call the later of both":           {inFlight: []time.Duration{ms}, interval: "100ms", lastCut: 99 * ms, want: 4 * ms},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			lines := []string{}
			if c.interval != "" {
				lines = []string{"  id: app", "  id: app\n  commitInterval: " + c.interval}
			}
			w, at := clock(t, lines...)
			w.next.lastCommit, w.next.lastCut = c.lastCommit, at(-c.lastCut)
			w.beginChain()
			for _, before := range c.inFlight {
				w.fly(at(-before))
			}
			if got := max(w.cutTime().Sub(at(0)), 0); got != c.want {
				t.Errorf("cut after %v, want %v", got, c.want)
			}
		})
	}
}

// The only call in flight is young and hangs, and commits are slow: twice the last one are 60 ms. The call is old
// after 5 ms, and then nothing young is in flight: the effects must not wait for the rest of the 60 ms.
func TestACallThatHasGrownOldDelaysNoCommit(t *testing.T) {
	virtual.Test(t, testACallThatHasGrownOldDelaysNoCommit)
}

func testACallThatHasGrownOldDelaysNoCommit(t *testing.T) {
	w, at := clock(t)
	w.next.lastCommit = 30 * time.Millisecond
	w.beginChain()
	w.fly(at(-time.Millisecond))
	if got := w.cutTime().Sub(at(0)); got > youngCall {
		t.Errorf("cut after %v, the call in flight is old after %v", got, youngCall-time.Millisecond)
	}
}

// Nothing to commit, no transaction: an idle worker sends no EndTxn, nor one that is being cut already.
func TestAnIdleWorkerMakesNoTransactions(t *testing.T) {
	virtual.Test(t, testAnIdleWorkerMakesNoTransactions)
}

func testAnIdleWorkerMakesNoTransactions(t *testing.T) {
	l := newLab(t, setting{}, echo)
	l.up()
	l.put("in", 0, idIn(0, 2, 0), "r0")
	l.expect(idIn(0, 2, 0), "1:r0")
	l.settled()
	ended := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn, kmsg.InitProducerID, kmsg.TxnOffsetCommit}, Count: -1, Observe: true})
	<-time.After(1500 * time.Millisecond) // an idle time, longer than the loop sleeps, is what is looked at
	if n := ended.Hits(); n > 0 {
		t.Errorf("%d requests of transactions in an idle time", n)
	}
}

// An address is parked and its message is copied. A retry that fails changes nothing that is not in the changelog.
func TestARetryThatFailsMakesNoTransaction(t *testing.T) {
	virtual.Test(t, testARetryThatFailsMakesNoTransaction)
}

func testARetryThatFailsMakesNoTransaction(t *testing.T) {
	var calls atomic.Int64
	l := newLab(t, setting{partitions: 1}, func(context.Context, *callOf, *reply) error {
		calls.Add(1)
		return errors.New("not today")
	})
	l.up()
	l.put("in", 0, "X", "r0")
	l.until("X is copied", func() bool { return l.groupOffset("in", 0) == 1 })
	ended := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Count: -1, Observe: true})
	before := calls.Load()
	l.until("X was tried again", func() bool { return calls.Load() >= before+2 })
	l.settled()
	if n := ended.Hits(); n > 0 {
		t.Errorf("%d transactions for retries that failed", n)
	}
}
