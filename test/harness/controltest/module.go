package controltest

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Module implements control.Worker.
func (w *Worker) Module(context.Context) (control.Module, error) {
	return control.Module{Worker: w.name, Version: "test", Since: time.Unix(0, 0).UTC(), Refused: w.Refused}, w.Err
}

// Reload implements control.Worker. It answers with Reloaded.
func (w *Worker) Reload(_ context.Context, r control.Reload) (control.Reloaded, error) {
	done := w.Reloaded
	done.Worker, done.Applied = w.name, done.Problem == "" && len(done.Changes) > 0 && !r.DryRun
	done.Changes = append([]control.ModuleChange{}, done.Changes...)
	return done, w.Err
}
