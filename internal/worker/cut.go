package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// youngCall is how recently a call must have begun for a cut to wait for it: its effects may still
	// get into the transaction, and a message that is done before the cut needs no row.
	youngCall = 5 * time.Millisecond

	// shortestWait is how long effects wait at least while young calls are in flight: less only makes
	// transactions smaller.
	shortestWait = 4 * time.Millisecond
)

// txContent is what was collected between two cuts. From its cut on it belongs to the goroutine that commits it,
// until it is posted back.
type txContent struct {
	id          string
	cutAt       time.Time
	parts       []part
	records     []*kgo.Record
	letters     []*kgo.Record // those of the records that are dead letters
	barriers    []*takeover.Barrier
	switches    router.Switches    // that began at this cut
	requests    []*operate.Request // of operators
	web         []*task.WebRequest // that it changes
	growths     []*growth          // whose sources have their progress rows among the rows
	calls       []latency          // whose effects it has; the committing goroutine's
	traced      traces.Calls       // likewise, those that are recorded
	recorded    *recorder.Pages
	pages       []*kgo.Record // made of recorded; the committing goroutine's
	effectCount int
	bytes       int // of the effects
	captured    string
	orphan      bool          // its partitions were lost while it ran
	ended       chan struct{} // closed when the loop has it back
}

// part is what a transaction does to one partition.
type part struct {
	id      int32
	task    *task.Task // nil: under restore
	rows    []state.Row
	offsets []sourceOffset
	guess   bool
	run     string // of recording, which is named beside the offsets
	last    int64  // changelog offset of the last row, once acknowledged
}

// sourceOffset is what the group's offset of a source becomes.
type sourceOffset struct {
	topic     string
	partition int32
	offset    int64
}

// maybeCut begins a transaction when it is time, and returns when to think of it again, zero for not by itself.
func (w *runningWorker) maybeCut() (again time.Time) {
	if w.committing != nil {
		return again
	}
	w.settleRecording()
	if !w.effects.any() {
		w.effects.since = time.Time{}
		if w.messages.MaySwitch() {
			w.messages.LearnEnds(w.epoch.ctx, w.messages.Cut(w.now))
		}
		return again
	}
	if w.effects.since.IsZero() {
		w.effects.since = w.now
	}
	if at := w.cutTime(); w.now.Before(at) {
		return at
	}
	w.cut()
	return again
}

// cutTime is when the collected effects are to be committed.
func (w *runningWorker) cutTime() time.Time {
	e := &w.effects
	interval := e.lastCut.Add(w.module.get().Application.CommitInterval)
	if w.end.stopping() || len(e.barriers) > 0 || e.full() || e.bulk.full() {
		return w.now
	}
	switch chains := e.chainsMove(w.now); {
	case w.messages.Holds(w.now):
		return e.since.Add(router.HoldFor)
	case chains.After(w.now):
		return chains
	case e.fullOfChains(): // they stand, and only the cut lets others begin
		return e.since.Add(chainsStand)
	case !w.dispatcher.Latest().After(w.now.Add(-youngCall)):
		return interval
	}
	at := e.since.Add(max(shortestWait, 2*e.lastCommit))
	at = earlier(at, w.dispatcher.Latest().Add(youngCall)) // from when on nothing in flight is young
	if interval.After(at) {
		return interval
	}
	return at
}

// cut closes what is collected into a transaction and begins to commit it. It lies between two steps of the loop,
// so all effects of an answer are on one side of it.
func (w *runningWorker) cut() {
	e := &w.effects
	e.cuts++
	_, size := e.size()
	w.calls.Salt.Store(uint32(e.cuts))
	tx := &txContent{
		id:    fmt.Sprintf("%s/%s/%d", w.names.worker, w.store.Identity().Nonce, e.cuts),
		cutAt: w.now, bytes: size, captured: w.owned.captured, barriers: e.barriers, ended: make(chan struct{}),
	}
	for _, b := range tx.barriers {
		tx.addBarrier(b, w.names.worker)
	}
	tx.switches = w.messages.Cut(w.now) // BEFORE the partitions, which may get rows by it
	for _, p := range w.partitions {
		if p.task == nil || !p.task.Touched() {
			continue
		}
		p.cutAt = w.now
		c := p.task.Cut(tx.id, w.now)
		part := part{id: p.id, task: p.task, rows: c.Rows}
		p.outbox.Cut()
		for _, s := range p.task.Sources() {
			if !module.HasIngressID(s.Topic) { // the group has nothing to do with another cluster
				part.offsets = append(part.offsets, sourceOffset{s.Topic, s.Partition, s.Written()})
			}
		}
		tx.parts = append(tx.parts, part)
		tx.effectCount += len(c.Rows)
	}
	w.cutRecorded(tx)
	tx.growths = w.growths.takeCut()
	tx.records, tx.letters, tx.requests, tx.web, tx.calls, tx.traced = e.records, e.letters, e.requests, e.web, e.calls, e.traced
	tx.effectCount += len(tx.records)
	e.clear()
	e.since, e.lastCut = time.Time{}, w.now
	w.committing, w.writers.commit = tx, tx.ended
	w.metrics.effects.Observe(float64(tx.effectCount))
	ctx := w.background.ctx
	w.background.run(func() {
		began := time.Now()
		aborted, err := w.committer.commit(ctx, tx)
		ended := time.Now()
		took := ended.Sub(began)
		w.background.post(func() {
			w.traceCommit(tx, errors.Join(aborted, err))
			switch {
			case err != nil:
				w.end.fail(err)
			case aborted != nil:
				w.notCommitted(tx, aborted)
			default:
				w.committed(tx, took)
			}
		})
		if err == nil && aborted == nil {
			observeLatencies(tx.calls, ended)
		}
	})
}

// committed goes on after a transaction whose rows are in the store.
func (w *runningWorker) committed(tx *txContent, took time.Duration) {
	w.committing = nil
	close(tx.ended)
	operate.EndAll(tx.requests, tx.id, tx.cutAt, nil)
	w.web.Committed(tx.web)
	w.committedEvents(tx)
	w.held.Committed(tx.records, tx.letters)
	w.effects.committed(tx, took, w.TransactionTimeout)
	w.owned.reached()
	if tx.orphan {
		w.finishRevokes()
		return
	}
	w.metrics.commits.Observe(took.Seconds())
	w.recorder.Committed(tx.recorded)
	for i := range tx.parts {
		t := tx.parts[i].task
		if p := w.partitions[tx.parts[i].id]; t != nil && p != nil && p.task == t {
			t.Committed()
			p.outbox.Committed()
		}
	}
	for _, b := range tx.barriers {
		b.Committed()
	}
	for _, g := range tx.growths {
		w.growths.committed(g)
	}
	w.messages.LearnEnds(w.epoch.ctx, tx.switches)
	w.finishRevokes()
}
