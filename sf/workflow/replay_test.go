package workflow_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

var unbound = workflow.Do(func(context.Context, string) (string, error) { return "", nil })

func TestABugFailsTheCallBeforeAnyEffectAndNamesItsLine(t *testing.T) {
	date := time.Now().Add(time.Hour)
	for want, code := range map[string]func(*Flow, *workflow.Context){
		`"run work" gets another value`:    func(f *Flow, ctx *workflow.Context) { f.Work.Start(ctx, fmt.Sprint(time.Now().UnixMilli())) },
		`"sleep" gets another value`:       func(_ *Flow, ctx *workflow.Context) { ctx.After(time.Until(date)) },
		`"publish log a" gets another val`: func(f *Flow, ctx *workflow.Context) { _ = f.Log.Publish(ctx, fmt.Sprint(rand.Int())) },
		"not deterministic": func(f *Flow, ctx *workflow.Context) {
			for name := range map[string]bool{"a": true, "b": true, "c": true, "d": true} {
				f.Work.Start(ctx, name)
			}
		},
		"on another goroutine": func(f *Flow, ctx *workflow.Context) {
			var wg sync.WaitGroup
			wg.Go(func() { _, _ = f.Work.Run(ctx, "a") })
			wg.Wait()
		},
		"panic: bug": func(f *Flow, ctx *workflow.Context) {
			ctx.Undo(nil, func(ctx *workflow.Context) error { return f.do(ctx, "refund", "") })
			defer f.Work.Start(ctx, "deferred refund")
			panic("bug")
		},
		"panic: invalid message":  func(*Flow, *workflow.Context) { panic(sf.Invalid("no dead letter")) },
		"is no field of lab/flow": func(_ *Flow, ctx *workflow.Context) { unbound.Start(ctx, "") },
		"does not start with":     func(_ *Flow, ctx *workflow.Context) { _ = ctx.Restart(Note{}) },
		"is not UTF-8":            func(f *Flow, ctx *workflow.Context) { f.Work.Start(ctx, "\xff") },
	} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			code(f, ctx)
			return "", ctx.Sleep(time.Hour)
		})
		expectError(t, l.Try(l.start), want, "(workflow/replay_test.go:")
		l.expect("unknown", "")
	}
}

func TestACompensationMustUseItsOwnContext(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		ctx.Undo(nil, func(*workflow.Context) error { return f.Log.Publish(ctx, "refund") })
		return "", errDeclined
	})
	expectError(t, l.Try(l.start), "use the Context that the function gets", "replay_test.go:")
}

func TestCodeThatBlocksFailsItsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			f.Work.Start(ctx, "a")
			time.Sleep(time.Minute)
			return "", ctx.Sleep(time.Hour)
		})
		expectError(t, l.Try(l.start), "has not reached a wait within 10s", "replay_test.go:")
		time.Sleep(time.Hour)
		l.expect("unknown", "")
	})
}

func TestCodeThatBlocksGetsNoSecondCopyUntilItHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var copies atomic.Int32
		release := make(chan struct{})
		l := newLab(t, func(*Flow, *workflow.Context) (string, error) {
			copies.Add(1)
			<-release
			return "", nil
		})
		for range 3 {
			expectError(t, l.Try(l.start), "has not reached a wait within 10s")
		}
		equal(t, copies.Load(), int32(1))
		close(release)
		synctest.Wait()
		equal(t, l.Try(l.start), nil)
	})
}

func TestANewLineOfALongRunIsVerified(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		for range 40 {
			_ = f.do(ctx, "same", "")
		}
		_, _ = f.Work.Run(ctx, fmt.Sprint(rand.Int()))
		return "", nil
	})
	expectError(t, l.Try(l.start), `"run work #41" gets another value`)
	equal(t, len(l.did), 40)
}

func chargesFee(fee string) script {
	return func(f *Flow, ctx *workflow.Context) (string, error) {
		if err := f.do(ctx, "charge "+fee, "refund "+fee); err != nil {
			return "", err
		}
		return fee, ctx.Sleep(time.Hour)
	}
}

func (f *Flow) run1(ctx *workflow.Context, _ Go) (string, error) { return chargesFee("1000")(f, ctx) }

func TestARunEndsOnItsVersionOrWaits(t *testing.T) {
	l := newLab(t, chargesFee("1000"))
	cancel := func(id string) func() { return func() { l.Cancel("flow", id) } }
	l.start()
	l.Deploy(l.app(chargesFee("2000")))
	expectError(t, l.Try(cancel("a")), `"run work" gets another value`, "lab_test.go:")
	l.Deploy(l.app(chargesFee("2000"), workflow.Version(2)))
	expectError(t, l.Try(cancel("a")), "keep that code with workflow.Earlier(1, …)")
	second := l.app(chargesFee("2000"), workflow.Version(2), workflow.Earlier(1, (*Flow).run1))
	l.Deploy(second)
	l.Produce("starts", "b", Go{})
	l.Deploy(l.app(chargesFee("1000")))
	expectError(t, l.Try(cancel("b")), "the run waits for newer code")
	equal(t, l.Status("flow", "b").Version, "2")
	l.Deploy(second)
	cancel("a")()
	cancel("b")()
	l.expect("cancelled", "charge 1000,charge 2000,refund 1000,refund 2000")
}

func TestForceEndsARunThatFitsNoCode(t *testing.T) {
	l := newLab(t, chargesFee("1000"))
	l.start()
	l.Deploy(l.app(chargesFee("2000")))
	l.Send("flow", "a", workflow.Cancel{Force: true})
	l.Deploy(l.app(chargesFee("1000")))
	l.expect("cancelled", "charge 1000")
	l.retry(sftest.RetryOptions{})
	l.Advance(time.Hour)
	l.expect("done", "charge 1000")
}

func TestSameStepsLetsRunsGoOnButGivesNoKeyTwoValues(t *testing.T) {
	l := newLab(t, chargesFee("1000"))
	l.Produce("starts", "b", Go{})
	l.down["charge 1000"] = errDown
	l.start()
	l.Deploy(l.app(chargesFee("2000"), workflow.SameSteps(1)))
	l.Advance(time.Hour)
	l.expect("failed", "charge 1000,charge 1000,refund 2000")
	equal(t, l.Status("flow", "b").State, "done")
}

// A Relay passes its start to a step.
type Relay[M any] struct {
	Pass workflow.Action[M] `step:"pass"`
}

func (r *Relay[M]) Run(ctx *workflow.Context, m M) error {
	if err := r.Pass.Run(ctx, m); err != nil {
		return err
	}
	return ctx.Sleep(time.Hour)
}

func relay[M any](pass func(M)) *sf.App {
	act := workflow.Act(func(_ context.Context, m M) error { pass(m); return nil })
	return sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("relay", Relay[M]{Pass: act}, sf.In[M]{Topic: "starts"}))
}

type (
	narrow struct {
		Order string `json:"order"`
		Cents int    `json:"cents"`
	}
	wide struct {
		Tip   int    `json:"tip,omitzero"`
		Note  string `json:"note"`
		Cents int64  `json:"cents"`
		Order string `json:"order"`
	}
)

func (narrow) TypeName() string { return "lab/Payment" }
func (wide) TypeName() string   { return "lab/Payment" }

func TestAStructMayGetAFieldThatItsProducerHasSentBefore(t *testing.T) {
	k := sftest.New(t, relay(func(narrow) {}))
	k.Produce("starts", "a", `{"order":"o-1","cents":5,"note":"new"}`)
	k.Deploy(relay(func(wide) {}))
	k.Advance(time.Hour)
	equal(t, k.Status("relay", "a").State, "done")
}

func TestAStepRefusesAFieldThatItLacks(t *testing.T) {
	var paid []any
	newer := relay(func(w wide) { paid = append(paid, w) })
	k := sftest.New(t, newer)
	release := k.Hold("pass")
	k.Produce("starts", "a", wide{Tip: 5})
	k.Deploy(relay(func(n narrow) { paid = append(paid, n) }))
	_ = k.Try(release) // The older code does not fit the run either.
	equal(t, paid, nil)
}

func TestProtobufMessagesAreComparedByValue(t *testing.T) {
	fields := map[string]any{}
	for i := range 20 {
		fields[fmt.Sprint(i)] = []any{i, map[string]any{"a": 1, "b": "2"}}
	}
	start, err := structpb.NewStruct(fields)
	got := 0
	k := sftest.New(t, relay(func(s *structpb.Struct) { got = len(s.Fields) }))
	k.Produce("starts", "a", start)
	k.Produce("starts", "a", start)
	k.Advance(time.Hour)
	equal(t, []any{err, got, k.Status("relay", "a").State}, []any{nil, 20, "done"})
}

type Careless struct {
	Mailer Mailer `dependency:"mailer"`
}

func (c *Careless) Run(*workflow.Context, Go) error {
	return c.Mailer.Send(context.Background(), "", "", "")
}

func TestRunGetsNoDependency(t *testing.T) {
	k := sftest.New(t, sf.New("lab", workflow.Func("flow", Careless{}, workflow.Web()),
		sf.Dependency("mailer", func(context.Context) (Mailer, error) { return printingMailer{}, nil })))
	expectError(t, k.Try(func() { k.Post("flow", "a", Go{}) }), "only steps get dependencies", "replay_test.go:", "in Careless.Run")
}
