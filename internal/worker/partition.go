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

// stage is the state of an owned partition: restoring → running → revoking. A partition can be lost in any stage.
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
	task    *task.Task // nil while restoring
	mailbox *task.Source
	sources []sources.Source // the sources that have a committed progress row
	cutAt   time.Time        // when the last transaction that touched the partition was cut
	offsets groupOffsets

	outbox *outbox.Partition // nil while restoring
}

// partitions maps ids to the assigned partitions whose take-over has begun or is done. Only the loop touches the map. The map is never replaced, so
// an iterator over it may be kept, and always yields the present partitions.
type partitions map[int32]*partition

// runs reports whether t is the current task of a running partition.
func (ps partitions) runs(t *task.Task) bool {
	p := ps[t.Partition]
	return p != nil && p.task == t && p.stage == running
}

func (ps partitions) running() iter.Seq[*partition] {
	return func(yield func(*partition) bool) {
		for _, p := range ps {
			if p.stage == running && !yield(p) {
				return
			}
		}
	}
}

// runningTask returns the task of a running partition, or nil.
func (ps partitions) runningTask(id int32) *task.Task {
	if p := ps[id]; p != nil && p.stage == running {
		return p.task
	}
	return nil
}

func (ps partitions) runningTasks() iter.Seq[*task.Task] {
	return func(yield func(*task.Task) bool) {
		for p := range ps.running() {
			if !yield(p.task) {
				return
			}
		}
	}
}

// tasks yields the tasks of the partitions that run or are being revoked.
func (ps partitions) tasks() iter.Seq[*task.Task] {
	return func(yield func(*task.Task) bool) {
		for _, p := range ps {
			if p.task != nil && !yield(p.task) {
				return
			}
		}
	}
}

// committedSources yields each source of the running partitions whose start offset is committed.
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

// forgetSource is called after the task has dropped a source.
func (p *partition) forgetSource(s *task.Source) {
	p.sources = slices.DeleteFunc(p.sources, func(one sources.Source) bool { return one.Topic == s.Topic && one.Partition == s.Partition })
}

// reads reports whether a source may be read: the source must be the mailbox, or have a committed progress row.
func (p *partition) reads(s *task.Source) bool {
	return s == p.mailbox || slices.Contains(p.sources, sources.Source{Topic: s.Topic, Partition: s.Partition, Owner: p.id})
}

// startPartition builds a partition's task from the store, and makes the partition run.
func (w *runningWorker) startPartition(p *partition) error {
	position, _, err := w.store.Position(p.id)
	if err != nil {
		return err
	}
	view := w.store.Partition(p.id)
	t := task.New(task.Config{
		Partition: p.id, Store: view, Registry: w.states, Ready: w.addressReady, Held: w.readers.Budget.Add,
		MessagesInMemory: w.config.Module.Application.Limits.InputsPerAddress, WebChanged: w.webChanged, Undeclared: w.warnOfUndeclared,
		FiredBeforeForget: w.warnOfFiredTimers(),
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
	p.offsets = newGroupOffsets(t)
	w.messages.Open(p.id, t, p.mailbox)
	w.readable.Store(p.id, p)
	p.outbox, err = w.outbox.Open(w.background.ctx, p.id, outbox.Source{Store: view, Rows: t, Running: func() bool { return p.stage == running }})
	return err
}

// losePartitions drops every partition without a last commit, even those that the Kafka client still counts as assigned. Partitions that remain assigned are taken
// over again later.
func (w *runningWorker) losePartitions(why string) {
	if len(w.partitions) > 0 {
		w.log.Warn("all partitions are lost", "why", why)
		w.events.Add(control.Event{Type: control.EventLost, Partitions: slices.Sorted(maps.Keys(w.partitions)), Error: why})
	}
	w.metrics.losses.Inc()
	w.dropUncommitted()
	if w.committing != nil {
		w.committing.partitionsLost = true // the commit keeps its producer; its late write to the store is a prefix of the changelog
	}
	for _, p := range w.partitions {
		w.closePartition(p)
	}
	w.loseDrainedRequests()
	// A running transaction can still commit, because the worker may have stayed a member. Behind the
	// barrier of the next owner it would double its effects, so finishRevokes hands over at its end.
	if w.committing == nil {
		w.owned.handOver()
	}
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

// removePartition forgets a partition, together with the uncommitted rows of its task.
func (w *runningWorker) removePartition(p *partition) {
	w.next.replaceTask(p.task, nil)
	delete(w.partitions, p.id)
	w.readable.Delete(p.id) // before the hand-over, after which the store falls behind
}

// storeWriters ensures that each partition of the store has one writer at a time: a take-over, a standby, or the commit. Only the loop touches it.
type storeWriters struct {
	last   map[int32]chan struct{} // closed when the last take-over or standby of a partition has ended
	commit chan struct{}           // closed when the loop knows the last transaction's outcome; nil before the first
}

// next registers a new writer of the partitions, which must close ended when it is done. The writer must first wait for the returned channels. They stand for the
// previous writers, which may still be storing a fetch, and for the running transaction, which may commit even though its partitions were lost, after the new
// writer would have fetched the offsets. The writer must wait even if it is cancelled, because its successor waits for this writer alone.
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
