package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// These tests are about how runs end: with their attempts, their errors and their cancellations.

func TestTheAttemptsOfAStepEndWithItsRun(t *testing.T) {
	for state, outcome := range map[string]error{"done": nil, "failed": errors.New("no answer in time")} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			_, _ = workflow.Select(ctx, f.Work.Start(ctx, "ask"), ctx.After(2*time.Second))
			return "", outcome
		})
		l.down["ask"] = errDown
		l.start()
		l.Advance(time.Hour)
		l.expect(state, "ask,ask")
	}
}

func TestACancelFromATopicWaitsForTheStartFromAnother(t *testing.T) {
	l := newLab(t, saga)
	l.Deploy(l.app(saga, sf.In[workflow.Cancel]{Topic: "cancels"}))
	l.Produce("cancels", "a", workflow.Cancel{})
	l.Advance(time.Minute)
	l.start()
	l.expect("cancelled", "")
}

func TestACleanUpThatFailsDoesNotKeepACancelledRunAlive(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		ctx.Undo(nil, func(ctx *workflow.Context) error {
			for f.do(ctx, "close", "") != nil {
				if err := ctx.Sleep(time.Hour); err != nil {
					return err
				}
			}
			return nil
		})
		for {
			_ = f.do(ctx, "charge", "")
			if err := ctx.Sleep(24 * time.Hour); err != nil {
				return "", err
			}
		}
	})
	l.down["close"] = errDeclined
	l.start()
	l.Cancel("flow", "a")
	l.expect("running", "charge,close")
	l.Cancel("flow", "a")
	l.expect("failed", "charge,close")
}

// firstCancel is what Client.Cancel and the command workflows cancel send.
type firstCancel struct {
	Number int `json:"number"`
}

func (firstCancel) TypeName() string { return wire.CancelType }

func TestARepeatedCancelLeavesACompensationItsWait(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		ctx.Undo(nil, func(ctx *workflow.Context) error {
			if _, err := f.Note.Receive(ctx); err != nil {
				return err
			}
			return f.do(ctx, "refund", "")
		})
		return "", errors.Join(f.do(ctx, "deposit", ""), ctx.Sleep(time.Hour))
	})
	l.start()
	l.Send("flow", "a", firstCancel{1})
	l.Send("flow", "a", firstCancel{1})
	l.Produce("notes", "a", Note{"the goods are back"})
	l.expect("cancelled", "deposit,refund")
}

func TestAParentKnowsEachErrorOfItsChildByItsCode(t *testing.T) {
	errNoRoom := workflow.NewError("NoRoom", "there is no room")
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		_, err := f.Part.Run(ctx, "1", Go{"room"})
		return fmt.Sprint(errors.Is(err, errNoRoom), errors.Is(err, errDeclined), errors.Is(err, workflow.ErrTimeout)), nil
	})
	l.down["room"] = fmt.Errorf("%w: %w", errNoRoom, errDeclined)
	l.start()
	l.expectResult("true true false")
}

// The worker tells an outage from a declined card by the first words of the reason.
func TestNoWrappingHidesAnOutageFromTheOperator(t *testing.T) {
	for name, wrap := range map[string]func(error) error{
		"wrapped":            func(err error) error { return fmt.Errorf("charge: %w", err) },
		"only its text":      func(err error) error { return errors.New("charge: " + err.Error()) },
		"behind a code":      func(err error) error { return fmt.Errorf("%w: %w", errDeclined, err) },
		"joined with a code": func(err error) error { return errors.Join(errDeclined, err) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
				err := f.do(ctx, "charge", "")
				return "", errors.Join(f.Log.Publish(ctx, "sorry"), wrap(err))
			})
			l.down["charge"] = errDown
			l.start()
			l.Advance(time.Minute)
			row := wire.Row{State: wire.Failed, Version: "1", Reason: l.Status("flow", "a").Reason}
			if !row.FailedUnexpectedly() || !strings.HasPrefix(row.Reason, "the step work failed in attempt 3: down (") {
				t.Errorf("the reason is %q", row.Reason)
			}
			_, err := sftest.Result[string](l.Kit, "flow", "a")
			equal(t, errors.Is(err, errDeclined), errors.Is(wrap(errDown), errDeclined))
			// A retry goes on from the step that has failed, and not from the last one.
			l.retry(sftest.RetryOptions{})
			l.expect("running", "charge,charge,charge,charge")
		})
	}
}

// A Booker leaves the compensation to its parent, and waits for an hour beside its step.
type Booker struct {
	Book workflow.Step[string, string] `step:"book"`
}

func (b *Booker) Run(ctx *workflow.Context, _ Go) error {
	booking := b.Book.Start(ctx, "book")
	first, err := workflow.Select(ctx, booking, ctx.After(time.Hour))
	if first == 0 {
		_, err = booking.Get(ctx)
	}
	return err
}

type Journey struct {
	Booker   workflow.Child[Booker, Go, workflow.Done]
	GiveBack workflow.Step[string, string] `step:"give-back"`
	IsFinal  bool                          `state:"-"` // It undoes nothing.
}

func (j *Journey) Run(ctx *workflow.Context, g Go) error {
	if !j.IsFinal {
		ctx.Undo(j.Booker, func(ctx *workflow.Context) error { _, err := j.GiveBack.Run(ctx, "give back"); return err })
	}
	_, err := j.Booker.Run(ctx, ctx.ID(), g)
	return err
}

func TestTheUndoOfAParentWaitsForTheAttemptOfItsChild(t *testing.T) {
	l := newLab(t, saga)
	deploy := func(isFinal bool) {
		l.Deploy(sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("booker", Booker{workflow.Do(l.work)}),
			workflow.Func("flow", Journey{GiveBack: workflow.Do(l.work), IsFinal: isFinal}, sf.In[Go]{Topic: "starts"})))
	}
	deploy(false)
	release := l.Hold("book")
	l.start()
	l.Cancel("flow", "a")
	release()
	l.expect("cancelled", "book,give back")

	// The same holds for a child that has gone on with its retried parent.
	l.did, l.keys, l.down["book"] = nil, map[string][]string{}, errDeclined
	deploy(true)
	l.Produce("starts", "b", Go{})
	deploy(false)
	clear(l.down)
	release = l.Hold("book")
	equal(t, l.Retry("flow", "b"), nil)
	l.Cancel("flow", "b")
	release()
	equal(t, l.did, []string{"book", "book", "give back"})
}

// A countingTest counts the lines of the log that have a text.
type countingTest struct {
	*testing.T
	text  string
	lines int
}

func (c *countingTest) Logf(format string, args ...any) {
	c.lines += strings.Count(fmt.Sprintf(format, args...), c.text)
}

func TestEachLineIsLoggedOnceThroughReplaysAndRestarts(t *testing.T) {
	code := func(f *Flow, ctx *workflow.Context) (string, error) {
		log := ctx.Logger()
		for i := range 50 {
			_ = errors.Join(f.do(ctx, fmt.Sprint(i), ""), ctx.Sleep(time.Minute))
			log.Info("charged")
		}
		return "", nil
	}
	test, l := &countingTest{T: t, text: "msg=charged"}, &lab{t: t, keys: map[string][]string{}}
	l.Kit = sftest.New(test, l.app(code))
	l.start()
	for range 5 {
		l.Advance(10 * time.Minute)
		l.Deploy(l.app(code))
	}
	equal(t, []any{l.Status("flow", "a").State, test.lines}, []any{"done", 50})
}

// lossy would lose its amount in JSON.
type lossy struct {
	Order string `json:"order"`
	cents int
}

// A Loser has a type parameter for each place where a workflow has a message.
type Loser[S, Sig, Msg, Reply, Rec, In, Out, R any] struct {
	Signal workflow.Signal[Sig]
	Call   workflow.Call[sf.Remote, Msg, Reply] `function:"other/function"`
	Record workflow.Out[Rec]                    `topic:"records"`
	Step   workflow.Step[In, Out]               `step:"step"`
}

func (*Loser[S, Sig, Msg, Reply, Rec, In, Out, R]) Run(*workflow.Context, S) (result R, err error) {
	return result, nil
}

func checkLoser[S, Sig, Msg, Reply, Rec, In, Out, R any]() error {
	step := workflow.Do(func(context.Context, In) (out Out, err error) { return out, nil })
	return sf.New("lab", workflow.Func("loser", Loser[S, Sig, Msg, Reply, Rec, In, Out, R]{Step: step}, workflow.Web())).Check()
}

func TestAFieldThatJSONWouldDropIsRefusedInEachMessage(t *testing.T) {
	equal(t, checkLoser[Go, Note, Go, Go, Go, Go, Go, []Go](), nil)
	for place, err := range map[string]error{
		"start":          checkLoser[lossy, Note, Go, Go, Go, Go, Go, Go](),
		"signal":         checkLoser[Go, lossy, Go, Go, Go, Go, Go, Go](),
		"message":        checkLoser[Go, Note, lossy, Go, Go, Go, Go, Go](),
		"reply":          checkLoser[Go, Note, Go, []lossy, Go, Go, Go, Go](),
		"record":         checkLoser[Go, Note, Go, Go, lossy, Go, Go, Go](),
		"value of step":  checkLoser[Go, Note, Go, Go, Go, []lossy, Go, Go](),
		"result of step": checkLoser[Go, Note, Go, Go, Go, Go, *lossy, Go](),
		"result":         checkLoser[Go, Note, Go, Go, Go, Go, Go, map[string]lossy](),
	} {
		t.Run(place, func(t *testing.T) { expectError(t, err, "cents") })
	}
	_ = lossy{}.cents
}
