package workflow_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

func TestALostRestartIsABugAndEndsNoLoop(t *testing.T) {
	ending := func(lose func(error) error) *lab {
		return newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			_ = f.do(ctx, "charge", "refund")
			return "", lose(ctx.Restart(Go{}))
		})
	}
	for _, lose := range []func(error) error{
		func(error) error { return nil },
		func(err error) error { return fmt.Errorf("next month: %v", err) },
	} {
		l := ending(lose)
		expectError(t, l.Try(l.start), "the error of Restart is lost", "(workflow/returned_test.go:")
		l.expect("running", "charge")
	}
	l := ending(func(error) error { return errors.New("the code has thought better of it") })
	l.start()
	l.expect("failed", "charge,refund")
}

func TestARunEndsOnlyAfterAStepThatItNeverAwaits(t *testing.T) {
	for _, isCancelled := range []bool{false, true} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			f.Work.Start(ctx, "mail")
			return "sent", nil
		})
		l.down["mail"] = errDown
		l.start()
		if isCancelled {
			l.Send("flow", "a", workflow.Cancel{})
		}
		l.expect("running", "mail")
		clear(l.down)
		l.Advance(time.Hour)
		l.expect("done", "mail,mail")
		l.expectResult("sent")
	}
}

func TestARestartWaitsForAStepThatItNeverAwaits(t *testing.T) {
	l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
		if ctx.Now().Second() > 0 {
			return "", nil
		}
		f.Work.Start(ctx, "mail")
		return "", ctx.Restart(Go{})
	})
	l.down["mail"] = errDown
	l.start()
	clear(l.down)
	l.Advance(time.Hour)
	l.expect("done", "mail,mail")
}

func TestAFailureThatNoCodeAwaitsUndoesNothingAndWaitsForAFix(t *testing.T) {
	code := func(isFixed bool) script {
		return func(f *Flow, ctx *workflow.Context) (string, error) {
			_ = f.do(ctx, "charge", "refund")
			mail := f.Work.Start(ctx, "mail")
			_, err := f.Note.Receive(ctx)
			if isFixed {
				_, _ = mail.Get(ctx)
			}
			return "", err
		}
	}
	l := newLab(t, code(false))
	l.down["mail"] = errDeclined
	l.start()
	note := func() { l.Produce("notes", "a", Note{}) }
	expectError(t, l.Try(note), `"run work #2" is never awaited, and has failed`, "call its Get")
	l.expect("running", "charge,mail")
	l.Deploy(l.app(code(true)))
	note()
	l.expect("done", "charge,mail")
}

func TestACompensationThatIsNeverAwaitedIsRetried(t *testing.T) {
	for state, outcome := range map[string]error{"cancelled": nil, "failed": errDeclined} {
		l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
			ctx.Undo(nil, func(ctx *workflow.Context) error {
				f.Work.Start(ctx, "refund")
				return nil
			})
			return "", ctx.Sleep(time.Hour)
		})
		l.down["refund"] = errDown
		l.start()
		l.Send("flow", "a", workflow.Cancel{})
		l.down["refund"] = outcome
		l.Advance(time.Hour)
		l.expect(state, "refund,refund")
	}
}
