package task

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// What an operator changes about an address. Each change is a row of the next transaction, or a message of the address that ends,
// like the effects of an answer. A call in flight rests on the state as it was, and only its answer may change that: so a change
// of state, or of the messages of the call, has to wait for the call (Busy) or end it (AbandonCall).

// Busy reports whether a call of the address is in flight.
func (t *Task) Busy(a protocol.Address) bool {
	q := t.find(a)
	return q != nil && q.flight != nil
}

// AbandonCall ends the call of an address that is in flight: its answer will be dropped, and its messages are called again.
func (t *Task) AbandonCall(a protocol.Address) {
	if q := t.find(a); q != nil && q.flight != nil {
		t.giveBack(q)
	}
}

// Value returns a state of an address as the next call will have it, with what is not committed yet.
func (t *Task) Value(a protocol.Address, name string) (v state.Value, exists bool, err error) {
	row, err := t.lookup(valueKey(a, name))
	if err != nil || row == nil {
		return v, false, err
	}
	v, err = state.ParseValue(row)
	return v, err == nil, err
}

// CheckValue says why a state cannot be written with a type, nil when it can: the next call would fail over it.
func (t *Task) CheckValue(a protocol.Address, name, typename string) error {
	if spec := t.Registry.find(a.Type, name); spec != nil && spec.Refuses(typename) != nil {
		return fmt.Errorf("state %q of %s is declared with type %s, the value has type %s", name, a.Type, spec.Type, typename)
	}
	return nil
}

// SetValue writes a state of an address. The address must not be busy. Where the function has not been called since the worker's
// start, its expiration is not known: the value then stays until a call or a write gives it one.
func (t *Task) SetValue(a protocol.Address, name string, v state.Value, now time.Time) {
	t.ImportValue(a, name, v, expiresAt(t.Registry.find(a.Type, name), now))
}

// ImportValue writes a state of an address with the expiry time that it had elsewhere; zero: it never expires. The address must not be
// busy.
func (t *Task) ImportValue(a protocol.Address, name string, v state.Value, expires time.Time) {
	t.releaseEntries(a, name)
	t.put(valueKey(a, name), state.AppendValue(nil, v))
	t.stamp(a, name, expires, true)
}

// DeleteValue deletes a state of an address. The address must not be busy.
func (t *Task) DeleteValue(a protocol.Address, name string) {
	t.releaseEntries(a, name)
	t.put(valueKey(a, name), nil)
	t.stamp(a, name, time.Time{}, true)
}

// Narrow lets the next call of an address carry half as many messages as the one that goes on.
func (t *Task) Narrow(a protocol.Address) {
	if q := t.find(a); q != nil && q.flight != nil {
		q.flight.Narrow()
	}
}

// Retry makes an address ready at once that waits to be retried. It reports false when it does not.
func (t *Task) Retry(a protocol.Address) bool {
	q := t.find(a)
	if q == nil || q.retryAt == 0 || q.retryAt == never {
		return false
	}
	t.forgetRetry(q)
	t.ready(q)
	return true
}

// Skip ends the first message of an address, which the function will not see, and returns it. The address must not be busy.
// Nothing is returned when no message waits.
func (t *Task) Skip(a protocol.Address, now time.Time) ([]Dropped, error) {
	q := t.find(a)
	if q == nil || q.Waiting() == 0 {
		return nil, nil
	}
	if q.retryAt == never {
		return nil, fmt.Errorf("no endpoint of this worker's module serves %s", a.Type)
	}
	t.forgetRetry(q)
	q.single = false
	var c Call
	if err := t.take(&c, q, 1, 1, now); err != nil {
		return nil, err
	}
	return c.Drop(), nil
}

// Suspect reports whether the first message of an address is the one that its failing call fails over: a call with several messages
// does not tell which one it is.
func (t *Task) Suspect(a protocol.Address) bool {
	q := t.find(a)
	switch {
	case q == nil || q.unfinished() <= 1:
		return true
	case q.flight != nil:
		return q.taken() == 1
	}
	return q.failed&failedAlone != 0 || q.attempts == 0
}

// Single lets the messages of an address be called one by one, until one is skipped or none waits.
func (t *Task) Single(a protocol.Address) {
	if q := t.find(a); q != nil {
		q.batchLimit, q.single = 1, true
	}
}

// deadLetters has states that say what has become of dead letters; control.LetterAddress is of it.
var deadLetters = protocol.TypeName{Namespace: operatorNamespace, Name: "dead-letter"}

// DelayedOf returns the delayed message of an id that has the token.
func (t *Task) DelayedOf(id, token string) (e protocol.Envelope, found bool, err error) {
	ref, found, err := t.tokenRef(id, token)
	if !found {
		return e, false, err
	}
	m, found, err := t.readDelayed(ref)
	return m.message, found, err
}

// CancelDelayed deletes the delayed message of a token, if there is one.
func (t *Task) CancelDelayed(id, token string) error { return t.cancel(id, token) }
