package controltest

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// ChangeFunction is control.Worker's. It pauses, resumes or calls the addresses that the worker owns and that are known.
func (w *Worker) ChangeFunction(ctx context.Context, fn protocol.TypeName, c control.FunctionChange) (control.Committed, error) {
	if err := w.enter(ctx); err != nil {
		return control.Committed{}, err
	}
	defer w.leave()
	failing := 0
	for at, entry := range w.application.addresses {
		if at.Type != fn || !w.owns(at) {
			continue
		}
		if entry.failure != nil {
			failing++
		}
		switch {
		case c.DryRun:
		case c.Action == control.FunctionRetry:
			entry.failure = nil
		default:
			entry.paused = c.Action == control.FunctionPause
		}
	}
	done := control.Committed{Time: time.Now().UTC(), Done: string(c.Action) + " " + fn.String()}
	if c.Action == control.FunctionRetry {
		done.Done = control.SayRetried(failing, fn)
	}
	if !c.DryRun {
		done.Transaction = "test-function"
	}
	return done, nil
}
