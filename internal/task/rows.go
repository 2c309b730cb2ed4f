package task

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Cut is what a task adds to a transaction: the rows of its changelog partition.
type Cut struct {
	Rows []state.Row
}

// nextSeq numbers the rows of pending and of delayed messages. It starts at the changelog position from which the task was restored,
// and each number is followed by at least one changelog row, so a number is never above the offset of its row:
// numbers given after the next restore are above all that are in use, and no counter need be stored. It is never 0,
// which would mean no row: the barrier row of the take-over lies below the position.
func (t *Task) nextSeq() uint64 {
	t.seq++
	return t.seq - 1
}

// Cut decides which messages become pending rows, moves the positions of the sources, and hands out all rows that
// were collected, with one progress row for each source that changed. Transaction is the id that proves the
// commit. After Cut the next effects collect for the next transaction, on top of these rows.
func (t *Task) Cut(transaction string, now time.Time) Cut {
	t.decideRows(t.copying.part(now.Sub(t.cutAt)))
	t.cutAt, t.spared = now, 0
	for _, s := range t.sources {
		s.advance()
		if s.moved {
			t.putProgress(s, transaction, now)
		}
	}
	if len(t.collecting.rows) == 0 && len(t.sources) > 0 {
		// Whoever takes the partition over finds an open transaction by its rows, so there is always one.
		t.putProgress(t.sources[0], transaction, now)
	}
	t.touched = false
	return Cut{Rows: t.overlay.cut()}
}

func (t *Task) putProgress(s *Source, transaction string, now time.Time) {
	s.moved, s.written = false, s.position
	t.put(state.ProgressKey(s.Topic, s.Partition), state.AppendProgress(nil, s.progress(transaction, now)))
}

// Committed says that the rows of the last cut are in the store. Messages that were copied for their queue's
// sake, or to free memory, leave it now.
func (t *Task) Committed() {
	t.indexSenders(t.committing.rows)
	t.mapSweep.committed(&t.committing)
	t.overlay.committed()
	for _, q := range t.evicts {
		keep := 0
		if q.flight == nil && q.attempts == 0 && !q.paused && !q.evictAll && q.turn != onDisk {
			keep = t.limits.kept
		}
		q.evictAll = q.evictAll && q.spill // there is more of it to come
		t.release(t.evictStored(q, keep))
	}
	t.evicts = t.evicts[:0]
}

// evictStored takes the committed rows of a queue out of memory, but for the first keep.
func (t *Task) evictStored(q *Queue, keep int) *Queue {
	before, had := q.stored, q.memory() > 0
	q.hold(-q.evict(max(keep, t.uncommittedFront(q))))
	t.weigh(q, had)
	t.rows.Stored += int(q.stored - before)
	if q.stored > 0 && q.memory() == 0 {
		q.slim()
	}
	return q
}

// decideRows makes pending rows of the messages that were born inside and are not done, of the queues to be
// spilled, and of what these bring along: the messages before them in their queue, which rows would overtake after a crash, and the other messages of a
// record that is done in part. The last two feed each other, so it goes on to a fixpoint. Copies is how many of the spilled ones
// may become rows.
func (t *Task) decideRows(copies copies) {
	for _, q := range t.born {
		q.born = false
		for i := q.memory() - 1; i >= 0; i-- {
			if q.at(i).fresh() {
				t.rowsUpTo(q, i+1)
				break
			}
		}
		if q.memory() > t.limits.messages {
			t.evicts = append(t.evicts, q)
		}
	}
	t.born = t.born[:0]
	if t.order != nil {
		t.decideRowsBeside()
	}
	t.copySpills(copies)
	for len(t.partial) > 0 {
		p := t.partial[len(t.partial)-1]
		t.partial = t.partial[:len(t.partial)-1]
		for _, q := range p.source.shared[p.number] {
			if i := q.find(p.source, p.number); i >= 0 {
				t.rowsUpTo(q, i+1)
			}
		}
	}
}

// copies is what cuts may still copy of the messages that wait long, or fill memory.
type copies struct {
	messages int
	bytes    int64
}

func (c *copies) left() bool { return c.messages > 0 && c.bytes > 0 }

// copying is what may be copied within a time, over which it is spread evenly. If that is zero, the next cut may copy all.
type copying struct {
	all, rest copies
	within    time.Duration
}

// part is what a cut may copy that comes so long after the one before.
func (c *copying) part(after time.Duration) copies {
	if after >= c.within {
		return c.rest
	}
	share := float64(after) / float64(c.within)
	return copies{min(c.rest.messages, int(float64(c.all.messages)*share)+1), min(c.rest.bytes, int64(float64(c.all.bytes)*share)+1)}
}

// Copies reports whether messages are to be copied because they wait long, or for the sake of memory.
func (t *Task) Copies() bool { return len(t.spills) > 0 }

// LimitCopies bounds what the cuts until the next call of it copy of them, which comes within a time: where there are many cuts,
// each copies a part. The others become rows by and by: a transaction that copied all at once would keep everybody waiting.
func (t *Task) LimitCopies(messages int, bytes int64, within time.Duration) {
	all := copies{messages, bytes}
	t.copying = copying{all, all, within}
	if t.Copies() {
		t.touched = true
	}
}

// copySpills makes rows of the messages of the queues to be spilled, as many as may be copied now.
func (t *Task) copySpills(now copies) {
	done, before := 0, now
	for _, q := range t.spills {
		if !now.left() {
			break
		}
		n := 0
		for ; n < q.memory() && now.left(); n++ {
			if m := q.at(n); m.seq == 0 {
				now.messages--
				now.bytes -= int64(len(m.invocation))
			}
		}
		t.rowsUpTo(q, n)
		t.evicts = append(t.evicts, q)
		if n < q.memory() {
			break
		}
		q.spill = false
		done++
	}
	t.spills = append(t.spills[:0], t.spills[done:]...)
	t.copying.rest.messages -= before.messages - now.messages
	t.copying.rest.bytes -= before.bytes - now.bytes
}

// rowsUpTo makes the first n messages in memory of a queue rows, as far as they are not.
func (t *Task) rowsUpTo(q *Queue, n int) {
	for i := range n {
		m := q.at(i)
		if m.seq != 0 {
			continue
		}
		t.unborn(m)
		m.seq, m.origin, m.arrived = t.nextSeq(), m.place(), m.since()
		if t.order != nil { // for storedSince
			m.arrived = t.storedTime(m)
		}
		t.countRow(q, m, 1)
		target := q.Address()
		t.put(pendingKey(target, m.seq), pendingRow(target, m.invocation, m.origin, t.storedTime(m)))
		if m.source == nil {
			continue
		}
		s, number := m.source, m.number
		m.source = nil
		if s.finish(number) {
			t.partial = append(t.partial, partial{s, number})
		}
	}
}

// countRow counts the pending row of a message, or with -1 no longer.
func (t *Task) countRow(q *Queue, m *message, n int) {
	bytes := int64(n * (len(m.invocation) + m.origin.size(q.Type)))
	q.rows += int32(n)
	t.rows.Pending += n
	t.rows.Bytes += bytes
	q.use.Rows += bytes
	if m.origin.size(q.Type) > 0 { // else the row does not have it, and would not be taken off
		t.copied[m.origin.Topic] += n
	}
}
