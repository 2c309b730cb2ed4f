package task

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// Forgetting an address deletes its states, whether they are declared or not, and the delayed
// messages that it has sent to itself. It has no rows of its own, so standbys and backups
// need to know nothing of it. Maps are cleared, which leaves their entries to the sweep.
//
// Delayed messages to and from other addresses stay, and so do a pause and the messages in the queue,
// also timers that have fired. Only an operator's forget drops some of those (ownmessages.go).

// Remembered is what forgetting an address deletes. It is valid until the task's rows change.
type Remembered struct {
	// States are the names of the states, sorted. Expired ones are among them.
	States []string

	address protocol.Address
	keys    [][]byte // of values and of their expiry rows
	timers  []timers.Timer
}

// Timers counts the delayed messages.
func (r *Remembered) Timers() int { return len(r.timers) }

// Remembered finds the rows of an address, also those that are not committed yet.
func (t *Task) Remembered(a protocol.Address) (r Remembered, err error) {
	r.address = a
	r.States, r.keys, err = t.States.RowsOf(a)
	if err == nil {
		r.timers, err = t.Timers.OwnOf(a)
	}
	if err != nil {
		return Remembered{}, fmt.Errorf("partition %d: find the rows of %s: %w", t.Partition, a, err)
	}
	return r, nil
}

// Forget deletes the rows that Remembered has found. For an operator, the address must not be busy.
func (t *Task) Forget(r Remembered) error {
	t.States.DeleteRows(r.address, r.States, r.keys)
	return t.Timers.CancelAll(r.timers)
}

// forgetTarget forgets the address of a call, before the mutations of its answer are applied.
func (t *Task) forgetTarget(c *Call) error {
	r, err := t.Remembered(c.Target)
	if err != nil {
		return err
	}
	for i := range r.timers {
		t.noteCancelled(c, r.timers[i].Ref)
	}
	c.NoteForgotten()
	t.Registry.ExpectForgetting()
	if t.firedBeforeForget != nil && c.hasLaterTimer() {
		t.firedBeforeForget(c.Target)
	}
	return t.Forget(r)
}

// hasLaterTimer reports whether a call, or the front of its queue, has an own timer that was due well
// after the call's first message. The answer does not say which of its messages has forgotten.
func (c *Call) hasLaterTimer() bool {
	q, first := c.Queue, c.First
	if q.head[0].wasDelayed() {
		first = q.head[0].date()
	}
	return slices.ContainsFunc(q.head[:min(len(q.head), q.taken()+shortQueue)], func(m message) bool {
		return m.wasDelayed() && m.date()-first > eventtime.Precision && m.isFrom(c.Target)
	})
}
