package worker

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// stage is where an owned partition stands: restoring → running → revoking. From each of them it can be lost.
type stage uint8

const (
	restoring stage = iota
	running
	revoking
)

// String names the stage for logs and metrics.
func (s stage) String() string { return [...]string{"restoring", "running", "revoking"}[s] }

// partition is what the worker holds of a partition that is assigned to it. Only the loop touches it.
type partition struct {
	id      int32
	stage   stage
	task    *task.Task // of a running or revoking partition
	mailbox *task.Source
	sources []sources.Source // that have a progress row
	cutAt   time.Time        // of the last transaction that touched it

	outbox *outbox.Partition // of a running or revoking partition
}

// partitions are those that are assigned to the worker and that it has begun to take over, by their ids. Only the loop
// touches them.
type partitions map[int32]*partition

// runs reports whether a task is the one running of its partition.
func (ps partitions) runs(t *task.Task) bool {
	p := ps[t.Partition]
	return p != nil && p.task == t && p.stage == running
}

// running are the partitions that run.
func (ps partitions) running() iter.Seq[*partition] {
	return func(yield func(*partition) bool) {
		for _, p := range ps {
			if p.stage == running && !yield(p) {
				return
			}
		}
	}
}

// tasks are those of the partitions that run or are being revoked.
func (ps partitions) tasks() iter.Seq[*task.Task] {
	return func(yield func(*task.Task) bool) {
		for _, p := range ps {
			if p.task != nil && !yield(p.task) {
				return
			}
		}
	}
}

// committedSources are those of the running partitions whose start is committed.
func (ps partitions) committedSources() iter.Seq2[*task.Task, *task.Source] {
	return func(yield func(*task.Task, *task.Source) bool) {
		for p := range ps.running() {
			for _, s := range p.task.Sources() {
				if p.reads(s) && !yield(p.task, s) {
					return
				}
			}
		}
	}
}

// forgetSource forgets a source that the task has left.
func (p *partition) forgetSource(s *task.Source) {
	p.sources = slices.DeleteFunc(p.sources, func(one sources.Source) bool { return one.Topic == s.Topic && one.Partition == s.Partition })
}

// reads reports whether a source is the mailbox, or has a progress row: then it may be read.
func (p *partition) reads(s *task.Source) bool {
	return s == p.mailbox || slices.Contains(p.sources, sources.Source{Topic: s.Topic, Partition: s.Partition, Owner: p.id})
}

// startPartition gives a partition a task made of what the store has.
func (w *runningWorker) startPartition(p *partition) error {
	position, _, err := w.store.Position(p.id)
	if err != nil {
		return err
	}
	view := w.store.Partition(p.id)
	t := task.New(task.Config{
		Partition: p.id, Store: view, Registry: w.states, Ready: w.addressReady, Held: w.readers.Budget.Add,
		MessagesInMemory: w.config.Module.Application.Limits.InputsPerAddress, WebChanged: w.webChanged,
	})
	w.next.replaceTask(p.task, t)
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

// losePartitions gives up every partition, whatever the client says; what the group assigns is taken over again.
func (w *runningWorker) losePartitions(why string) {
	if len(w.partitions) > 0 {
		w.log.Warn("all partitions are lost", "why", why)
		w.events.Add(control.Event{Type: control.EventLost, Partitions: slices.Sorted(maps.Keys(w.partitions)), Error: why})
	}
	w.metrics.losses.Inc()
	w.dropUncommitted()
	if w.committing != nil {
		w.committing.partitionsLost = true // it still has the producer; a late apply to the store is a prefix of the changelog
	}
	for _, p := range w.partitions {
		w.closePartition(p)
	}
	w.owned.handOver() // nothing is left to commit for them
	w.replaceReaders()
	w.standbys.follow()
	w.updateReadiness()
}

func (w *runningWorker) closePartition(p *partition) {
	if p.task != nil {
		p.task.Release()
	}
	p.outbox.Close()
	w.messages.Drop(p.id)
	w.removePartition(p)
}

// removePartition takes a partition from the worker's, with whatever its task has collected.
func (w *runningWorker) removePartition(p *partition) {
	w.next.replaceTask(p.task, nil)
	delete(w.partitions, p.id)
}

// storeWriters keeps apart who writes to the store beside each other: a partition of it has one writer at a time, which is a
// take-over, a standby, or the commit. Only the loop touches it.
type storeWriters struct {
	last   map[int32]chan struct{} // closed when the last take-over or standby of a partition has ended
	commit chan struct{}           // closed when the loop has the last transaction back; nil: there was none
}

// next gives partitions to another writer, which closes ended when it is through. First must end those that it replaces:
// each may have a fetch in hand that it still puts there. And the running transaction: one whose partitions were lost may
// still commit, after offsets would have been fetched. The new writer waits for them even when it is cancelled, because
// who comes next waits for this one alone.
func (w *storeWriters) next(partitions []int32, ended chan struct{}) (before []chan struct{}) {
	for _, id := range partitions {
		if last := w.last[id]; last != nil {
			before = append(before, last)
		}
		w.last[id] = ended
	}
	if w.commit != nil {
		before = append(before, w.commit)
	}
	return before
}
