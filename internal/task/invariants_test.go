package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// invariants checks what must hold of a task between any two steps, given the committed rows and the heap that the
// task said it holds.
func invariants(t *Task, d *disk, held int64) error {
	errs := []error{}
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	cost, entries, inMemory, rows := int64(0), 0, 0, Rows{}
	waiting, uses := map[protocol.TypeName]int{}, map[protocol.TypeName]Use{}
	left := countBuffered(t, waiting)
	for q := range t.Queues.all() {
		a := q.Address()
		use := uses[a.Type]
		entries, inMemory, cost = entries+1, inMemory+min(q.memory(), 1), cost+idBytes(a.ID)
		if err := q.sound(t.Queues.find(a) == q && q.Task == t); err != nil {
			fault("queue %s: %w", addressText(a), err)
		}
		for i := range q.memory() {
			m := q.at(i)
			cost += m.cost()
			use.Heap += m.cost()
			if m.source != nil {
				left[m.source][m.number]++
			}
		}
		waiting[a.Type] += t.Status(a).Messages
		queue := q.whole(d)
		for i := range queue {
			if m := &queue[i]; m.seq != 0 {
				rows.Pending++
				rows.Bytes += int64(len(m.invocation) + m.origin.size(a.Type))
				use.Rows += int64(len(m.invocation) + m.origin.size(a.Type))
			}
			if i > 0 && queue[i].seq != 0 && queue[i-1].seq >= queue[i].seq {
				fault("queue %s: row %d comes after row %d", addressText(a), queue[i].seq, queue[i-1].seq)
			}
		}
		rows.Stored += int(q.stored)
		uses[a.Type] = use
	}
	t.Queues.Uses(func(fn protocol.TypeName, u Use) {
		if want := uses[fn]; u.Heap != want.Heap || u.Rows != want.Rows {
			fault("messages of %s take %+v, the task says %+v", fn, want, u)
		}
	})
	if entries != t.Queues.Addresses() {
		fault("%d addresses have a queue, the task says %d", entries, t.Queues.Addresses())
	}
	cost += EntryCost * int64(inMemory+max(entries-inMemory-t.limits.addresses, 0))
	if cost != held {
		fault("messages in memory and entries take %d bytes, the task said %d", cost, held)
	}
	t.Queues.Backlog(func(fn protocol.TypeName, messages int) {
		if messages != waiting[fn] {
			fault("%d messages of %s are not done, the task says %d", waiting[fn], fn, messages)
		}
		delete(waiting, fn)
	})
	if len(waiting) > 0 {
		fault("the task knows nothing of the messages that are not done: %v", waiting)
	}
	if rows != t.Queues.Pending.count {
		fault("rows are %+v, the task says %+v", rows, t.Queues.Pending.count)
	}
	for _, s := range t.sources {
		if err := s.sound(left[s]); err != nil {
			fault("source %s/%d: %w", s.Topic, s.Partition, err)
		}
	}
	return errors.Join(append(errs, retriesSound(t))...)
}

// countBuffered counts the messages in the reorder buffer by their records, and adds them to those
// that wait for their functions.
func countBuffered(t *Task, waiting map[protocol.TypeName]int) map[*Source]map[uint64]int32 {
	left := map[*Source]map[uint64]int32{}
	for _, s := range t.sources {
		left[s] = map[uint64]int32{}
	}
	if t.Ordering.ByTime == nil {
		return left
	}
	for _, s := range t.Ordering.ByTime.streams {
		waiting[s.to] += len(s.messages)
		for _, m := range s.messages {
			left[m.source][m.number]++
		}
	}
	return left
}

// whole is the queue with the rows that are only in the store.
func (q *Queue) whole(d *disk) []message {
	queue := append([]message(nil), q.head...)
	if q.stored > 0 {
		stored := d.pending(q.Address(), q.storedSeq)
		queue = append(queue, stored[:min(int(q.stored), len(stored))]...)
	}
	return append(queue, q.behind()...)
}

func (q *Queue) sound(known bool) error {
	rows, prefix := 0, true
	for i := range q.memory() {
		switch {
		case q.at(i).seq == 0:
			prefix = false
		case !prefix:
			return errors.New("a row comes after a message that is none")
		default:
			rows++
		}
	}
	idle := q.flight == nil && q.Waiting() == 0
	switch {
	case !known:
		return errors.New("is filed under another address")
	case q.stored < 0 || q.taken() > len(q.head):
		return fmt.Errorf("%d are stored, %d of %d are taken", q.stored, q.taken(), len(q.head))
	case q.stored > 0 && len(q.head) > 0 && q.head[len(q.head)-1].seq == 0:
		return errors.New("a stored row comes after a message that is none")
	case q.stored == 0 && q.tail != nil:
		return errors.New("has a tail behind nothing")
	case rows+int(q.stored) != int(q.rows):
		return fmt.Errorf("has %d rows, says %d", rows+int(q.stored), q.rows)
	case (q.flight != nil) != (q.taken() > 0):
		return fmt.Errorf("%d messages are taken, a call is in flight: %v", q.taken(), q.flight != nil)
	case q.turn != noTurn && (q.flight != nil || q.retryAt > 0):
		return errors.New("is ready, and yet busy or to be retried later")
	case q.hasTimers != (len(q.Task.Timers.ParkedAt(q.Address())) > 0):
		return errors.New("is wrong about its parked timers")
	case q.hasTimers: // By time, an address may wait for its first timer.
	case q.turn == noTurn && q.flight == nil && q.retryAt == 0 && q.Waiting() > 0 && !q.paused:
		return errors.New("has messages and nobody was told")
	case idle && q.turn == noTurn && q.attempts == 0 && !q.paused:
		return errors.New("has nothing left and is not forgotten")
	}
	return nil
}

// sound compares the count of messages that are left of each record with those that are in queues.
func (s *Source) sound(left map[uint64]int32) error {
	open := 0
	for i, e := range s.entries {
		number := s.numberOf(i)
		if e.left != left[number] {
			return fmt.Errorf("offset %d has %d messages left, in the queues are %d", e.offset, e.left, left[number])
		}
		delete(left, number)
		if e.left > 0 {
			open++
		}
		if e.offset >= s.next || i > 0 && e.offset <= s.entries[i-1].offset {
			return fmt.Errorf("offset %d is out of order", e.offset)
		}
	}
	if open != s.open || len(left) > 0 {
		return fmt.Errorf("%d records are open, it says %d; messages of records that it forgot: %v", open, s.open, left)
	}
	for _, r := range s.recovered {
		if r.From < s.next {
			return fmt.Errorf("recovered offsets from %d are below the next one, %d", r.From, s.next)
		}
	}
	return nil
}

func retriesSound(t *Task) error {
	listed, counted := map[*Queue]int{}, 0
	for _, q := range slices.Concat(t.Queues.retries, t.Queues.retryNow.waiting) {
		if q != nil {
			listed[q]++
		}
	}
	for _, f := range t.Queues.functions {
		counted += f.retries
	}
	waiting := 0
	for q := range t.Queues.all() {
		if q.retryAt > 0 && q.retryAt != never {
			waiting++
			if listed[q] != 1 {
				return fmt.Errorf("%s waits to be tried again and is listed %d times", q, listed[q])
			}
		}
	}
	if waiting != len(listed) || waiting != counted {
		return fmt.Errorf("%d addresses wait to be tried again, %d are listed, %d are counted", waiting, len(listed), counted)
	}
	return nil
}
