package task

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A message that cannot be inserted at its place waits beside the queue, as a parked timer does. Two
// rules keep the order of its sender, whatever the times are: the sender's later messages follow it
// there, and it leaves only when the queue has no message of that sender.
//
// Its row is that of a delayed message, which every version keeps and delivers. All such rows have one
// early date, so a restore finds them in their order, and an older worker fires them first. The token
// has the message's time.

const (
	besideDate  = UnknownTime
	besideToken = "statefun.waits/"
)

// IsWaitingMessage reports whether the row of a delayed message has one that was sent without a delay.
func IsWaitingMessage(fireAt int64, row *state.Timer) bool {
	return fireAt == besideDate && strings.HasPrefix(row.Token, besideToken)
}

// beside has what a task knows of the messages that wait beside their queues.
type beside struct {
	// senders has the senders of a queue by their hashes, from its first such message until its end.
	senders map[*Queue]map[uint64]sender
	// needRows has senders with messages in the queue too. The next cut makes rows of those, or a
	// restore would find the later messages first.
	needRows map[queueSender]bool
	bytes    int64
}

type queueSender struct {
	queue *Queue
	from  protocol.Address
}

// sender counts the unfinished messages from one address to another.
type sender struct {
	queued, beside int32
	last           int64 // the place of the last one beside the queue
}

// besideMessage is what a parked timer knows of such a message.
type besideMessage struct {
	sender     uint64
	time, cost int64
}

func (b *beside) has(q *Queue, from *protocol.Address) bool {
	return b.senders[q] != nil && b.senders[q][hashOf(from)].beside > 0
}

func (b *beside) count(q *Queue, hash uint64, queued, beside int32) {
	s := b.senders[q][hash]
	s.queued, s.beside = s.queued+queued, s.beside+beside
	if s.beside == 0 {
		s.last = 0
	}
	b.senders[q][hash] = s
	if s == (sender{}) {
		delete(b.senders[q], hash)
	}
}

// countQueued notes that a message has joined its queue, or with -1 that it is done.
func (b *beside) countQueued(q *Queue, m *message, n int32) {
	if b.senders[q] == nil {
		return
	}
	if from := senderOf(m); from != nil {
		b.count(q, hashOf(from), n, 0)
	}
}

// countSenders reads the whole queue, once in its life.
func (t *Task) countSenders(q *Queue) error {
	b := &t.order.beside
	if b.senders[q] != nil {
		return nil
	}
	b.senders[q] = map[uint64]sender{}
	for i := range q.memory() {
		b.countQueued(q, q.at(i), 1)
	}
	err := t.scanStored(q, int(q.stored), func(key, value []byte) error {
		m, err := decodePending(key, value)
		b.countQueued(q, &m, 1)
		return err
	})
	if err != nil {
		delete(b.senders, q)
	}
	return err
}

// putBeside reports false if the message has to go to the back of its queue. It need not report an
// error of the store, because a call of the address reads the same rows.
func (t *Task) putBeside(q *Queue, m *message, from *protocol.Address) bool {
	b := &t.order.beside
	if b.bytes >= t.limits.besideBytes && t.enqueueBeside(q, m.arrived) == nil {
		t.order.Overflowed()
		return false
	}
	if t.countSenders(q) != nil {
		return false
	}
	if b.senders[q][hashOf(from)].queued > 0 {
		b.needRows[queueSender{q, *from}] = true
	}
	envelope := protocol.AppendEnvelope(nil, protocol.Envelope{Target: q.Address(), Invocation: m.invocation})
	ref := t.putDelayed(besideDate, state.Timer{Sender: q.ID, Token: fmt.Sprint(besideToken, m.time, "/", t.seq), Envelope: envelope})
	if m.source != nil {
		m.source.finish(m.number)
	}
	t.parkBeside(q, ref, m, from)
	return true
}

func (t *Task) parkBeside(q *Queue, ref delayRef, m *message, from *protocol.Address) {
	b, hash := &t.order.beside, hashOf(from)
	s := b.senders[q][hash]
	s.beside, s.last = s.beside+1, max(s.last, m.time)
	b.senders[q][hash], b.bytes = s, b.bytes+m.cost()
	q.backlog++
	t.parkTimer(q, timer{ref, s.last, &besideMessage{hash, m.time, m.cost()}})
	t.ready(q)
}

// leave is called when a message no longer waits beside its queue.
func (b *beside) leave(q *Queue, m *besideMessage) {
	b.count(q, m.sender, 0, -1)
	b.bytes -= m.cost
	q.backlog--
}

// restoreBeside parks a message whose row a restore has found.
func (t *Task) restoreBeside(row *delayedMessage) error {
	text, _, _ := strings.Cut(strings.TrimPrefix(row.Token, besideToken), "/")
	millis, _ := strconv.ParseInt(text, 10, 64) // a message without a time goes first
	m := message{invocation: row.message.Invocation, time: max(millis, UnknownTime)}
	from := senderOf(&m)
	if from == nil || row.Sender != row.message.Target.ID {
		return nil // it fires as a delayed message
	}
	q := t.queue(row.message.Target)
	if err := t.countSenders(q); err != nil {
		return err
	}
	t.parkBeside(q, row.ref, &m, from)
	return nil
}

// besideOf returns the messages that wait beside a queue, in their order.
func (t *Task) besideOf(q *Queue) []timer {
	if t.order == nil || t.order.beside.senders[q] == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.order.timers[q]), func(one timer) bool { return one.message == nil })
}

// enqueueBeside moves the messages that wait beside a queue to its back.
func (t *Task) enqueueBeside(q *Queue, nowMillis int64) error {
	for _, one := range t.besideOf(q) {
		invocation, err := t.takeBeside(q, one)
		if err != nil {
			return err
		}
		if invocation != nil {
			t.enqueue(q, &message{invocation: invocation, arrived: nowMillis, time: one.message.time})
		}
	}
	return nil
}

// takeBeside deletes a message that waits beside its queue, and returns it unless it was cancelled.
func (t *Task) takeBeside(q *Queue, one timer) (invocation []byte, err error) {
	row, live, err := t.readDelayed(one.delayRef)
	if err != nil {
		return nil, err
	}
	t.unpark(q, one)
	if live {
		t.put(one.key(), nil)
		t.put(state.TokenKey(row.Sender, row.Token), nil)
	}
	return row.message.Invocation, nil
}

// decideRowsBeside is the part of a cut that needRows asks for.
func (t *Task) decideRowsBeside() {
	for s := range t.order.beside.needRows {
		for i := s.queue.memory() - 1; i >= 0 && s.queue.at(i).seq == 0; i-- {
			if s.queue.at(i).isFrom(s.from) {
				t.rowsUpTo(s.queue, i+1)
			}
		}
	}
	clear(t.order.beside.needRows)
}
