package worker

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/discovery"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// This file decides when to cut the next transaction, and starts its commit.

const (
	// youngCall is the age up to which a cut waits for a call in flight, if the wait saves work. A message between functions that is done before the cut needs
	// no row, and a backlog is done sooner in large transactions.
	youngCall = 5 * time.Millisecond

	// shortestWait is the lower bound of the time that a cut allows for young calls. A shorter time only makes transactions smaller.
	shortestWait = 4 * time.Millisecond

	// replyGap is for how long after the answer of a service the next one is expected. Requests that one commit has released tend to end together.
	replyGap = 2 * time.Millisecond
)

// cutTransaction is a transaction from its cut to its end. The committer gets only the commit.Transaction; the rest is what the loop needs
// when it learns the outcome.
type cutTransaction struct {
	commit.Transaction
	waiters

	tasks          []*task.Task           // the tasks with rows in the transaction
	switches       router.Switches        // the path switches that began at this cut
	discoveries    []*discovery.Discovery // the discoveries with progress rows in the transaction
	effectCount    int
	bytes          int           // the size of the effects
	partitionsLost bool          // the worker has lost its partitions since the cut
	ended          chan struct{} // closed when the loop has learned the outcome
}

// maybeCut cuts the next transaction if the cut is due. Otherwise it returns when the cut will be due, or zero if only an event can make it due.
func (w *runningWorker) maybeCut() (again time.Time) {
	if w.committing != nil {
		return again
	}
	w.settleRecording()
	if !w.next.any() {
		w.next.since = time.Time{}
		if w.messages.MaySwitch() {
			w.messages.LearnEnds(w.epoch.ctx, w.messages.Cut(w.now))
		}
		return again
	}
	if w.next.since.IsZero() {
		w.next.since = w.now
	}
	if at := w.cutTime(); w.now.Before(at) {
		return at
	}
	w.cut()
	return again
}

// cutTime is when the collected effects are to be committed.
func (w *runningWorker) cutTime() time.Time {
	next := &w.next
	interval := next.lastCut.Add(w.module.get().Application.CommitInterval)
	if w.shutdown.stopping() || len(w.drains) > 0 || len(next.barriers) > 0 || next.full() || next.bulk.full() {
		return w.now
	}
	interval = laterOf(interval, w.waitForBacklogUntil())
	switch chains := next.waitForChainsUntil(w.now); {
	case w.messages.Holds(w.now):
		return next.since.Add(router.HoldFor)
	case chains.After(w.now):
		return chains
	case next.fullOfChains(): // the chains are stalled, and only a cut lets new ones begin
		return next.since.Add(chainStall)
	case next.replies > 0:
		return laterOf(interval, w.repliesDone())
	case !w.dispatcher.Latest().After(w.now.Add(-youngCall)):
		return interval
	case next.chains().waiting == 0 && !w.dispatcher.Backlog(): // a wait would spare no row, and no backlog needs large transactions
		return interval
	}
	at := next.since.Add(next.waitForYoungCalls())
	at = earlier(at, w.dispatcher.Latest().Add(youngCall)) // after this time no call in flight is young
	return laterOf(interval, at)
}

// repliesDone is until when a cut waits for the functions to take the answers of services, and for further answers. A function's next request begins only
// after a commit, so without the wait each step of a workflow would take two commits.
func (w *runningWorker) repliesDone() time.Time {
	at := w.dispatcher.Latest().Add(youngCall)
	if w.httpEgresses.waiting() > w.next.replies {
		at = laterOf(at, w.next.repliedAt.Add(replyGap))
	}
	return earlier(at, w.next.since.Add(max(2*youngCall, 2*w.next.lastCommit)))
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// cut closes the next transaction and begins to commit it. A cut lies between two steps of the loop, so all effects of an answer are in the same
// transaction.
func (w *runningWorker) cut() {
	next := &w.next
	next.cuts++
	_, size := next.size()
	w.calls.Salt.Store(uint32(next.cuts))
	tx := &cutTransaction{bytes: size, ended: make(chan struct{})}
	tx.ID, tx.CutAt, tx.Token = fmt.Sprintf("%s/%s/%d", w.self.Name, w.store.Identity().Nonce, next.cuts), w.now, w.owned.memberToken
	for _, b := range next.barriers {
		tx.AddBarrier(b, w.self.Name)
	}
	tx.switches = w.messages.Cut(w.now) // must precede the cut of the partitions, because it may give them rows
	for _, p := range w.partitions {
		if p.task != nil && p.task.Rows.Touched() {
			tx.addPartition(p, w.gate)
		}
	}
	w.cutRecorded(tx)
	tx.discoveries = w.discoveries.TakeCut()
	tx.Records, tx.Letters = next.records, next.letters // must follow messages.Cut, or the mailbox records that it adds would be lost
	tx.waiters, tx.Audited = next.waiters, len(next.requests) > 0
	tx.effectCount += len(tx.Records)
	next.clear()
	next.since, next.lastCut = time.Time{}, w.now
	w.committing, w.writers.commit = tx, tx.ended
	w.metrics.effects.Observe(float64(tx.effectCount))
	w.committer.Start(func() {
		began := time.Now()
		aborted, err := w.committer.Commit(w.background.ctx, &tx.Transaction)
		ended := time.Now()
		w.background.post(func() { w.transactionEnded(tx, ended.Sub(began), aborted, err) })
		if err == nil && aborted == nil {
			observeLatencies(tx.latencies, ended)
		}
	})
}

// addPartition cuts the task and the outbox of a partition, and adds its rows and offsets to the transaction.
func (tx *cutTransaction) addPartition(p *partition, gate *horizon.Gate) {
	p.cutAt = tx.CutAt
	part := commit.Part{Partition: p.id, Rows: p.task.Cut(tx.ID, tx.CutAt).Rows}
	p.outbox.Cut()
	gate.Cut(p.task)
	part.Offsets = p.offsets.cut(p.task, gate, tx.CutAt)
	tx.Parts, tx.tasks = append(tx.Parts, part), append(tx.tasks, p.task)
	tx.effectCount += len(part.Rows)
}
