package task

import (
	"hash/maphash"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// With backlogOrder: time, no watermark can sort a reply or a message that an address sends to itself,
// so later records may be in the queue when it comes. Such a message takes its place in front of them,
// but never in front of an earlier message of its sender. Where the queue is long or has pending rows,
// the message waits beside it (beside.go).

// shortQueue is the length up to which a message is inserted into a queue.
const shortQueue = 256

// An address may send itself messages until a record tells it to stop. That record must not starve,
// so a chain loses its place when it has had both so many messages and so many milliseconds.
const (
	longChain       = 100
	longChainMillis = 60_000
)

// chain counts the messages that an address has sent to itself since it has processed any other.
type chain struct {
	messages int
	since    int64
}

// senderOf returns the address of the function that has sent a message, or nil.
func senderOf(m *message) *protocol.Address {
	if m.isRecord() {
		return nil
	}
	caller, _, _ := protocol.ParseInvocation(m.invocation) // what cannot be read has no caller
	if caller == nil || IsWebRequest(caller) {
		return nil
	}
	return caller
}

func (m *message) isRecord() bool { return m.origin != nil || m.source != nil && m.source.Ingress }

func (m *message) isFrom(a protocol.Address) bool { return !m.isRecord() && isFrom(a, m.invocation) }

func hashOf(a *protocol.Address) uint64 { return maphash.Comparable(keySeed, *a) }

// join takes in a message that has not been in the reorder buffer. SentAt is its time before the floor
// of its lane, or 0.
func (t *Task) join(q *Queue, m *message, sentAt int64) {
	from := senderOf(m)
	if from != nil && *from == q.Address() && sentAt != 0 && !q.timing.byClock && t.order.extendChain(q, m.arrived) {
		m.time = min(m.time, max(sentAt, UnknownTime)) // the floor says nothing of what an address has yet to send to itself
	} else {
		t.noteArrival(q, m, sentAt)
	}
	t.place(q, m, from, true)
}

// extendChain reports whether the message that an address has just sent to itself keeps its time.
func (o *order) extendChain(q *Queue, nowMillis int64) bool {
	c, begun := o.chains[q]
	if !begun {
		c.since = nowMillis
	}
	c.messages++
	o.chains[q] = c
	return c.messages <= longChain || nowMillis-c.since <= longChainMillis
}

// place puts a message into its queue, or beside it. Unless mayPass is set, the message passes no other.
func (t *Task) place(q *Queue, m *message, from *protocol.Address, mayPass bool) {
	o := t.order
	switch {
	case from == nil:
		o.displaced = false
	case o.beside.has(q, from):
		o.displaced = t.putBeside(q, m, from)
	case !mayPass || q.timing.byClock || t.lastTime(q) <= m.time+Precision:
		o.displaced = false
	default:
		// Operators look for the messages of a failing address in its queue.
		waitsLong := (q.attempts > 0 || q.paused || q.turn == onDisk) && *from != q.Address() && !t.hasTimers(q)
		o.displaced = t.insert(q, m, *from) || !waitsLong && t.putBeside(q, m, from)
	}
	if !o.displaced {
		t.enqueue(q, m)
	}
}

// lastTime returns the time of the last message of a queue, or an estimate if that is only on disk.
func (t *Task) lastTime(q *Queue) int64 {
	switch {
	case q.stored > 0 && q.tail == nil:
		return max(q.timing.last, t.restoredUpTo)
	case q.Waiting() == 0:
		return NoTime
	}
	return q.at(q.memory() - 1).time
}

// insert puts a message in front of the later ones of other senders. It reports false if it would
// have to pass a pending row, or to move many messages.
func (t *Task) insert(q *Queue, m *message, from protocol.Address) bool {
	if q.stored > 0 || q.attempts > 0 || len(q.head) > shortQueue {
		return false
	}
	at := len(q.head)
	for at > q.taken() && q.head[at-1].time > m.time && !q.head[at-1].isFrom(from) {
		at--
	}
	if at < int(q.rows) {
		return false
	}
	t.enqueue(q, m)
	q.head = slices.Insert(q.head[:len(q.head)-1], at, *m)
	return true
}
