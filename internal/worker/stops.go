package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/membership"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// This file decides whether an error ends the worker, or stops only a part of its work.

// shutdown says whether the loop is to end, and why. Only the loop touches it.
//
// A worker that has started ends only for its own disk, its configuration, data of a newer version, a rescale, the policy fail, or another process that has its
// name. For whatever else it finds on the cluster an exit would not help: the next owner of the partition would find the same, until no worker is left.
type shutdown struct {
	started  bool      // the worker's first partitions have all run, or the group had none for it
	commitBy time.Time // when a clean stop gives its last commit up; zero: the worker was not told to stop
	endBy    time.Time // when a clean stop has to be over, even after the whole drain time
	drained  bool      // the drain of the stop is over
	failure  error     // the error that ends the loop
}

// asked reports whether the worker was told to stop. It works on during the drain.
func (e *shutdown) asked() bool { return !e.commitBy.IsZero() }

// stopping reports whether only the last commit of a stop is left.
func (e *shutdown) stopping() bool { return e.drained }

// fail ends the loop for one of the reasons above. An error that may come from the cluster goes to survives instead. Only the first error is kept.
func (e *shutdown) fail(err error) {
	if e.failure == nil {
		e.failure = err
	}
}

// survives reports whether the worker goes on after an error of work that asks the cluster, and ends the loop if it does not. Work that belongs to the start
// refuses with every error, because whoever starts a worker is there to read it, and a rollout must not go on. The loop itself sees a store that has failed.
func (e *shutdown) survives(err error, atStart bool) bool {
	_, disk := errors.AsType[*fs.PathError](err)
	if atStart || disk || errors.Is(err, protocol.ErrNewer) || errors.Is(err, takeover.ErrRescaled) {
		e.fail(err)
		return false
	}
	return true
}

// deadlines returns, when the loop has ended, until when the worker waits for the brokers, and until when for functions in process.
func (e *shutdown) deadlines() (brokers, functions time.Time) {
	commitBy := time.Now().Add(lastCommitTimeout)
	if !e.asked() {
		return commitBy.Add(membership.LeaveTimeout), commitBy.Add(stopTimeout - lastCommitTimeout)
	}
	commitBy = earlier(commitBy, e.commitBy)
	return earlier(commitBy.Add(membership.LeaveTimeout), e.endBy.Add(-closeAfterDrain)), earlier(commitBy.Add(stopTimeout-lastCommitTimeout), e.endBy)
}

// takeoverFailed stops the partition of a take-over. If there are several, each gets a take-over of its own, which shows whose error it was.
func (w *runningWorker) takeoverFailed(t *takeover.Takeover, err error) {
	ids := t.Partitions()
	if t.Cancelled() || !w.shutdown.survives(fmt.Errorf("take over partitions %v: %w", ids, err), !w.shutdown.started) {
		return
	}
	t.Cancel()
	w.takeovers.remove(t)
	if len(ids) == 1 {
		w.stops.Stop(health.Partition(ids[0]), err, w.now)
		return
	}
	w.log.Warn("a take-over has failed, its partitions are taken over one by one", "partitions", ids, "error", err)
	for _, id := range ids {
		w.takeOver([]int32{id})
	}
}

// retryStopped tries the stopped work again whose pause is over, and forgets the partitions that the worker has no longer.
func (w *runningWorker) retryStopped() {
	if w.now.Sub(w.retriedAt) < idle {
		return
	}
	w.retriedAt = w.now
	w.discoveries.GoneTopics.LookAgain()
	for _, part := range w.stops.Parts() {
		switch part := part.(type) {
		case health.Partition:
			if !w.owned.assigned[int32(part)] {
				w.stops.Forget(part)
			} else if w.partitions[int32(part)] != nil && w.stops.Due(part, w.now) {
				w.takeOver([]int32{int32(part)})
			}
		case health.Discovery:
			if w.stops.Due(part, w.now) {
				w.discoveries.Extend()
			}
		}
	}
}

// stageOf names the stage of a partition for operators. For the loop, a stopped partition is one whose restore has not succeeded yet.
func (w *runningWorker) stageOf(p *partition) string {
	if w.stops.Has(health.Partition(p.id)) {
		return "stopped"
	}
	return p.stage.String()
}
