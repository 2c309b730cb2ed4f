package worker

import (
	"context"
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
)

// View reads the state of an address as it was last committed: nothing of a transaction that may still be aborted is in it,
// and all of it is of one moment. It follows a commit at once, but not in the same instant: who reads an egress topic may
// know of a commit first. A sink does not: what it gets was in the store before.
//
// It answers for the partitions that this worker runs. For another the error is a *view.NotOwned, for one that is being restored it
// wraps view.ErrRestoring. A worker that the group has dropped without its knowledge, such as one that was stopped for longer than
// the session, answers with what it had until it learns of that. View may be called from any goroutine.
func (w *Worker) View(ctx context.Context, a protocol.Address) (view.State, error) {
	r := w.running.Load()
	if r == nil {
		return view.State{}, view.Error(a, view.ErrNotRunning)
	}
	return r.view(ctx, a)
}

// view is View once the worker runs.
func (w *runningWorker) view(ctx context.Context, a protocol.Address) (view.State, error) {
	r := view.Reader{Worker: w.self.Name, Partitions: w.plan.Partitions, Store: w.store, Inspect: w.inspect, Owner: w.ownerOf}
	return r.Read(ctx, a)
}

// ownerOf asks the group whose a partition is.
func (w *runningWorker) ownerOf(ctx context.Context, partition int32) (worker, host string, err error) {
	owner, err := w.peers.Owner(ctx, partition)
	return owner.Name, owner.Host, err
}

// inspect asks the loop how a partition stands.
func (w *runningWorker) inspect(ctx context.Context, id int32, fn protocol.TypeName) (s view.Standing, err error) {
	err = w.background.ask(ctx, func() {
		p := w.partitions[id]
		if p == nil || p.stage == restoring {
			s = view.Standing{Restoring: p != nil || w.owned.assigned[id]}
			return
		}
		s = view.Standing{Ownership: p, States: w.states.States(fn)} // a revoked partition is ours until its last commit
	})
	if errors.Is(err, errNoLoop) {
		err = view.ErrNotRunning
	}
	return s, err
}
