package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/discovery"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/partitions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// This file cuts the next transaction, starts its commit, and handles the outcome.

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

// forKafka returns the part that is written. Both tx and the result may be nil.
func (tx *cutTransaction) forKafka() *commit.Transaction {
	if tx == nil {
		return nil
	}
	return &tx.Transaction
}

// addRecorded gives a transaction the recorded calls of the partitions that it changes.
func (tx *cutTransaction) addRecorded(r *recorder.Recorder) {
	changed := make([]int32, 0, len(tx.Parts))
	for i := range tx.Parts {
		if !tx.Parts[i].Restoring {
			changed = append(changed, tx.Parts[i].Partition)
		}
	}
	tx.Recorded = r.Cut(tx.ID, changed)
	for i := range tx.Parts {
		if !tx.Parts[i].Restoring {
			tx.Parts[i].RecordingRun = tx.Recorded.Run
		}
	}
}

// maybeCut cuts the next transaction if txn.Timing says that the cut is due. Otherwise it returns when
// the cut will be due, or zero if only an event can make it due. Only one commit runs at a time,
// because each transaction builds on the one before.
func (l *loop) maybeCut() (again time.Time) {
	if l.committing != nil {
		return again
	}
	l.settleRecording()
	at, found := l.timing.Due()
	if !found {
		if l.messages.MaySwitch() {
			l.messages.LearnEnds(l.state.Epoch(), l.messages.Cut(l.state.Now()))
		}
		return again
	}
	if l.state.Now().Before(at) {
		return at
	}
	l.cut()
	return again
}

// cut closes the next transaction and begins to commit it. No commit may be running. A cut never lies
// within apply, so all effects of an answer are in the same transaction.
func (l *loop) cut() {
	number := l.next.BeginCut()
	_, size := l.next.Size()
	l.calls.Salt.Store(uint32(number))
	tx := &cutTransaction{bytes: size, ended: make(chan struct{})}
	tx.ID, tx.CutAt, tx.Token = fmt.Sprintf("%s/%s/%d", l.opened.self.Name, l.opened.store.Identity().Nonce, number), l.state.Now(), l.owned.Status().Token
	for _, b := range l.next.Barriers() {
		tx.AddBarrier(b, l.opened.self.Name)
	}
	l.deaths.Cut()
	tx.switches = l.messages.Cut(l.state.Now()) // must precede the cut of the partitions, because it may give them rows
	for p := range l.partitions.All() {
		if p.Task() != nil && p.Task().Rows.Touched() {
			part := l.partitions.Cut(p, tx.ID, l.gate, tx.CutAt)
			tx.Parts, tx.tasks = append(tx.Parts, part), append(tx.tasks, p.Task())
			tx.effectCount += len(part.Rows)
		}
	}
	l.atCut(tx)
	tx.Records, tx.Letters = l.next.EndCut(l.state.Now()) // must follow messages.Cut, or the mailbox records that it adds would be lost
	tx.waiters = l.waiters.take()
	tx.Audited = len(tx.requests) > 0
	tx.effectCount += len(tx.Records)
	l.committing = tx
	l.restores.Committing(tx.ended)
	l.metrics.effects.Observe(float64(tx.effectCount))
	l.committer.Start(func() {
		began := time.Now()
		aborted, err := l.committer.Commit(l.state.Context(), &tx.Transaction)
		ended := time.Now()
		l.state.Post(func() { l.transactionEnded(tx, ended.Sub(began), aborted, err) })
		if err == nil && aborted == nil {
			observeLatencies(tx.latencies, ended)
		}
	})
}

// transactionEnded handles the outcome of commit.Committer.Commit on the loop. The error err is fatal; aborted says why the transaction was not committed.
func (l *loop) transactionEnded(tx *cutTransaction, took time.Duration, aborted, err error) {
	l.traceCommit(tx, errors.Join(aborted, err))
	switch {
	case err != nil:
		l.state.Fail(err)
	case aborted != nil:
		l.notCommitted(tx, aborted)
	default:
		l.committed(tx, took)
	}
}

// committed handles a transaction that is committed, and whose rows are in the store.
func (l *loop) committed(tx *cutTransaction, took time.Duration) {
	l.committing = nil
	l.tellCommitted(tx)
	l.next.Committed(tx.effectCount, tx.bytes, took, l.opened.config.TransactionTimeout)
	l.owned.GroupReached()
	if !tx.partitionsLost {
		l.metrics.commits.Observe(took.Seconds())
		l.afterCommit(tx)
	}
	l.finishRevokes()
}

// notCommitted recovers from a failed transaction. If ownership or the producer was lost, the worker loses all partitions; otherwise it rebuilds the tasks.
func (l *loop) notCommitted(tx *cutTransaction, err error) {
	l.committing = nil
	l.tellAborted(tx, err)
	if tx.partitionsLost {
		l.finishRevokes()
		return
	}
	l.metrics.aborts.WithLabelValues(abortReason(err)).Inc()
	if errors.Is(err, context.DeadlineExceeded) {
		l.next.TimedOut()
	}
	switch {
	case errors.Is(err, transaction.ErrOwnership):
		l.log.Warn("transaction not committed, all partitions are lost", "transaction", tx.ID, "error", err)
		l.losePartitions("ownership was lost")
		l.owned.Refused(l.state.Now())
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch), errors.Is(err, kerr.InvalidProducerIDMapping):
		// A loss of the producer id means that another worker may have taken over.
		l.log.Warn("transaction not committed, the producer was fenced", "transaction", tx.ID, "error", err)
		l.losePartitions("the producer was fenced")
		l.owned.TakeOverAll()
	case errors.Is(err, commit.ErrChangelog):
		l.log.Warn("transaction aborted, all partitions are taken over again", "transaction", tx.ID, "error", err)
		l.losePartitions("the changelog is not what it was")
		l.owned.TakeOverAll()
	default:
		l.discoveries.LookSoon() // the changelog or the mailbox may have been deleted
		said := []any{"transaction", tx.ID, "error", err}
		if why, _ := l.health.stall.Why(); why != "" {
			said = append(said, "why", why)
		}
		l.log.Warn("transaction aborted, its inputs are read again", said...)
		l.abort()
	}
	l.finishRevokes()
}

// errorForOperators returns the error for operators whose changes were in a failed transaction. A transaction that may have been committed must not be reported as
// unwritten, or the operator would send a message twice.
func errorForOperators(err error) error {
	if errors.Is(err, transaction.ErrOutcomeUnknown) {
		return control.ErrUnknown
	}
	return control.ErrNotWritten
}

func abortReason(err error) string {
	switch {
	case errors.Is(err, transaction.ErrOwnership):
		return "ownership"
	case errors.Is(err, commit.ErrRecordRefused):
		return "record"
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return "fenced"
	}
	return "other"
}

// abort builds every task again from the store and the committed positions, so that the failed
// transaction has left no trace. A running partition keeps its *partitions.Partition, because the
// worker has owned it throughout. One that is being revoked has nothing left to commit, and goes.
func (l *loop) abort() {
	l.dropUncommitted()
	var again []int32
	for p := range l.partitions.All() {
		if p.Task() != nil {
			p.Task().Release()
		}
		switch p.Stage() {
		case partitions.Revoking:
			p.Outbox().Close()
			l.deaths.Close(p.ID())
			l.partitions.Remove(p.ID())
		case partitions.Restoring:
			again = append(again, p.ID())
		case partitions.Running:
			if err := l.startPartition(p); err != nil {
				l.state.Fail(err)
				return
			}
		}
	}
	l.replaceReaders()
	l.takeOver(again)
	l.updateReadiness()
}
