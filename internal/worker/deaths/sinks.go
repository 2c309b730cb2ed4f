package deaths

import (
	"context"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// A sink is the callback of one lane. Its values come one after the other, so a note for each would
// cost a commit for each, after every death. But a value that kills keeps its whole round from being
// settled. So only the first value is noted, until its round ends, and the others only if it is a suspect.
type sink struct {
	outbox.Callback
	guard     *Guard
	partition int32
	id        protocol.TypeName

	hasBegun, isSuspect bool
	endFirst            func(hasReturned bool)
}

// Sink returns the target for a new lane of a sink.
func (g *Guard) Sink(partition int32, id protocol.TypeName, target outbox.Target) outbox.Target {
	if callback, isCode := target.(outbox.Callback); isCode && g.Program != nil {
		return &sink{Callback: callback, guard: g, partition: partition, id: id}
	}
	return target
}

// Deliver is outbox.Target's. A value that is refused is tried again, as after a panic.
func (s *sink) Deliver(ctx context.Context, item outbox.Item, done func(error)) {
	isFirst := !s.hasBegun
	s.hasBegun = true
	if !isFirst && !s.isSuspect || !s.guard.Watches() {
		s.Callback.Deliver(ctx, item, done)
		return
	}
	if isFirst {
		_ = s.guard.State.Ask(ctx, s.findSuspects) // If it fails, so does await.
	}
	w := &Work{Partition: s.partition, Address: protocol.Address{Type: s.id, ID: item.Sender}, Step: "delivery " + item.ID, Messages: 1}
	refused, end := s.guard.await(ctx, w)
	err := ctx.Err()
	if refused != nil {
		err = refused.why
	}
	if err != nil {
		end(false)
		done(err)
		return
	}
	s.Callback.Deliver(ctx, item, done)
	if s.isSuspect {
		end(ctx.Err() == nil)
	} else {
		s.endFirst = end
	}
}

func (s *sink) findSuspects() {
	if p := s.guard.partitions[s.partition]; p != nil {
		for _, n := range p.Notes {
			s.isSuspect = s.isSuspect || n.isSuspect() && n.Function == s.id.String()
		}
	}
}

// Send is outbox.Target's.
func (s *sink) Send() {
	if s.endFirst != nil {
		s.endFirst(false)
		s.endFirst = nil
	}
}
