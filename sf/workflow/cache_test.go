package workflow_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// These tests do without the kit, which replays more than a server does.

// A Chain sleeps again and again, and counts the steps of all its runs and replays.
type Chain struct {
	Begun *int `state:"-"`
}

func (c *Chain) Run(ctx *workflow.Context, steps int64) error {
	log := ctx.Logger()
	for range steps {
		*c.Begun++
		log.Info("step")
		if err := ctx.Sleep(time.Second); err != nil {
			return err
		}
	}
	return nil
}

const chain statefun.TypeName = "lab/chain"

func chainApp(begun *int) *sf.App {
	return sf.New("lab", workflow.Func("chain", Chain{begun}, sf.From[int64]{}))
}

// serveChain returns a harness whose calls go to some processes in turn.
func serveChain(t *testing.T, processes int, begun *int, log *bytes.Buffer) *statefuntest.Harness {
	t.Helper()
	var all []statefun.Function
	for range processes {
		functions, closeAll, err := chainApp(begun).Functions(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = closeAll() })
		all = append(all, functions...)
	}
	front, calls := all[0], 0
	front.Invoke = func(ctx *statefun.Context, m statefun.Message) error {
		calls++
		return all[calls%processes].Invoke(ctx, m)
	}
	h := statefuntest.New(t, front)
	statefuntest.Watch(h, statefuntest.Watcher{Logger: slog.New(slog.NewTextHandler(log, nil))})
	return h
}

func TestALongRunReplaysNoMoreForEachStepThanAShortOne(t *testing.T) {
	for _, processes := range []int{1, 3} {
		perStep := map[int64]float64{}
		for _, steps := range []int64{100, 1000} {
			begun, log := 0, bytes.Buffer{}
			h := serveChain(t, processes, &begun, &log)
			h.Send(chain.At("a"), statefun.Int64.Of(steps))
			h.Advance(time.Hour)
			perStep[steps] = float64(begun) / float64(steps)
			// A call that asks for a new page is repeated, and so is its line.
			if lines := int64(strings.Count(log.String(), "msg=step")); lines < steps || lines > steps+3 {
				t.Errorf("%d steps have logged %d lines", steps, lines)
			}
		}
		if perStep[1000] > 2*perStep[100] || perStep[1000] > float64(5+processes) {
			t.Errorf("with %d processes, the code begins each step so often: %v", processes, perStep)
		}
	}
}

func TestWaitingRunsKeepNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, before := serveChain(t, 1, new(int), &bytes.Buffer{}), runtime.NumGoroutine()
		for i := range 200 {
			h.Send(chain.At(fmt.Sprint(i)), statefun.Int64.Of(2))
		}
		synctest.Wait()
		if more := runtime.NumGoroutine() - before; more > 10 {
			t.Errorf("200 runs keep %d goroutines", more)
		}
		// The test fails if closing the application leaves the goroutine of this long run in the cache.
		h.Send(chain.At("long"), statefun.Int64.Of(100))
		h.Advance(time.Minute)
	})
}

type shortChain struct{}

func (*shortChain) Run(ctx *workflow.Context, _ int64) error { return ctx.Sleep(time.Second) }

func TestAStoredRunCanBeReplayedWithoutACall(t *testing.T) {
	h := serveChain(t, 1, new(int), &bytes.Buffer{})
	h.Send(chain.At("a"), statefun.Int64.Of(200))
	h.Advance(100 * time.Second)
	head, _ := statefuntest.State(h, chain.At("a"), statefun.ValueOf(wire.JournalState, statefun.Bytes(wire.JournalType)))
	log, _ := statefuntest.State(h, chain.At("a"), statefun.ValueOf(wire.JournalState+"_1", statefun.Bytes(wire.PageType)))
	replay := func(app *sf.App) error {
		p, _ := sf.PlanOf(app)
		_, err := p.Functions[0].Workflow.ReplayJournal("a", head, log)
		return err
	}
	equal(t, replay(chainApp(new(int))), nil)
	expectError(t, replay(sf.New("lab", workflow.Func("chain", shortChain{}, sf.From[int64]{}))), `leaves out "sleep #2"`, "cache_test.go:")
}
