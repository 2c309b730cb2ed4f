package task

import (
	"iter"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// AddressStatus is what a task knows of an address at one moment.
type AddressStatus struct {
	Messages  int       // the messages that are not done, including those in the call
	CallBegan time.Time // zero: no call is in flight
	Attempts  int       // calls in a row that failed
	RetryAt   time.Time // zero: the address does not wait to be retried
	Paused    bool      // the address itself is paused
	Held      bool      // the address's function is paused
}

// Status returns the status of an address, also of one that has no messages.
func (t *Task) Status(a protocol.Address) (s AddressStatus) {
	q := t.Queues.find(a)
	if q == nil {
		return AddressStatus{Held: t.FunctionPauses.has(a.Type)}
	}
	s = AddressStatus{
		Messages: q.unfinished() + len(t.Ordering.ByTime.besideOf(q)), Attempts: q.Attempts(),
		Paused: q.paused, Held: t.FunctionPauses.has(a.Type),
	}
	if q.flight != nil {
		s.CallBegan = q.flight.Began()
	}
	if q.retryAt > 0 && q.retryAt != never {
		s.RetryAt = time.UnixMilli(q.retryAt)
	}
	return s
}

// InMemory visits the addresses that have a message in memory: it waits, or is in a call. The zero function is all functions.
func (qs *Queues) InMemory(fn protocol.TypeName) iter.Seq[protocol.Address] {
	return func(yield func(protocol.Address) bool) {
		for _, f := range qs.functions {
			if f.inMemory == 0 || fn != (protocol.TypeName{}) && fn != f.Type {
				continue
			}
			for q := range f.queues.all {
				if q.memory() > 0 && !yield(q.Address()) {
					return
				}
			}
		}
	}
}

// Waiting is a message that is not done.
type Waiting struct {
	Invocation []byte // shared: do not write to it
	Arrived    time.Time
	InCall     bool
	Origin     *Origin // the ingress record that it was; nil: it was none, or it was stored without its origin
}

// Messages returns the first messages of an address that are not done, at most limit. It reads those that are only on disk.
func (t *Task) Messages(a protocol.Address, limit int) (list []Waiting, err error) {
	q := t.Queues.find(a)
	if q == nil {
		return nil, nil
	}
	for i := range min(len(q.head), limit) {
		list = append(list, q.waiting(&q.head[i], i < q.taken()))
	}
	err = t.Queues.Pending.scanStored(q, limit-len(list), func(key, value []byte) error {
		m, err := decodePending(key, value)
		list = append(list, q.waiting(&m, false))
		return err
	})
	tail := q.behind()
	for i := range min(len(tail), max(limit-len(list), 0)) {
		list = append(list, q.waiting(&tail[i], false))
	}
	beside := t.Ordering.ByTime.besideOf(q)
	for i := 0; i < len(beside) && len(list) < limit && err == nil; i++ {
		var m timers.Timer
		m, _, err = t.Timers.Read(beside[i].Ref)
		list = append(list, Waiting{Invocation: m.Message.Invocation, Arrived: time.UnixMilli(beside[i].Message.Time)})
	}
	return list, err
}

func (q *Queue) waiting(m *message, inCall bool) Waiting {
	return Waiting{Invocation: m.invocation, Arrived: time.UnixMilli(m.since()), InCall: inCall, Origin: m.place()}
}
