package operate

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// forget deletes the states of an address, and the delayed and the waiting messages that it has sent to itself.
func (c *Control) forget(t *task.Task, a protocol.Address, o *control.Change) (done string, err error) {
	r, err := t.Remembered(a)
	if err != nil {
		return "", err
	}
	own, err := t.OwnMessages(a)
	switch {
	case err != nil:
		return "", err
	case t.States.HasRun(a): // Its caller would wait for ever, and its steps would not be undone.
		return "", fmt.Errorf("%w: %s has a run of a workflow that has not ended: end it first, with workflows cancel", control.ErrConflict, a)
	case len(r.States) == 0 && r.Timers() == 0 && own == 0: // A mistyped id must not look like an erased one.
		return "", fmt.Errorf("%w: %s has no state and no delayed message to itself%s", control.ErrNotFound, a, aboutQueue(t, a, own))
	}
	done = fmt.Sprintf("deleted %s of %s, and %s to itself%s",
		wording.Count(len(r.States), "state", "states"), a, wording.Count(r.Timers(), "delayed message", "delayed messages"), aboutQueue(t, a, own))
	if slices.ContainsFunc(r.States, func(name string) bool {
		v, _, _ := t.States.Value(a, name) // A value that cannot be read is forgotten too.
		return mapstate.IsType(v.Type)
	}) {
		done += "; the entries of its maps " + sweptLater
	}
	if o.DryRun {
		return done, nil
	}
	deletions := make([]protocol.Mutation, len(r.States))
	for i, name := range r.States {
		deletions[i] = protocol.Mutation{Name: name, Delete: true}
	}
	c.abandonCall(t, a)
	c.recordChange(t, a, changeNote(string(o.Action), o.Caller), deletions...)
	if err := t.Forget(r); err != nil || own == 0 {
		return done, err
	}
	c.parts.Failures.Book.Ended(a)
	return done, t.DropOwnMessages(a)
}

// aboutQueue ends a sentence with what becomes of the waiting messages and the pause of an address.
func aboutQueue(t *task.Task, a protocol.Address, own int) (text string) {
	s := t.Status(a)
	if own > 0 {
		text += "; also " + wording.Count(own, "waiting message", "waiting messages") + " that it had sent to itself"
	}
	if s.Messages > own {
		text += "; it keeps " + wording.Count(s.Messages-own, "waiting message", "waiting messages") + ", which can give it a state again"
	}
	if n := t.Queues.Unsearched(a); n > 0 {
		text += fmt.Sprintf("; the queue is too long to search, so %d of them may be timers or messages of its own: forget it again when they are processed", n)
	}
	if s.Paused {
		text += "; it stays paused"
	}
	return text
}
