package statefuntest

import (
	"context"
	"errors"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A DeadLetter is a record that a function has refused as invalid.
type DeadLetter struct {
	To      statefun.Address
	Message statefun.Message
	Err     *statefun.InvalidMessageError
}

// KeepDeadLetters makes an invalid record a dead letter, as a worker does by default; [Harness.DeadLetters] returns them. An invalid message
// of a function, a timer, a service or a web client still fails the test, because a worker makes no dead letter of it.
func KeepDeadLetters() Option { return func(h *Harness) { h.keepInvalid = true } }

// DeadLetters are the invalid records since the last look, with [KeepDeadLetters], and the messages that no workflow has taken.
func (h *Harness) DeadLetters() []DeadLetter {
	letters := h.deadLetters
	h.deadLetters = nil
	return letters
}

// process delivers a batch and notes the first failure. As a worker does, it halves a batch with an invalid message until the message is alone.
func (h *Harness) process(target protocol.Address, batch []message) {
	r := &rounds{batch: batch}
	err := h.call(context.Background(), target, r)
	for r.CanShrink(err, len(r.batch)) {
		r.batch = r.batch[:r.Shrink(len(r.batch))]
		err = h.call(context.Background(), target, r)
	}
	batch, rest := r.batch, batch[len(r.batch):]
	invalid, isInvalid := errors.AsType[*statefun.InvalidMessageError](err)
	switch {
	case isInvalid && len(batch) > 1:
		h.process(target, batch[:len(batch)/2])
		h.process(target, batch[len(batch)/2:])
	case isInvalid && batch[0].isTakenBy(h.watcher, invalid):
	case isInvalid && h.keepInvalid && batch[0].isRecord():
		h.deadLetters = append(h.deadLetters, DeadLetter{To: fromWire(target), Message: messageOf(batch[0].argument), Err: invalid})
	case h.failure == nil:
		h.failure = err
	}
	if len(rest) > 0 {
		h.process(target, rest)
	}
}

// keepUntaken reports whether a message to the sender's own address is one that a workflow has not taken.
func (h *Harness) keepUntaken(self protocol.Address, argument []byte) bool {
	plain, reason := workflow.Untaken(argument)
	switch {
	case reason == "":
		return false
	case h.watcher != nil && h.watcher.Untaken != nil:
		h.watcher.Untaken(self, reason)
	default:
		h.deadLetters = append(h.deadLetters, DeadLetter{fromWire(self), messageOf(plain), &statefun.InvalidMessageError{Err: errors.New(reason)}})
	}
	return true
}

// isRecord reports whether a message stands for a record of a topic. The answer of a service has no caller either.
func (in *message) isRecord() bool {
	return in.caller == nil && messageOf(in.argument).Type() != httprequest.AnswerType
}
