package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A Load is a number of steps of one kind.
type Load struct {
	Kind   string `json:"kind"`
	Count  int    `json:"count"`
	AtOnce bool   `json:"atOnce"`
}

type Doubler struct{}

func (*Doubler) Double(_ *sf.Context, n int64) (int64, error) { return 2 * n, nil }

type Marathon struct {
	Double workflow.Call[Doubler, int64, int64]
	Work   workflow.Step[int64, int64] `step:"work"`
}

func (m *Marathon) Run(ctx *workflow.Context, l Load) error {
	switch l.Kind {
	case "calls":
		return bear(ctx, l, func(i int64) *workflow.Future[int64] { return m.Double.Start(ctx, fmt.Sprint(i), i) })
	case "steps":
		return bear(ctx, l, func(i int64) *workflow.Future[int64] { return m.Work.Start(ctx, i) })
	}
	return bear(ctx, l, func(i int64) *workflow.Future[workflow.Done] { return ctx.After(time.Duration(1+i) * time.Millisecond) })
}

func bear[T any](ctx *workflow.Context, l Load, start func(i int64) *workflow.Future[T]) error {
	var futures []*workflow.Future[T]
	for i := range int64(l.Count) {
		futures = append(futures, start(i))
		if !l.AtOnce {
			_, _ = futures[i].Get(ctx)
		}
	}
	_, err := workflow.All(ctx, futures...)
	return err
}

func marathonApp() *sf.App {
	work := workflow.Do(func(_ context.Context, n int64) (int64, error) { return n, nil })
	return sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival},
		workflow.Func("marathon", Marathon{Work: work}, sf.In[Load]{Topic: "loads"}), sf.Func("doubler", Doubler{}))
}

// runMarathon returns what the SDK and the kit together have needed for a run.
func runMarathon(tb testing.TB, l Load) (allocated uint64, took time.Duration) {
	tb.Helper()
	k := sftest.New(tb, marathonApp())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := time.Now()
	k.Produce("loads", "a", l)
	k.Advance(time.Minute)
	took = time.Since(began)
	runtime.ReadMemStats(&after)
	if _, err := sftest.Result[workflow.Done](k, "marathon", "a"); err != nil {
		tb.Fatal(err)
	}
	return after.TotalAlloc - before.TotalAlloc, took
}

var loads = map[string]Load{
	"calls in a row": {Kind: "calls"}, "calls at once": {Kind: "calls", AtOnce: true},
	"steps at once": {Kind: "steps", AtOnce: true}, "timers at once": {Kind: "timers", AtOnce: true},
}

func TestNoCallOfALongRunCopiesItsJournalOrTheQueues(t *testing.T) {
	for name, l := range loads {
		// The journal of these steps has about a megabyte.
		l.Count = 4000
		if allocated, _ := runMarathon(t, l); allocated/uint64(l.Count) > 200<<10 {
			t.Errorf("%s: a step allocates %d bytes", name, allocated/uint64(l.Count))
		}
	}
}

// BenchmarkLongRun reports the time of a run with 20,000 steps as a multiple of one with 5,000.
func BenchmarkLongRun(b *testing.B) {
	for name, l := range loads {
		b.Run(name, func(b *testing.B) {
			var short, long time.Duration
			for b.Loop() {
				_, took := runMarathon(b, Load{l.Kind, 5000, l.AtOnce})
				_, tookLong := runMarathon(b, Load{l.Kind, 20_000, l.AtOnce})
				short, long = short+took, long+tookLong
			}
			b.ReportMetric(float64(long)/float64(short), "ratio")
			b.ReportMetric(float64(long.Microseconds())/20_000/float64(b.N), "µs/step")
		})
	}
}

func TestANewPageCostsALongRunNoReplay(t *testing.T) {
	rounds := 0
	h := startBare(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		if rounds > 64 { // The run is verified when it has 128 steps, and next at 256.
			t.Errorf("the run is replayed after %d rounds", rounds)
		}
		for i := range 120 {
			rounds = max(rounds, i)
			_, _ = f.Log.PublishWithKey(ctx, strings.Repeat("k", 20<<10), ""), ctx.Sleep(time.Second)
		}
		return "", ctx.Sleep(time.Hour)
	})
	h.Advance(time.Minute + 50*time.Second)
	if _, has := statefuntest.State(h, flow.At("a"), statefun.ValueOf(wire.JournalState+"_4", statefun.Bytes(wire.PageType))); !has {
		t.Error("the journal has too few pages for this test")
	}
}

// startWide starts children whose long ids soon fill the journal.
func startWide(f *Flow, ctx *workflow.Context, count int) (futures []*workflow.Future[[]string]) {
	for i := range count {
		futures = append(futures, f.Abroad.Start(ctx, fmt.Sprint(strings.Repeat("x", 10_000), i), Go{}))
	}
	return futures
}

const tooWide = 1000

func TestAllSendsNoneOfMoreStepsThanAJournalTakes(t *testing.T) {
	runs := 0
	h := startBare(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		runs++
		_, err := workflow.All(ctx, startWide(f, ctx, tooWide)...)
		return "", err
	})
	history, _ := statefuntest.State(h, flow.At("a"), statefun.ValueOf(wire.HistoryState, statefun.Bytes(wire.HistoryType)))
	if sent := len(h.Messages()); sent > 0 || runs != 1 || len(history) > 1000 || !strings.Contains(string(history), wire.ReasonJournalFull) {
		t.Errorf("the code has run %d times, has sent %d messages, and has left %.1000s", runs, sent, history)
	}
}

func TestWithoutAllTheStepsThatFitAreSent(t *testing.T) {
	h := startBare(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		_, err := startWide(f, ctx, tooWide)[0].Get(ctx)
		return "", err
	})
	if sent := len(h.Messages()); sent < 800 || sent == tooWide {
		t.Errorf("%d messages are sent", sent)
	}
}

func TestARunThatIsTooWideIsUndoneAndCanBeRetried(t *testing.T) {
	code := func(width int, undo script) script {
		return func(f *Flow, ctx *workflow.Context) (string, error) {
			ctx.Undo(nil, func(ctx *workflow.Context) error { _, err := undo(f, ctx); return err })
			_, _ = f.Work.Run(ctx, "list")
			_, err := workflow.All(ctx, startWide(f, ctx, width)...)
			return "done", err
		}
	}
	for name, undo := range map[string]script{
		"at once":      func(*Flow, *workflow.Context) (string, error) { return "", nil },
		"after a wait": func(_ *Flow, ctx *workflow.Context) (string, error) { return "", ctx.Sleep(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, code(tooWide, undo))
			l.start()
			for range 2 {
				l.Deploy(l.app(code(tooWide, undo))) // The next call needs a replay.
				l.Advance(time.Minute)
				_, err := sftest.Result[string](l.Kit, "flow", "a")
				expectError(t, err, "no room for all steps of All")
				l.retry(sftest.RetryOptions{})
			}
			l.Advance(time.Minute)
			l.Deploy(l.app(code(0, undo)))
			l.retry(sftest.RetryOptions{})
			l.expectResult("done")
			l.expectKeys(map[string]int{"list": 1})
			equal(t, len(sftest.Sent[Go](l.Kit, "python/flow")), 0)
		})
	}
}

func TestEachStepOfAWideRunEndsAtItsOwnLimit(t *testing.T) {
	const width = 40
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		var futures []*workflow.Future[string]
		for i := range width {
			limited, _ := ctx.WithTimeout(time.Duration(width-i) * time.Millisecond)
			futures = append(futures, f.Work.Start(limited, "down"))
		}
		began := ctx.Now()
		_, err := workflow.All(ctx, futures...)
		return fmt.Sprint(errors.Is(err, workflow.ErrTimeout), " ", ctx.Now().Sub(began)), nil
	})
	l.down["down"] = errors.New("it is down")
	l.start()
	l.Advance(30 * time.Millisecond)
	equal(t, l.Status("flow", "a").Waits, []string{"run work", "run work #2", "run work #3", "run work #4", "run work #5", "and 5 more"})
	l.Advance(10 * time.Millisecond)
	l.expectResult("true 40ms")
}
