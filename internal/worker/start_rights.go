package worker

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// This file decides whether a start waits for a right that the cluster denies.

// rightsRetry is the pause before a step that was denied is tried again. Brokers log each denial.
const rightsRetry = 2 * time.Second

// awaitRights runs a step of the start. For a worker that has never run, a missing right is a wrong setting, and the start ends with the step's advice. A worker
// that has run had its rights, so it waits for them, as it would have done without the restart.
func (r *resources) awaitRights(ctx context.Context, w *Worker, doing string, step func() error) error {
	w.startWaits(doing)
	for first := true; ; first = false {
		err := step()
		if !kafka.Denied(err) || first && !r.hasRun() {
			return err
		}
		w.startWaits("starting: it waits for a right: " + err.Error())
		if first {
			w.log.Warn("waiting for a right that the brokers deny", "error", err)
		}
		if !backoff.Sleep(ctx, rightsRetry) {
			return ctx.Err()
		}
	}
}

// hasRun reports whether the state folder has a partition. That the folder exists proves nothing, because a refused start may have made it.
func (r *resources) hasRun() bool {
	if r.store != nil {
		return len(r.store.Positions()) > 0
	}
	has, err := hasState(r.config.storeOptions(""))
	return has && err == nil // the start that has its rights reports what is wrong with the folder
}
