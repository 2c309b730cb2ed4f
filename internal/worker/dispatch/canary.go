package dispatch

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/canary"
)

// The canary of a function is an Endpoint beside that of its old version, with a queue, a limit and a circuit of its own, and its own
// part of the worker's calls and memory. So a canary that hangs holds up the other ids no more than another function would.
//
// An address is ready at one of the two, and the choice is made again when its turn comes. It has one call at a time whichever version
// gets it, so its messages keep their order. Nothing waits for a canary that is down, so it has no outage and is never throttled.

// WithCanary is the caller of an endpoint that has a canary.
type WithCanary struct {
	Caller // of the old version
	Canary Caller
	Trial  *canary.Trial
}

// Close closes both callers.
func (c WithCanary) Close() {
	c.Caller.Close()
	c.Canary.Close()
}

// pair makes one endpoint the canary of another.
func pair(old, next *Endpoint, trial *canary.Trial) {
	old.canary, next.old = next, old
	old.trial, next.trial = trial, trial
}

// withoutCanaries leaves the old versions.
func withoutCanaries(all []*Endpoint) []*Endpoint {
	if !slices.ContainsFunc(all, (*Endpoint).isCanary) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), (*Endpoint).isCanary)
}

func (e *Endpoint) isCanary() bool { return e.old != nil }

// Trial is that of the endpoint's canary; nil when it has none.
func (e *Endpoint) Trial() *canary.Trial { return e.trial }

// CanaryIsDown reports whether the circuit of the endpoint's canary is open.
func (e *Endpoint) CanaryIsDown() bool { return e.canary != nil && e.canary.circuit.Open() }

// ToCanary reports whether the call goes to a canary. That does not change while it is in flight.
func (c *Call) ToCanary() bool { return c.endpoint.isCanary() }

// Early reports whether the call goes to the old version only because that has not declared its states yet. Only the loop may use it.
func (c *Call) Early() bool { return c.early }

// selects reports whether an address of an endpoint with a canary belongs to the canary. One whose last call came to nothing, at
// either version, goes to the old one, and so does one that the old version has told to wait. The exception is a misfit.
func (e *Endpoint) selects(m *task.Queue) bool {
	belongs := e.trial.Selects(m.ID) && !m.Suspect() || m.Misfit() && e.trial.TakesMisfits()
	return belongs && !e.stopped() && e.throttle.refused[m] == nil
}

// forCanary is selects, once the old version has declared its states. Before that nobody would notice that the canary
// stores values of a type that the old version cannot read.
func (e *Endpoint) forCanary(m *task.Queue) bool {
	return e.selects(m) && m.Task.Registry.Declared(m.Type)
}

// version is the endpoint at which an address of e waits for its call.
func (e *Endpoint) version(m *task.Queue) *Endpoint {
	if e.canary != nil && e.forCanary(m) {
		return e.canary
	}
	return e
}

// switched gives an address whose turn has come to the other version, if it belongs there by now.
func (d *Dispatcher) switched(e *Endpoint, m *task.Queue) bool {
	switch {
	case e.isCanary() && (!e.old.forCanary(m) || d.Endpoint(m.Type) != e.old):
		e.old.ready(m)
	case e.canary != nil && e.forCanary(m) && !e.canary.circuit.Open() && d.Endpoint(m.Type) == e: // else the canary gives it back
		e.canary.ready(m)
	default:
		return false
	}
	return true
}

// handBack gives all ready addresses of a canary that is down or has ended to the old version, and reports whether it did. It is for when
// the canary can get no call now: one that is down gets a probe from time to time.
func (e *Endpoint) handBack() bool {
	if !e.isCanary() {
		return false
	}
	justEnded := e.trial.Ended() != nil && !e.emptied // Only once: misfits come back, and would go to and fro for ever.
	if !justEnded && !e.circuit.Open() {
		return false
	}
	e.emptied = e.emptied || justEnded
	for e.Ready() > 0 {
		e.old.ready(e.next())
	}
	return true
}

// trialCall prepares a new call to either version of an endpoint with a canary.
func (c *Call) trialCall() {
	if e := c.endpoint; e.isCanary() {
		c.UseRegistry(e.trial.States)
	} else {
		c.early = !c.Task.Registry.Declared(c.Target.Type) && e.selects(c.Queue)
	}
}
