package task

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

// What an operator changes about an address. Each change is a row of the next transaction, or a message of the address that ends,
// like the effects of an answer. A call in flight rests on the state as it was, and only its answer may change that: so a change
// of state, or of the messages of the call, has to wait for the call (Busy) or end it (AbandonCall).

// Busy reports whether a call of the address is in flight.
func (qs *Queues) Busy(a protocol.Address) bool {
	q := qs.find(a)
	return q != nil && q.flight != nil
}

// AbandonCall ends the call of an address that is in flight: its answer will be dropped, and its messages are called again.
func (qs *Queues) AbandonCall(a protocol.Address) {
	if q := qs.find(a); q != nil && q.flight != nil {
		qs.giveBack(q)
	}
}

// Narrow lets the next call of an address carry half as many messages as the one that goes on.
func (qs *Queues) Narrow(a protocol.Address) {
	if q := qs.find(a); q != nil && q.flight != nil {
		q.flight.Narrow()
	}
}

// Retry makes an address ready at once that waits to be retried. It reports false when it does not.
func (qs *Queues) Retry(a protocol.Address) bool {
	q := qs.find(a)
	if q == nil || q.retryAt == 0 || q.retryAt == never {
		return false
	}
	qs.forgetRetry(q)
	qs.ready(q)
	return true
}

// Skip ends the first message of an address, which the function will not see, and returns it. The address must not be busy.
// Nothing is returned when no message waits.
func (t *Task) Skip(a protocol.Address, now time.Time) ([]Dropped, error) {
	q := t.Queues.find(a)
	if q == nil || q.Waiting() == 0 {
		return nil, nil
	}
	if q.retryAt == never {
		return nil, fmt.Errorf("no endpoint of this worker's module serves %s", a.Type)
	}
	t.Queues.forgetRetry(q)
	q.failed &^= oneByOne
	var c Call
	if err := t.take(&c, q, 1, 1, now); err != nil {
		return nil, err
	}
	return c.Drop(), nil
}

// Suspect reports whether the first message of an address is the one that its failing call fails over: a call with several messages
// does not tell which one it is.
func (qs *Queues) Suspect(a protocol.Address) bool {
	q := qs.find(a)
	switch {
	case q == nil || q.unfinished() <= 1:
		return true
	case q.flight != nil:
		return q.taken() == 1
	}
	return q.failed&failedAlone != 0 || q.attempts == 0
}

// Single lets the messages of an address be called one by one, until one is skipped or none waits.
func (qs *Queues) Single(a protocol.Address) {
	if q := qs.find(a); q != nil {
		q.batchLimit, q.failed = 1, q.failed|oneByOne
	}
}

// deadLetters has states that say what has become of dead letters; control.LetterAddress is of it.
var deadLetters = protocol.TypeName{Namespace: operatorNamespace, Name: "dead-letter"}

// searchedForCancel bounds the messages that ForcedCancel reads.
const searchedForCancel = 100

// ForcedCancel returns how many messages of an address come before a Cancel with force, or -1 if it finds no such Cancel.
func (t *Task) ForcedCancel(a protocol.Address) int {
	list, err := t.Messages(a, searchedForCancel)
	if err != nil { // The call that needs these messages reports the error.
		return -1
	}
	return slices.IndexFunc(list, func(m Waiting) bool { return notice.EndsByForce(m.Invocation) })
}
