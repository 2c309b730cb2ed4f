package task

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// An operator's forget has no place in the queue, where timers of a paused or failing address wait
// that have fired already. So it also deletes the waiting messages that the address has sent to
// itself. A pending row does not say whether its message was delayed.

// OwnMessages counts the messages that DropOwnMessages would delete.
func (t *Task) OwnMessages(a protocol.Address) (n int, err error) {
	q := t.find(a)
	if q == nil {
		return 0, nil
	}
	for i := range q.memory() {
		if isFrom(a, q.at(i).invocation) {
			n++
		}
	}
	if t.order != nil {
		n += int(t.order.beside.senders[q][hashOf(&a)].beside)
	}
	err = t.visitStoredOwn(q, func(*message) { n++ })
	return n, err
}

// Unsearched counts the waiting messages of an address at which OwnMessages does not look.
func (t *Task) Unsearched(a protocol.Address) int {
	if q := t.find(a); q != nil {
		return max(int(q.stored)-t.limits.searchedForOwn, 0)
	}
	return 0
}

func (t *Task) visitStoredOwn(q *Queue, visit func(*message)) error {
	return t.scanStored(q, t.limits.searchedForOwn, func(key, value []byte) error {
		m, err := decodePending(key, value)
		if err == nil && isFrom(q.Address(), m.invocation) {
			visit(&m)
		}
		return err
	})
}

// DropOwnMessages deletes the waiting messages that an address has sent to itself, and lets a failing
// address begin anew. The address must have messages, and must not be busy.
func (t *Task) DropOwnMessages(a protocol.Address) error {
	q := t.find(a)
	for _, one := range t.besideOf(q) {
		if one.message.sender != hashOf(&a) {
			continue
		}
		if _, err := t.takeBeside(q, one); err != nil {
			return err
		}
	}
	had := q.memory() > 0
	err := t.visitStoredOwn(q, func(m *message) {
		t.finish(q, m)
		q.stored--
		t.rows.Stored--
	})
	drop := func(m message) bool {
		own := isFrom(a, m.invocation)
		if own {
			t.finish(q, &m)
			q.hold(-m.cost())
		}
		return own
	}
	q.head = slices.DeleteFunc(q.head, drop)
	q.setBehind(slices.DeleteFunc(q.behind(), drop))
	if q.stored == 0 {
		q.head, q.tail = append(q.head, q.behind()...), nil
	}
	t.weigh(q, had)
	if q.retryAt == never {
		t.unshelve(q)
	}
	t.forgetRetry(q)
	t.goOn(q)
	return err
}
