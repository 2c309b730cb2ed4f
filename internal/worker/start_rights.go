package worker

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file decides whether a start waits for a right that the cluster denies.

// rightsRetry is the pause before a step that was denied is tried again. Brokers log each denial.
const rightsRetry = 2 * time.Second

// awaitRights runs a step of the start. At a worker's very first start, a missing right is a wrong setting, and the start ends with the step's advice. Later the
// worker waits for the right, as it would have done without the restart. Every start waits for a broker that limits new connections.
func (r *resources) awaitRights(ctx context.Context, w *Worker, doing string, step func() error) error {
	w.startWaits(doing)
	for first := true; ; first = false {
		err := step()
		for dial.Limited(err) && backoff.Sleep(ctx, brokersRetry) {
			err = step()
		}
		if !kafka.Denied(err) || first && !r.startedBefore() {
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

// startedBefore reports whether an earlier process has opened the state folder, which it does only after the topics and a transaction were allowed. Stored
// partitions would be no sign: a worker may have none, or be killed before they are on disk.
func (r *resources) startedBefore() bool {
	if r.store != nil {
		return r.store.Identity().PreviousNonce() != ""
	}
	o := r.config.storeOptions("")
	o.ReadOnly = true
	store, err := state.Open(o)
	return err == nil && store.Close() == nil // the start that has its rights reports what is wrong with the folder
}
