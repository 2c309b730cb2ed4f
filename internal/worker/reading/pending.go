package reading

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// This file applies limits.pending. A record counts in the partition of its address, whichever partition has read it.
//
// No worker knows how full the partitions of the others are. So a record for another worker always goes to the mailbox topic, and meets the limit when it
// is read from there. A mailbox that waits makes no circle of workers: its senders go on, and calls alone empty its partition.

// mailboxRoom is the multiple of the limit at which a mailbox waits. The mailbox waits last, because it has the messages of all functions.
const mailboxRoom = 2

// destination is where a record goes. Without functions it may go to any.
type destination struct {
	task      *task.Task
	functions []protocol.TypeName
}

// fullTasks returns the tasks that have reached the limit, if pendingFull is this policy. Mostly there are none, and no record has to be looked at.
func (rs *Readers) fullTasks(policy string) (full map[int32]*task.Task) {
	limits := &rs.Module.Application.Limits
	if limits.PendingFull != policy {
		return nil
	}
	for t := range rs.Tasks {
		if t.Queues.Pending.Count().Bytes < limits.PendingBytes || !rs.Runs(t) {
			continue
		}
		if full == nil {
			full = map[int32]*task.Task{}
		}
		full[t.Partition] = t
	}
	return full
}

// findFull returns the first destination of these messages that has a multiple of the limit on disk, or nil. Messages of functions do not count.
func (rs *Readers) findFull(full map[int32]*task.Task, f *Feed, envelopes []protocol.Envelope, multiple float64) *destination {
	for _, e := range envelopes {
		t, functions := full[router.Partition(e.Target.ID, rs.Partitions)], f.targets
		if t == nil {
			continue
		}
		if f.IsMailbox() {
			if _, origin := task.CutOrigin(e.Invocation); origin == nil {
				continue
			}
			functions = []protocol.TypeName{e.Target.Type}
		}
		if rs.fillsDisk(t, functions, multiple) {
			return &destination{t, functions}
		}
	}
	return nil
}

// noteFull remembers a full partition to which a batch has added, so that the source waits for that partition.
func (rs *Readers) noteFull(b *Batch) {
	f := b.Feed
	if f.waits != NoReason && f.filled != nil { // the batch was on its way already
		return
	}
	f.filled = nil
	if full := rs.fullTasks(module.PendingPause); full != nil {
		f.filled = rs.findFull(full, f, b.Envelopes, f.room())
	}
}

func (f *Feed) room() float64 {
	if f.IsMailbox() {
		return mailboxRoom
	}
	return 1
}

// awaitedTask returns the task for whose pending messages a source has to wait, or nil. It compares with a part of the limit.
func (rs *Readers) awaitedTask(f *Feed, part float64) *task.Task {
	switch {
	case rs.Module.Application.Limits.PendingFull != module.PendingPause:
	case f.filled != nil && rs.fillsDisk(f.filled.task, f.filled.functions, part*f.room()):
		return f.filled.task
	case !f.IsMailbox() && rs.fillsDisk(f.Task, f.targets, part):
		return f.Task
	}
	return nil
}

// FullTask returns the task for which a source waits with the reason DiskFull.
func (rs *Readers) FullTask(f *Feed) *task.Task {
	if t := rs.awaitedTask(f, continueBelow); t != nil {
		return t
	}
	return f.Task
}

// TakeOverflow takes the messages out of a batch that become dead letters because too much waits on disk. Their records stay in the batch.
// It reports whether no message is left for that reason.
func (rs *Readers) TakeOverflow(b *Batch, deadLetter func(f *Feed, offset int64, envelopes []protocol.Envelope)) (all bool) {
	full := rs.fullTasks(module.PendingDeadLetter)
	if full == nil || len(b.Envelopes) == 0 {
		return false
	}
	kept, rest := b.Envelopes[:0], b.Envelopes
	for i := range b.Records {
		r := &b.Records[i]
		envelopes := rest[:r.Messages]
		rest = rest[r.Messages:]
		if rs.findFull(full, b.Feed, envelopes, 1) == nil {
			kept = append(kept, envelopes...)
			continue
		}
		deadLetter(b.Feed, r.Offset, envelopes)
		r.Messages = 0
	}
	clear(b.Envelopes[len(kept):])
	b.Envelopes = kept
	return len(kept) == 0
}

// IsFull reports whether a function gets no messages from web clients, because too much waits on disk in a partition, or because they would
// take the share of the topics.
func (rs *Readers) IsFull(t *task.Task, fn protocol.TypeName) bool {
	// A topic that waits for the disk goes on only below continueBelow. Clients who fill it up again would keep that topic waiting for ever.
	if target := []protocol.TypeName{fn}; rs.fillsDisk(t, target, continueBelow) && (rs.fillsDisk(t, target, 1) || rs.waitsForDisk(t)) {
		return true
	}
	pending := rs.Module.Application.Limits.PendingBytes
	if t.Queues.Pending.Count().Bytes >= pending/2 && rs.shares.crowdsTopics(fn, slices.Values([]*task.Task{t}), pending, func(u task.Use) int64 { return u.Rows }) {
		return true
	}
	return rs.Budget.UsedTo(0.5) && rs.shares.crowdsTopics(fn, rs.Tasks, rs.Budget.Limit(), func(u task.Use) int64 { return u.Heap + u.Entries })
}

// waitsForDisk reports whether a topic waits because of what a partition has on disk.
func (rs *Readers) waitsForDisk(t *task.Task) bool {
	for f := range rs.ingresses() {
		if f.waits == DiskFull && rs.FullTask(f) == t {
			return true
		}
	}
	return false
}

// fillsDisk reports whether a source of a partition waits because too much waits on disk: when it feeds a function that has
// more there than the others, or may do so.
func (rs *Readers) fillsDisk(t *task.Task, targets []protocol.TypeName, part float64) bool {
	most := part * float64(rs.Module.Application.Limits.PendingBytes)
	if float64(t.Queues.Pending.Count().Bytes) < most {
		return false
	}
	functions := 0
	t.Queues.Uses(func(_ protocol.TypeName, u task.Use) {
		if u.Rows > 0 {
			functions++
		}
	})
	fills := len(targets) == 0
	t.Queues.Uses(func(fn protocol.TypeName, u task.Use) {
		if float64(u.Rows) >= most/float64(functions) {
			fills = fills || slices.Contains(targets, fn) || !rs.shares.Of(fn).Fed
		}
	})
	return fills
}
