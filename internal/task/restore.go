package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Restore takes in what the store has of the partition at the changelog position: pending messages in their order
// and the delayed messages that fire first. Sources are added after it, so that what is read again comes behind.
func (t *Task) Restore(position int64) error {
	t.seq = uint64(position)
	if err := errors.Join(t.restorePauses(), t.restoreSchedules(), t.restoreMaps()); err != nil {
		return err
	}
	from, to := state.KindRange(state.KindPending)
	var q *Queue
	var restored []*Queue
	empty, held := 0, int64(0) // size of a row of q without its invocation; heap of all messages read
	var last protocol.Address
	err := t.Store.Scan(from, to, 0, func(key, value []byte) error {
		target, seq, err := state.ParsePendingKey(key)
		if err != nil {
			return err
		}
		if IsWebRequest(&target) {
			return t.restoreAnswer(target, key, value)
		}
		if q == nil || last != target {
			q, last = t.queue(target), target
			restored = append(restored, q)
			empty = len(pendingRow(target, nil, nil, 0))
		}
		q.rows++
		q.backlog++
		t.rows.Pending++
		t.rows.Bytes += int64(len(value) - empty)
		q.use.Rows += int64(len(value) - empty)
		if q.stored > 0 || len(q.head) >= t.limits.restored || held >= t.limits.restoredBytes {
			p, err := state.ParsePending(value)
			if err != nil {
				return err
			}
			if q.stored == 0 {
				q.storedSeq, q.storedSince = seq, p.Arrived.UnixMilli()
			}
			q.stored, t.restoredUpTo = q.stored+1, max(t.restoredUpTo, p.Arrived.UnixMilli())
			t.rows.Stored++
			return t.countCopied(p.Envelope)
		}
		m, err := t.loadPending(target, key, value)
		if err != nil {
			return err
		}
		if m.origin != nil {
			t.copied[m.origin.Topic]++
		}
		q.head, t.restoredUpTo = append(q.head, m), max(t.restoredUpTo, m.time)
		held += m.cost()
		q.hold(m.cost())
		t.weigh(q, len(q.head) > 1)
		return nil
	})
	if err != nil {
		return fmt.Errorf("partition %d: restore pending messages: %w", t.Partition, err)
	}
	if err := errors.Join(t.restoreRetryClocks(), t.loadDelays(&t.delays, endOfDelays, nil)); err != nil {
		return err
	}
	from, to = state.KindRange(state.KindExpiry)
	if err := t.Store.Scan(from, to, 1, func([]byte, []byte) error { t.expiry.seen = true; return nil }); err != nil {
		return fmt.Errorf("partition %d: look for state that expires: %w", t.Partition, err)
	}
	// First come, first served, over the restore as well.
	slices.SortFunc(restored, func(a, b *Queue) int { return cmp.Compare(a.firstSeq(), b.firstSeq()) })
	for _, q := range restored {
		t.ready(q)
	}
	return nil
}

// loadPending decodes a pending row for its queue. A row that a rescale or a backup has made of an unread message has never arrived at a task,
// and may be the replayed message of a web client.
func (t *Task) loadPending(target protocol.Address, key, value []byte) (message, error) {
	m, err := decodePending(key, value)
	if err == nil {
		t.reopenWeb(target, m.invocation, m.arrived)
	}
	return m, err
}

// restoreAnswer ends a pending row that is an answer to a web client. No worker writes such a row, but a rescale and a backup make rows of
// all unread messages of the mailbox. In a queue the answer would wait for ever, because no function has its address.
func (t *Task) restoreAnswer(request protocol.Address, key, value []byte) error {
	m, err := decodePending(key, value)
	if err != nil {
		return err
	}
	t.put(pendingKey(request, m.seq), nil)
	t.Deliver(protocol.Envelope{Target: request, Invocation: m.invocation}, m.arrived)
	return nil
}

// firstSeq is the number of the first row of a queue that was restored.
func (q *Queue) firstSeq() uint64 {
	if len(q.head) > 0 {
		return q.head[0].seq
	}
	return q.storedSeq
}

// Progress reads the progress row of a source; known is false when there is none.
func Progress(store Store, topic string, partition int32) (p state.Progress, known bool, err error) {
	row, err := store.Get(state.ProgressKey(topic, partition))
	if err != nil || row == nil {
		return p, false, err
	}
	p, err = state.ParseProgress(row)
	return p, err == nil, err
}

// Release gives back the heap that the task's messages hold; the task must not be used after it.
func (t *Task) Release() {
	t.endLook()
	t.hold(-t.heap)
	t.Held(-t.entries())
	t.functions, t.addresses, t.inMemory, t.idBytes = map[protocol.TypeName]*function{}, 0, 0, 0
}
