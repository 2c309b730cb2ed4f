package calls

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestCallsWithLargeStatesWaitForMemoryWhileOthersGoOn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const ids, stateBytes, fitting = 30, 200_000, 10 // in 2 MiB
		g := lab.NewGate()
		hang := g.Hanging(func(string) bool { return true }, func(_ context.Context, call *lab.Call, r *lab.Reply) error {
			r.Egress("test/out", "out", call.Target.ID, fmt.Sprint(strings.Count(string(call.States["count"]), "x")))
			return nil
		})
		l := lab.New(t, lab.Setting{Partitions: 1, Module: lab.Limited("readBudget: 2MiB")}, func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			switch string(call.Arguments[0]) {
			case "ask":
				return hang(ctx, call, r)
			case "fill":
				r.Set("count", strings.Repeat("x", stateBytes))
				return nil
			}
			return lab.Echo(ctx, call, r)
		})
		l.Up()
		l.PutMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("k", i), "fill" })
		l.Until("all is committed", func() bool { return l.GroupOffset("in", 0) == ids })
		// The store gets a transaction after Kafka. It has the states when a later one has committed.
		l.Put("in", 0, "later", "r0")
		l.Expect("later", "1:r0")
		l.PutMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("k", i), "ask" })
		l.Until("the budget is used", func() bool { return g.Held() >= fitting })
		l.Put("in", 0, "small", "r0")
		l.Expect("small", "1:r0")
		time.Sleep(3 * time.Second) // The limit of calls rises while they hang.
		if g.Held() != fitting {
			t.Errorf("%d calls hold their states", g.Held())
		}
		g.Open()
		for i := range ids {
			l.Expect(fmt.Sprint("k", i), fmt.Sprint(stateBytes))
		}
	})
}

func TestOnlyAddressesWithLargeUncommittedStatesWaitForTheCommit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const ids, stateBytes, fitting = 20, 200_000, 10 // in 2 MiB
		g := lab.NewGate()
		hang := g.Hanging(func(string) bool { return true }, func(_ context.Context, call *lab.Call, r *lab.Reply) error {
			r.Egress("test/out", "out", call.Target.ID, fmt.Sprint(strings.Count(string(call.States["count"]), "x")))
			return nil
		})
		l := lab.New(t, lab.Setting{Partitions: 1, Module: lab.Limited("readBudget: 2MiB")}, func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			switch string(call.Arguments[0]) {
			case "ask":
				return hang(ctx, call, r)
			case "fill":
				r.Set("count", strings.Repeat("x", stateBytes))
				r.Send(call.Target, "ask")
				return nil
			}
			return lab.Echo(ctx, call, r)
		})
		inFlight := func() (n int) {
			l.Loop(func(w *worker.Owners) { n = w.Dispatcher.Flight() })
			return n
		}
		l.Up()
		l.Settled()
		_, release := l.BlockEndTxn(nil)
		l.PutMany("in", 0, ids, func(i int) (string, string) { return fmt.Sprint("k", i), "fill" })
		l.Until("the budget is used", func() bool { return g.Held() >= fitting })
		time.Sleep(3 * time.Second) // The limit of calls rises while they hang.
		if n := inFlight(); n != fitting+1 {
			t.Errorf("%d calls hold uncommitted states", n)
		}
		release()
		l.Put("in", 0, "small", "r0")
		l.Expect("small", "1:r0")
		g.Open()
		for i := range ids {
			l.Expect(fmt.Sprint("k", i), fmt.Sprint(stateBytes))
		}
	})
}

func TestAnAddressThatMultipliesItsOwnMessagesIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const factor = 320 // Its square is a large backlog.
		g := lab.NewGate("k")
		l := lab.New(t, lab.Setting{Partitions: 1}, func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			for _, a := range call.Arguments {
				if len(a) == 3 {
					return g.Before(ctx, "k")
				}
				for range factor {
					r.Send(call.Target, string(a)+"x")
				}
			}
			return nil
		})
		l.Up()
		l.Put("in", 0, "k", "x")
		l.Until("it is reported", func() bool { return l.IsHindered(control.HindranceMultiplying, "test/f/k sends itself") })
	})
}
