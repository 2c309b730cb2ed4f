package worker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// notCommitted goes on after a transaction that was not committed.
func (w *runningWorker) notCommitted(tx *cutTransaction, err error) {
	w.committing = nil
	w.stall.Failed(&tx.Transaction, err)
	close(tx.ended)
	operate.EndAll(tx.requests, tx.ID, tx.CutAt, whatOfRequests(err))
	if errors.Is(err, commit.ErrRecording) {
		w.recorder.Refused(err, w.now)
	}
	if tx.orphan {
		w.finishRevokes()
		return
	}
	w.metrics.aborts.WithLabelValues(abortReason(err)).Inc()
	if errors.Is(err, context.DeadlineExceeded) {
		w.effects.timedOut()
	}
	switch {
	case errors.Is(err, transaction.ErrOwnership):
		w.log.Warn("transaction not committed, all partitions are lost", "transaction", tx.ID, "error", err)
		w.lose("ownership was lost")
		w.owned.refused(w.now)
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch), errors.Is(err, kerr.InvalidProducerIDMapping):
		// A loss of the producer id means that somebody may have taken over.
		w.log.Warn("transaction not committed, the producer was fenced", "transaction", tx.ID, "error", err)
		w.lose("the producer was fenced")
		w.owned.takeOverAll()
	default:
		said := []any{"transaction", tx.ID, "error", err}
		if why, _ := w.stall.Why(); why != "" {
			said = append(said, "why", why)
		}
		w.log.Warn("transaction aborted, its inputs are read again", said...)
		w.abort()
	}
	w.finishRevokes()
}

// whatOfRequests is what operators are told of their changes in such a transaction. One that may have been committed must not be called
// unwritten: a message would be sent twice.
func whatOfRequests(err error) error {
	if errors.Is(err, transaction.ErrUntold) {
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

// drop forgets all that is not committed: effects, queues, calls in flight. Effects that were collected since the
// cut rest on those of the cut, and so do the calls that saw them; an abort of some partitions only would keep half
// of a message between two of them.
func (w *runningWorker) drop() {
	w.epoch.renew(w.background.ctx)
	w.book.Keep()
	w.effects.drop()
	w.recorder.Settle(w.now)
	w.messages.Abort()
	w.dispatcher.Forget()
	w.takeovers.cancel()
}

// abort builds every task again from the store and the committed positions.
func (w *runningWorker) abort() {
	w.drop()
	var again []int32
	for id, p := range w.partitions {
		if p.task != nil {
			p.task.Release()
		}
		switch p.stage {
		case revoking:
			p.outbox.Close()
			w.remove(p)
		case restoring:
			again = append(again, id)
		case running:
			if err := w.start(p); err != nil {
				w.end.fail(err)
				return
			}
		}
	}
	w.refetch()
	w.takeOver(again)
	w.report()
}

// lose gives up every partition, whatever the client says; what the group assigns is taken over again.
func (w *runningWorker) lose(why string) {
	if len(w.partitions) > 0 {
		w.log.Warn("all partitions are lost", "why", why)
		w.events.Add(control.Event{Type: control.EventLost, Partitions: slices.Sorted(maps.Keys(w.partitions)), Error: why})
	}
	w.metrics.losses.Inc()
	w.drop()
	if w.committing != nil {
		w.committing.orphan = true // it still has the producer; a late apply to the store is a prefix of the changelog
	}
	for _, p := range w.partitions {
		w.forget(p)
	}
	w.owned.handOver() // nothing is left to commit for them
	w.refetch()
	w.standbys.follow()
	w.report()
}

func (w *runningWorker) forget(p *partition) {
	if p.task != nil {
		p.task.Release()
	}
	p.outbox.Close()
	w.messages.Drop(p.id)
	w.remove(p)
}

// remove takes a partition from the worker's, with whatever its task has collected.
func (w *runningWorker) remove(p *partition) {
	w.effects.replaceTask(p.task, nil)
	delete(w.partitions, p.id)
}

// start gives a partition a task made of what the store has.
func (w *runningWorker) start(p *partition) error {
	position, _, err := w.store.Position(p.id)
	if err != nil {
		return err
	}
	view := w.store.Partition(p.id)
	t := task.New(task.Config{
		Partition: p.id, Store: view, Registry: w.states, Ready: w.ready, Held: w.readers.Budget.Add,
		MessagesInMemory: w.Module.Application.Limits.InputsPerAddress, WebChanged: w.webChanged,
	})
	w.effects.replaceTask(p.task, t)
	p.task, p.mailbox, p.stage, p.cutAt = t, nil, running, w.now
	if err := t.Restore(position.Offset); err != nil {
		return err
	}
	for _, s := range p.sources {
		progress, known, err := task.Progress(view, s.Topic, s.Partition)
		if err != nil {
			return err
		}
		if !known {
			return takeover.ErrNoProgress(s)
		}
		source := task.NewSource(s.Topic, s.Partition, w.sources.TopicID(s.Topic), progress)
		source.Ingress = s.Topic != w.topics.Mailbox
		t.AddSource(source)
		if s.Topic == w.topics.Mailbox {
			p.mailbox = source
		}
	}
	w.messages.Open(p.id, t, p.mailbox)
	p.outbox, err = w.outbox.Open(w.background.ctx, p.id, outbox.Source{Store: view, Rows: t, Running: func() bool { return p.stage == running }})
	return err
}
