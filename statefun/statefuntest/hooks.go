package statefuntest

import (
	"log/slog"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/statenames"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has what package sftest needs of this package, and no other program should depend on.

// A WireMessage comes to a harness from outside.
//
// It is for package sftest; may change.
type WireMessage struct {
	Caller   *protocol.Address
	Target   protocol.Address
	Argument []byte
	InBatch  bool // It is a record for a function of batches.
}

// A Watcher plays the world around a harness.
//
// It is for package sftest; may change.
type Watcher struct {
	// Logger takes what the SDK logs.
	Logger *slog.Logger
	// Output takes what functions send to an egress. The harness keeps it too.
	Output func(from protocol.Address, output protocol.EgressMessage)
	// Invalid reports whether it takes a message that a function has refused. If not, the delivery fails.
	Invalid func(m WireMessage, reason error) bool
	// Untaken takes a message of which a workflow asks for a dead letter.
	Untaken func(at protocol.Address, reason string)
	// Leads reports whether the messages of one function can lead to another.
	Leads func(from, to statefun.TypeName) bool

	names map[statefun.TypeName]statenames.History // They matter only after Redeploy.
}

// Watch makes a harness report to a Watcher.
//
// It is for package sftest; may change.
func Watch(h *Harness, w Watcher) {
	w.names = map[statefun.TypeName]statenames.History{}
	h.watcher, h.handler.Logger = &w, w.Logger
}

// Redeploy gives a harness other functions. States and waiting messages stay.
//
// It is for package sftest; may change.
func Redeploy(h *Harness, functions []statefun.Function, deployment Deployment) error {
	handler, err := statefun.NewHandler(functions...)
	if err != nil {
		return err
	}
	handler.Clock, handler.Logger = h.Now, h.handler.Logger
	h.handler, h.served, h.deployment = handler, servedBy(functions), deployment
	return nil
}

// Deliver queues messages at once, and then delivers all that comes of them. It returns the first
// error of a function.
//
// It is for package sftest; may change.
func Deliver(h *Harness, messages ...WireMessage) error {
	for _, m := range messages {
		var caller *statefun.Address
		if m.Caller != nil {
			caller = new(fromWire(*m.Caller))
		}
		if err := h.accept(caller, fromWire(m.Target), messageOf(m.Argument).TypedValue()); err != nil {
			return err
		}
		h.queue[len(h.queue)-1].produced = m.InBatch
		if m.InBatch { // With a partition, a seed also loses answers.
			h.partitions[reading{}] = &partition{}
		}
	}
	return h.run()
}

// NextEvent returns the time at which Advance would next deliver something.
//
// It is for package sftest; may change.
func NextEvent(h *Harness) (at time.Time, found bool) { return h.nextEvent() }

// isTakenBy reports whether a watcher takes an invalid message.
func (in *message) isTakenBy(w *Watcher, reason error) bool {
	return w != nil && w.Invalid(WireMessage{Caller: in.caller, Target: in.target, Argument: in.argument, InBatch: in.produced}, reason)
}
