package task

import (
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Cut is what a task adds to a transaction: the rows of its changelog partition.
type Cut struct {
	Rows []state.Row
}

// Cut hands out the rows of the next transaction, whose id proves the commit. They are:
//   - the last write of each key since the cut before: states and expiry rows, timers and tokens, web
//     requests, pauses, schedules, open questions, the worker's own rows, and deletions of pending rows;
//   - new pending rows, see decideRows;
//   - a progress row for each source that has changed.
//
// Later effects collect for the next transaction, on top of these rows.
func (t *Task) Cut(transaction string, now time.Time) Cut {
	t.Queues.decideRows(now)
	for _, s := range t.sources {
		s.advance()
		if s.moved {
			t.putProgress(s, transaction, now)
		}
	}
	if t.hasNothingToCut() && len(t.sources) > 0 {
		// Whoever takes the partition over finds an open transaction by its rows, so there is always one.
		t.putProgress(t.sources[0], transaction, now)
	}
	t.States.Cut()
	return Cut{Rows: t.Rows.Cut()}
}

// hasNothingToCut does not count the row of deaths, which is alone in the last transaction of a stop.
// Without a progress row of that transaction, recover could not prove that a state folder is current.
func (t *Task) hasNothingToCut() bool {
	n, _ := t.Rows.Collected()
	if n == 1 {
		_, isOfDeaths := t.Rows.Uncommitted(state.DeathsKey())
		return isOfDeaths
	}
	return n == 0
}

func (t *Task) putProgress(s *Source, transaction string, now time.Time) {
	s.moved, s.written = false, s.position
	t.Rows.Put(state.ProgressKey(s.Topic, s.Partition), state.AppendProgress(nil, s.progress(transaction, now)))
}

// Collected is the number and the size of the rows collected since the last cut.
func (t *Task) Collected() (rows, bytes int) {
	rows, bytes = t.Rows.Collected()
	return rows + t.Queues.bornMessages, bytes + t.Queues.bornBytes
}

// Committed says that the rows of the last cut are in the store.
func (t *Task) Committed() {
	t.Timers.Committed(t.Rows.Committing()) // before the overlay clears these rows
	t.States.Committed()
	t.Rows.Committed()
	t.Queues.committed()
}

// committed takes the messages out of memory that were copied for their queue's sake, or to free memory.
func (qs *Queues) committed() {
	for _, q := range qs.evicts {
		keep := 0
		if q.flight == nil && q.attempts == 0 && !q.paused && !q.evictAll && q.turn != onDisk {
			keep = qs.limits.kept
		}
		q.evictAll = q.evictAll && q.spill // there is more of it to come
		qs.release(qs.evictStored(q, keep))
	}
	qs.evicts = qs.evicts[:0]
}

// decideRows makes pending rows of these unfinished messages:
//   - those that were born inside, which no topic has;
//   - those whose senders have later messages beside the queue, which a restore would find first;
//   - those of an address that has got a held message, see Ordering.hold;
//   - those of the queues to be spilled, as many as LimitCopies allows;
//   - those before a new row in their queue, which the row would overtake after a crash;
//   - the other messages of a record that is done in part.
//
// The last two feed each other, so it goes on to a fixpoint.
func (qs *Queues) decideRows(now time.Time) {
	for _, q := range qs.born {
		q.born = false
		for i := q.memory() - 1; i >= 0; i-- {
			if q.at(i).fresh() {
				qs.rowsUpTo(q, i+1)
				break
			}
		}
		if q.memory() > qs.limits.messages {
			qs.evicts = append(qs.evicts, q)
		}
	}
	qs.born = qs.born[:0]
	for s := range qs.needRows {
		for i := s.queue.memory() - 1; i >= 0 && s.queue.at(i).seq == 0; i-- {
			if s.queue.at(i).isFrom(s.from) {
				qs.rowsUpTo(s.queue, i+1)
			}
		}
	}
	clear(qs.needRows)
	for _, q := range slices.SortedFunc(maps.Keys(qs.beforeHeld), (*Queue).compare) { // so that a run can be repeated
		qs.rowsUpTo(q, q.memory())
	}
	qs.beforeHeld = nil
	qs.copySpills(qs.copying.part(now.Sub(qs.cutAt)))
	qs.cutAt, qs.spared = now, 0
	for len(qs.partial) > 0 {
		p := qs.partial[len(qs.partial)-1]
		qs.partial = qs.partial[:len(qs.partial)-1]
		for _, q := range p.source.shared[p.number] {
			if i := q.find(p.source, p.number); i >= 0 {
				qs.rowsUpTo(q, i+1)
			}
		}
	}
}

// copyAll lets the next cut make pending rows of all messages that an address has.
func (qs *Queues) copyAll(a protocol.Address) {
	if q := qs.find(a); q != nil {
		if qs.beforeHeld == nil {
			qs.beforeHeld = map[*Queue]bool{}
		}
		qs.beforeHeld[q] = true
	}
}

// rowsUpTo makes the first n messages in memory of a queue rows, as far as they are not.
func (qs *Queues) rowsUpTo(q *Queue, n int) {
	for i := range n {
		m := q.at(i)
		if m.seq != 0 {
			continue
		}
		qs.unborn(m)
		m.seq, m.origin, m.arrived = qs.rows.NextSeq(), m.place(), m.since()
		qs.Pending.put(q, m, qs.order.stampRow(m))
		if m.source == nil {
			continue
		}
		s, number := m.source, m.number
		m.source = nil
		if s.finish(number) {
			qs.partial = append(qs.partial, partial{s, number})
		}
	}
}

// evictStored takes the committed rows of a queue out of memory, but for the first keep.
func (qs *Queues) evictStored(q *Queue, keep int) *Queue {
	before := q.stored
	freed := q.evict(max(keep, qs.Pending.uncommittedFront(q)))
	qs.heap.moved(q, int(before-q.stored), -freed)
	qs.Pending.count.Stored += int(q.stored - before)
	if q.stored > 0 && q.memory() == 0 {
		q.slim()
	}
	return q
}
