package workflow_test

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

func TestAnUndoThatIsNotFollowedByItsStepIsABug(t *testing.T) {
	for name, next := range map[string]func(*Flow, *workflow.Context){
		"another step": func(f *Flow, ctx *workflow.Context) { _, _ = f.Export.Run(ctx, "ship") },
		"a sleep":      func(_ *Flow, ctx *workflow.Context) { _ = ctx.Sleep(time.Hour) },
		"the end":      func(*Flow, *workflow.Context) {},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(f *Flow, ctx *workflow.Context) (string, error) {
				_ = f.do(ctx, "charge", "")
				ctx.Undo(f.Work, func(ctx *workflow.Context) error { return f.do(ctx, "refund", "") })
				next(f, ctx)
				return "", nil
			})
			expectError(t, l.Try(l.start), "the Undo for work is not followed by that step", "(workflow/undo_test.go:19 ")
			l.expect("running", "charge")
		})
	}
}
