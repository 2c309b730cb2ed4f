package runs

import (
	"reflect"
	"slices"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file gives the messages that no code takes to the worker, which keeps them as dead letters.

const runHasEnded = "its run has ended"

// giveUp sends a message with a header for which the worker does not deliver it.
func (a *address) giveUp(message statefun.TypedValue, reason string) {
	if !a.DropsUntaken {
		a.ctx.Send(a.self, identified(message, a.id, a.at, wire.UntakenHeader, "no code has taken the message: "+reason))
	}
}

func (a *address) giveUpSignals(reason string, signals ...*packed) {
	for _, signal := range signals {
		if !isCancel(signal.Type) {
			a.giveUp(signal.typed(), reason)
		}
	}
}

// watchEarly is for the signals that wait for a start. A timer ends them, because no function learns
// that a state has expired.
func (a *address) watchEarly() {
	early := a.encodeEarly()
	if a.DropsUntaken || slices.Equal(early, a.was[a.states.specs.early]) {
		return
	}
	token := "wf-early-" + shortAddress(a.self)
	a.ctx.Cancel(token)
	if early != nil && a.box.oldest(func(typename string) bool { return !isCancel(typename) }) != nil {
		end := &wake{Inbox: a.box.ID, Number: -1}
		a.ctx.SendAfterWithToken(a.Keep, a.self, identified(end.typed(), a.id+"/early", a.at+a.Keep.Milliseconds()), token)
	}
}

// expireEarly takes the timer of watchEarly. It is outdated if a message of the same call has changed the inbox.
func (a *address) expireEarly(w *wake) error {
	if w.Number >= 0 || !slices.Equal(a.encodeEarly(), a.was[a.states.specs.early]) {
		return nil
	}
	h, err := a.readHistory(false)
	if err != nil {
		return err
	}
	for _, signal := range a.box.Signals {
		isKept := func(p *packed) bool { return reflect.DeepEqual(p, signal) }
		if h == nil || h.End.State != wire.Failed || !slices.ContainsFunc(h.Unread, isKept) {
			a.giveUpSignals("no run has begun while the signal was kept", signal)
		}
	}
	a.box = inbox{}
	return nil
}

// giveUpKept is called before a new run replaces the history of a failed one, whose signals would go with it.
func (a *address) giveUpKept() error {
	h, err := a.readHistory(false)
	if h == nil {
		return err
	}
	for _, signal := range h.Unread {
		if !slices.ContainsFunc(a.box.Signals, func(p *packed) bool { return reflect.DeepEqual(p, signal) }) {
			a.giveUpSignals(runHasEnded, signal)
		}
	}
	return nil
}
