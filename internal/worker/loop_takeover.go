package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// newTakeoverEnv returns what take-overs, standbys and the search for new sources share.
func (w *runningWorker) newTakeoverEnv() *takeover.Env {
	return &takeover.Env{
		Log: w.log, Module: w.Module, Plan: w.plan, Store: w.store, Sources: w.sources,
		Cluster: w.peers.Cluster, Group: w.peers, Settings: w.clients.settings.ForCluster(w.clusterID), ChangelogID: w.topics.ChangelogID(),
		StateFolder: w.StateDir, AcceptOffsetReset: w.AcceptOffsetReset, TransactionTimeout: w.TransactionTimeout,
		Fence: w.self.FenceDead, Unfinished: w.self.Unfinished,
		Commit:   func(b *takeover.Barrier) { w.background.post(func() { w.effects.addBarrier(b) }) },
		Spawn:    w.background.run,
		Restored: w.metrics.restored, Left: w.metrics.restoreLeft, Truncations: w.metrics.truncations,
	}
}

// takeovers are those that are on their way. Each brings partitions from assigned to running, beside the loop. Only the loop
// touches them.
type takeovers struct {
	env        *takeover.Env
	background *background
	writers    *writers
	end        *ending
	restored   func(*takeover.Takeover) // called in the loop for one that has ended well

	now []*takeover.Takeover
}

// of is the take-over that a partition is in, nil: none.
func (ts *takeovers) of(id int32) *takeover.Takeover {
	for _, t := range ts.now {
		if slices.Contains(t.Partitions(), id) {
			return t
		}
	}
	return nil
}

// begin takes partitions over until ctx is done. What the disk has is served in some milliseconds: it does not wait for what is
// restored from the log's start.
func (ts *takeovers) begin(ctx context.Context, ids []int32) {
	slices.Sort(ids)
	onDisk, missing := []int32{}, []int32{}
	for _, id := range ids {
		if _, known, err := ts.env.Store.Position(id); known && err == nil {
			onDisk = append(onDisk, id)
		} else {
			missing = append(missing, id)
		}
	}
	for _, together := range [][]int32{onDisk, missing} {
		if len(together) > 0 {
			ts.beginTogether(ctx, together)
		}
	}
}

// beginTogether starts one take-over.
func (ts *takeovers) beginTogether(ctx context.Context, ids []int32) {
	t := ts.env.New(ctx, ids)
	before := ts.writers.next(ids, t.Ended)
	ts.now = append(ts.now, t)
	ts.background.run(func() {
		defer close(t.Ended)
		ts.background.await(before)
		if t.Cancelled() {
			return
		}
		err := t.Run()
		switch {
		case err == nil:
			ts.background.post(func() { ts.restored(t) })
		case !t.Cancelled():
			ts.background.post(func() { ts.end.fail(fmt.Errorf("take over partitions %v: %w", ids, err)) })
		}
	})
}

// remove forgets a take-over.
func (ts *takeovers) remove(t *takeover.Takeover) {
	ts.now = slices.DeleteFunc(ts.now, func(other *takeover.Takeover) bool { return other == t })
}

// cancel lets go of all partitions under restore.
func (ts *takeovers) cancel() {
	for _, t := range ts.now {
		t.Cancel()
	}
	ts.now = nil
}

// takeOver begins to take over partitions.
func (w *runningWorker) takeOver(ids []int32) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id int32) bool {
		p := w.partitions[id]
		return p != nil && p.stage != restoring || w.takeovers.of(id) != nil
	})
	if len(ids) == 0 || w.end.stopping() {
		return
	}
	for _, id := range ids {
		w.partitions[id] = &partition{id: id, stage: restoring}
	}
	w.takeovers.begin(w.epoch.ctx, ids)
	w.standbys.follow() // what is taken over is followed no more
	w.report()
}

// dropTakeover lets go of a partition under restore; the take-over of the others starts again.
func (w *runningWorker) dropTakeover(id int32) {
	t := w.takeovers.of(id)
	if t == nil {
		return
	}
	t.Cancel()
	w.takeovers.remove(t)
	w.effects.barriers = slices.DeleteFunc(w.effects.barriers, func(b *takeover.Barrier) bool { return b.Takeover == t })
	delete(w.partitions, id)
	w.takeOver(slices.DeleteFunc(slices.Clone(t.Partitions()), func(other int32) bool { return other == id }))
}

// runRestored lets partitions run that are restored.
func (w *runningWorker) runRestored(t *takeover.Takeover) {
	if t.Cancelled() {
		return
	}
	w.takeovers.remove(t)
	for _, id := range t.Partitions() {
		w.partitions[id].sources = t.SourcesOf(id)
		w.recorder.TakenOver(id, t.Last(id))
		if err := w.start(w.partitions[id]); err != nil {
			w.end.fail(err)
			return
		}
	}
	w.messages.Reset()
	w.refetch()
	w.events.Add(control.Event{Type: control.EventTakenOver, Partitions: t.Partitions(), Seconds: time.Since(t.Began).Seconds()})
	w.log.Info("partitions run", "partitions", t.Partitions(), "took", time.Since(t.Began).Round(time.Millisecond).String())
	w.report()
}

// takeOverAgain takes all partitions over again, because a reader found that the log of one of its sources is not what it
// was. See internal/worker/takeover/truncation.go.
func (w *runningWorker) takeOverAgain() {
	if w.end.stopping() {
		return
	}
	w.lose("the log of a source is not what it was")
	w.owned.takeOverAll()
}
