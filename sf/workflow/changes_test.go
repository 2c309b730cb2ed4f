package workflow_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// These tests change the code while runs wait, or after they have failed.

// upgrade deploys a second version, and keeps the first one.
func (l *lab) upgrade(first, second script) {
	l.t.Helper()
	kept := func(f *Flow, ctx *workflow.Context, _ Go) (string, error) { return first(f, ctx) }
	l.Deploy(l.app(second, workflow.Version(2), workflow.Earlier(1, kept)))
}

func TestARunThatIsWithinAStepEndsOnTheCodeThatBeganIt(t *testing.T) {
	first := sequence("answer", "send")
	l := newLab(t, first)
	release := l.Hold("work")
	l.start()
	l.upgrade(first, sequence("check", "answer briefly", "send"))
	release()
	l.expect("done", "answer,send")
}

// The steps that such a run has begun would fit the new code too.
func TestARunKeepsItsVersionBeforeAnyStepTellsTheVersionsApart(t *testing.T) {
	offer := func(price string) script {
		return func(f *Flow, ctx *workflow.Context) (string, error) {
			ctx.Show(price)
			if _, err := f.Note.Receive(ctx); err != nil {
				return "", err
			}
			return f.Work.Run(ctx, price)
		}
	}
	l := newLab(t, offer("1000"))
	l.start()
	l.upgrade(offer("1000"), offer("12000"))
	l.Produce("notes", "a", Note{})
	l.expect("done", "1000")
}

func TestARunSleepsAndChargesAsItsVersionDoes(t *testing.T) {
	const month = 30 * 24 * time.Hour
	term := func(length time.Duration, price string) script {
		return func(f *Flow, ctx *workflow.Context) (string, error) {
			if err := ctx.Sleep(length); err != nil {
				return "", err
			}
			return f.Work.Run(ctx, price)
		}
	}
	l := newLab(t, term(month, "1000"))
	l.start()
	l.upgrade(term(month, "1000"), term(12*month, "12000"))
	l.Advance(month)
	l.expect("done", "1000")
}

// A Levy charges a fee as a P, and refunds it after a cancellation.
type Levy[P any] struct {
	Fee  func(cents int) P  `state:"-"`
	Move workflow.Action[P] `step:"move"`
}

func (l *Levy[P]) Run(ctx *workflow.Context, _ Go) error { return l.collect(ctx, 2000) }

func (l *Levy[P]) run1(ctx *workflow.Context, _ Go) error { return l.collect(ctx, 1000) }

func (l *Levy[P]) collect(ctx *workflow.Context, cents int) error {
	ctx.Undo(l.Move, func(ctx *workflow.Context) error { return l.Move.Run(ctx, l.Fee(-cents)) })
	if err := l.Move.Run(ctx, l.Fee(cents)); err != nil {
		return err
	}
	return ctx.Sleep(time.Hour)
}

func TestAnotherOrderOfFieldsLeavesARunOnItsVersion(t *testing.T) {
	var moved []int
	first := Levy[narrow]{
		Fee:  func(cents int) narrow { return narrow{"o-1", cents / 2} },
		Move: workflow.Act(func(_ context.Context, p narrow) error { moved = append(moved, p.Cents); return nil }),
	}
	second := Levy[wide]{
		Fee:  func(cents int) wide { return wide{Order: "o-1", Cents: int64(cents)} },
		Move: workflow.Act(func(_ context.Context, p wide) error { moved = append(moved, int(p.Cents)); return nil }),
	}
	k := sftest.New(t, sf.New("lab", workflow.Func("levy", first, workflow.Web())))
	k.Post("levy", "a", Go{})
	k.Deploy(sf.New("lab", workflow.Func("levy", second, workflow.Web(), workflow.Version(2), workflow.Earlier(1, (*Levy[wide]).run1))))
	k.Cancel("levy", "a")
	equal(t, moved, []int{1000, -1000})
}

// A Lookup has a step that returns an R, and a second one that a new version may use.
type Lookup[R any] struct {
	Find     workflow.Step[string, R]    `step:"find"`
	FindNote workflow.Step[string, Note] `step:"find-note"`
}

func (l *Lookup[R]) Run(ctx *workflow.Context, _ Go) (string, error) {
	found, _ := l.Find.Run(ctx, "")
	return fmt.Sprint(found), ctx.Sleep(time.Hour)
}

func (l *Lookup[R]) run2(ctx *workflow.Context, _ Go) (string, error) {
	found, err := l.FindNote.Run(ctx, "")
	return found.Text, err
}

func lookupOf[R any](found R, inputs ...sf.Input) *sf.App {
	return sf.New("lab", workflow.Func("lookup", Lookup[R]{
		Find:     workflow.Do(func(context.Context, string) (R, error) { return found, nil }),
		FindNote: workflow.Do(func(context.Context, string) (Note, error) { return Note{"new"}, nil }),
	}, append(inputs, workflow.Web())...))
}

func TestAStepWithAnotherResultTypeIsToldToTakeAnotherName(t *testing.T) {
	k := sftest.New(t, lookupOf("text"))
	client := k.Post("lookup", "a", Go{})
	k.Deploy(lookupOf(Note{}, workflow.Version(2), workflow.Earlier(1, (*Lookup[Note]).Run)))
	expectError(t, k.Try(func() { k.Cancel("lookup", "a") }), "a step with a new name", "changes_test.go:")
	k.Deploy(lookupOf("text", workflow.Earlier(2, (*Lookup[string]).run2)))
	k.Advance(time.Hour)
	equal(t, string(client.Body), "text")
}

// A Valuer is a child that takes an In, and returns an Out.
type Valuer[In, Out any] struct {
	Value Out `state:"-"`
}

func (v *Valuer[In, Out]) Run(*workflow.Context, In) (Out, error) { return v.Value, nil }

// A Broker waits for an hour, and then asks a child of the type W for a text.
type Broker[W any] struct {
	Value workflow.Child[W, Go, string]
}

func (b *Broker[W]) Run(ctx *workflow.Context, _ Go) (string, error) {
	if err := ctx.Sleep(time.Hour); err != nil {
		return "", err
	}
	return b.Value.Run(ctx, ctx.ID(), Go{})
}

// brokerOf gives the child a second version, and keeps the first one, which takes a Go and returns a text.
func brokerOf[In, Out any](inputs ...sf.Input) *sf.App {
	kept := func(*Valuer[In, Out], *workflow.Context, Go) (string, error) { return "text", nil }
	return sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("broker", Broker[Valuer[In, Out]]{}, workflow.Web()),
		workflow.Func("valuer", Valuer[In, Out]{}, append(inputs, workflow.Web(), workflow.Version(2), workflow.Earlier(1, kept))...))
}

func TestAChildWithAnotherResultTypeNeedsAnotherStartAndKeepsTheOldOne(t *testing.T) {
	starts := sf.In[Go]{Topic: "starts"}
	k := sftest.New(t, sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("broker", Broker[Valuer[Go, string]]{}, workflow.Web()),
		workflow.Func("valuer", Valuer[Go, string]{"text"}, starts)))
	client := k.Post("broker", "a", Go{})
	expectError(t, brokerOf[Go, Note]().Check(), "waits for string", "give it another start too")
	k.Outage(func() {
		k.Produce("starts", "waiting", Go{})
		k.Deploy(brokerOf[Note, Note](starts))
	})
	k.Advance(time.Hour)
	ofWaitingStart, err := sftest.Result[string](k, "valuer", "waiting")
	equal(t, []any{string(client.Body), ofWaitingStart, err}, []any{"text", "text", nil})
}

// mixedSequence runs the step export for the values that begin with a capital letter, and work for all others.
func mixedSequence(values ...string) script {
	return func(f *Flow, ctx *workflow.Context) (_ string, err error) {
		for i := 0; i < len(values) && err == nil; i++ {
			step := f.Work
			if values[i] < "a" {
				step = f.Export
			}
			_, err = step.Run(ctx, values[i])
		}
		return "", err
	}
}

func TestNoFixChangesTheKeyOfAChargeWithoutTheOperatorsConsent(t *testing.T) {
	for name, c := range map[string]struct {
		fix       []string
		from, did string
	}{
		"another step comes before it":        {[]string{"first", "Customer", "charge"}, "", "Customer,charge"},
		"a lookup and a charge come before":   {[]string{"first", "Price", "postage", "charge"}, "", "Price,postage,charge"},
		"it has another name":                 {[]string{"first", "Charge"}, "run work", "first,Charge"},
		"it has another name, after a lookup": {[]string{"first", "ask", "Charge"}, "", "ask,Charge"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, mixedSequence("first", "charge"))
			l.down["charge"] = errDeclined
			l.start()
			clear(l.down)
			l.Deploy(l.app(mixedSequence(c.fix...)))
			expectError(t, l.RetryWith("flow", "a", sftest.RetryOptions{From: c.from}), `"run work #2"`, "AcceptKeyChange")
			l.expect("failed", "first,charge")
			l.retry(sftest.RetryOptions{From: c.from, AcceptKeyChange: true})
			l.expect("done", "first,charge,"+c.did)
			l.expectKeys(map[string]int{"first": 1, "charge": 1})
		})
	}
}
