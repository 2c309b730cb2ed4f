package calls

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// deaf is a function that ignores its context, and hangs at the message "hang" until it is released.
type deaf struct {
	hanging  atomic.Int64
	released chan struct{}
	release  func()
}

func newDeaf(t *testing.T, keys ...string) (*deaf, *lab.Lab) {
	d := &deaf{released: make(chan struct{})}
	d.release = sync.OnceFunc(func() { close(d.released) })
	l := lab.New(t, lab.Setting{Partitions: 1, Module: lab.EndpointWith(keys...)}, func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
		if string(call.Arguments[0]) == "hang" {
			d.hanging.Add(1)
			defer d.hanging.Add(-1)
			<-d.released
		}
		return lab.Echo(ctx, call, r)
	})
	t.Cleanup(d.release)
	e := &l.Module.Endpoints[0]
	e.Transport, e.URLPathTemplate = module.Transport{Kind: module.TransportInProcess, Call: time.Second}, ""
	l.Up()
	return d, l
}

const stillRuns = "still runs after its call has failed"

func TestACallThatIgnoresItsTimeOutFailsAndItsLateAnswerHasNoEffect(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d, l := newDeaf(t, "onFailure: dead-letter")
		offset := l.Put("in", 0, "k", "hang")
		l.Until("the message is given up", func() bool { return l.GroupOffset("in", 0) == offset+1 })
		letters := l.Read("app-dead-letter")
		if len(letters) != 1 || !strings.Contains(fmt.Sprintf("%s", letters[0].Headers), deadletter.HeaderReason+" call-timeout") {
			t.Fatalf("the dead letters are %v", letters)
		}
		if !l.IsHindered(control.HindranceSlowCall, "test/f/k "+stillRuns) {
			t.Error("the status does not name the abandoned code")
		}
		l.Put("in", 0, "k", "r1")
		l.Expect("k", "1:r1")
		d.release()
		l.Until("the code has ended", func() bool { return !l.IsHindered(control.HindranceSlowCall, stillRuns) })
		l.Put("in", 0, "k", "r2")
		l.Expect("k", "1:r1", "2:r2")
	})
}

func TestCallsThatHangInAllPlacesMakeRoomAtTheirTimeOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const ids = 1100 // more than limits.inFlight
		d, l := newDeaf(t, "onFailure: skip")
		l.PutMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("bad", i), "hang" })
		l.Put("in", 0, "good", "r0")
		l.Until("all were called", func() bool { return d.hanging.Load() == ids })
		l.Expect("good", "1:r0")
	})
}

func TestRetriesWaitForAbandonedCodeAndGoOnWhenItEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d, l := newDeaf(t)
		l.Put("in", 0, "k", "hang")
		for n := range 5 {
			l.Until("one more call has failed", func() bool {
				return l.Metric("statefun_invoker_failures_total", "function", "test/f", "kind", "call-timeout") > float64(n)
			})
		}
		if n, failing := d.hanging.Load(), l.Metric("statefun_worker_parked_addresses"); n != 3 || failing != 1 {
			t.Errorf("%d copies run, and %v addresses are parked", n, failing)
		}
		d.release()
		l.Expect("k", "1:hang")
	})
}

func TestAnAddressThatEndsItsGoroutineIsListedAsFailing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{Partitions: 1}, func(context.Context, *lab.Call, *lab.Reply) error {
			runtime.Goexit()
			return nil
		})
		l.Up()
		l.Put("in", 0, "k", "r0")
		l.Says("parked", "test/f/k")
		l.Until("it is listed", func() bool { return l.Metric("statefun_function_failing_addresses", "function", "test/f") == 1 })
	})
}
