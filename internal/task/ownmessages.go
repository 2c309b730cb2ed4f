package task

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// An operator's forget has no place in the queue, where timers of a paused or failing address wait
// that have fired already. So it also deletes the waiting messages that the address has sent to
// itself. A pending row does not say whether its message was delayed.

// OwnMessages counts the messages that DropOwnMessages would delete.
func (t *Task) OwnMessages(a protocol.Address) (n int, err error) {
	q := t.Queues.find(a)
	if q == nil {
		return 0, nil
	}
	for i := range q.memory() {
		if timers.IsFrom(a, q.at(i).invocation) {
			n++
		}
	}
	n += t.Ordering.ByTime.countBeside(q, &a)
	err = t.Queues.visitStoredOwn(q, func(*message) { n++ })
	return n, err
}

// Unsearched counts the waiting messages of an address at which OwnMessages does not look.
func (qs *Queues) Unsearched(a protocol.Address) int {
	if q := qs.find(a); q != nil {
		return max(int(q.stored)-qs.limits.searchedForOwn, 0)
	}
	return 0
}

func (qs *Queues) visitStoredOwn(q *Queue, visit func(*message)) error {
	return qs.Pending.scanStored(q, qs.limits.searchedForOwn, func(key, value []byte) error {
		m, err := decodePending(key, value)
		if err == nil && timers.IsFrom(q.Address(), m.invocation) {
			visit(&m)
		}
		return err
	})
}

// DropOwnMessages deletes the waiting messages that an address has sent to itself, and lets a failing
// address begin anew. The address must have messages, and must not be busy.
func (t *Task) DropOwnMessages(a protocol.Address) error {
	q := t.Queues.find(a)
	for _, one := range t.Ordering.ByTime.besideOf(q) {
		if one.Message.Sender != hashOf(&a) {
			continue
		}
		if _, err := t.Ordering.ByTime.takeBeside(q, one); err != nil {
			return err
		}
	}
	return t.Queues.dropOwn(q)
}

func (qs *Queues) dropOwn(q *Queue) error {
	before, cost := q.memory(), int64(0)
	err := qs.visitStoredOwn(q, func(m *message) {
		qs.finish(q, m)
		q.stored--
		qs.Pending.count.Stored--
	})
	drop := func(m message) bool {
		own := timers.IsFrom(q.Address(), m.invocation)
		if own {
			qs.finish(q, &m)
			cost += m.cost()
		}
		return own
	}
	q.head = slices.DeleteFunc(q.head, drop)
	q.setBehind(slices.DeleteFunc(q.behind(), drop))
	if q.stored == 0 {
		q.head, q.tail = append(q.head, q.behind()...), nil
	}
	qs.heap.moved(q, q.memory()-before, -cost)
	if q.retryAt == never {
		qs.unshelve(q)
	}
	qs.forgetRetry(q)
	qs.goOn(q)
	return err
}
