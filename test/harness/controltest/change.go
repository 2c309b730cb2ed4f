package controltest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Change implements control.Worker.
func (w *Worker) Change(ctx context.Context, at protocol.Address, c control.Change) (control.Committed, error) {
	if err := w.enterAt(ctx, at); err != nil {
		return control.Committed{}, err
	}
	defer w.leave()
	a := w.application
	entry := a.addresses[at]
	if entry == nil {
		entry = &address{state: map[string]control.Value{}}
	}
	apply, err := entry.plan(c)
	if err != nil {
		return control.Committed{}, err
	}
	done := control.Committed{Partition: a.partition(at), Time: time.Now().UTC(), Done: string(c.Action)}
	if c.DryRun {
		if a.PreviewRetry != nil {
			done.Retry = a.PreviewRetry(c.Value)
		}
		return done, nil
	}
	apply()
	a.addresses[at] = entry
	a.changes = append(a.changes, Made{at, c, now()})
	done.Transaction = fmt.Sprintf("test-%d", len(a.changes))
	return done, nil
}

// plan checks a change and returns what makes it.
func (e *address) plan(c control.Change) (apply func(), err error) {
	switch c.Action {
	case control.ActionSetState, control.ActionDeleteState:
		return e.planState(c)
	case control.ActionSetEntry, control.ActionDeleteEntry:
		return e.planEntry(c)
	case control.ActionForget:
		if len(e.state)+len(e.timers) == 0 {
			return nil, fmt.Errorf("%w: the address has no state and no delayed message to itself", control.ErrNotFound)
		}
		return func() { clear(e.state); e.timers = nil }, nil
	case control.ActionSend:
		return func() { e.send(c.Type, c.Value) }, nil
	case control.ActionRetry:
		if e.failure == nil {
			return nil, fmt.Errorf("%w: the address does not fail", control.ErrNotFound)
		}
		return func() { e.failure = nil }, nil
	case control.ActionSkip:
		if len(e.messages) == 0 {
			return nil, fmt.Errorf("%w: nothing waits", control.ErrNotFound)
		}
		if c.Match != "" && c.Match != "*" && c.Match != e.messages[0].ETag {
			return nil, fmt.Errorf("%w: another message is the first", control.ErrConflict)
		}
		return func() { e.messages = e.messages[1:] }, nil
	case control.ActionPause, control.ActionResume:
		return func() { e.paused = c.Action == control.ActionPause }, nil
	case control.ActionCancelTimer:
		i := slices.IndexFunc(e.timers, func(t control.Timer) bool { return t.Token == c.Token })
		if i < 0 {
			return nil, fmt.Errorf("%w: no delayed message has the token %q", control.ErrNotFound, c.Token)
		}
		return func() { e.timers = slices.Delete(e.timers, i, i+1) }, nil
	}
	return nil, fmt.Errorf("%w: action %q", control.ErrInvalid, c.Action)
}

func (e *address) planState(c control.Change) (apply func(), err error) {
	value, exists := e.state[c.State]
	switch {
	case c.Match == control.Absent && exists:
		return nil, fmt.Errorf("%w: the address has a state %q already", control.ErrConflict, c.State)
	case c.Match == control.Absent && c.Type != "":
	case !exists && (c.Match != "" || c.Action == control.ActionDeleteState):
		return nil, fmt.Errorf("%w: state %q", control.ErrNotFound, c.State)
	case c.Match != "" && c.Match != "*" && c.Match != etag(value):
		return nil, fmt.Errorf("%w: state %q was changed in the meantime", control.ErrConflict, c.State)
	case c.Action == control.ActionDeleteState:
		return func() { delete(e.state, c.State) }, nil
	case !exists && c.Type == "":
		return nil, fmt.Errorf("%w: state %q is new and needs a type", control.ErrInvalid, c.State)
	case c.Type == "":
		c.Type = value.Type
	}
	return func() { e.state[c.State] = control.Value{Type: c.Type, Size: len(c.Value), Bytes: c.Value} }, nil
}
