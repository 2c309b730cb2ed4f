package statefuntest

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// message is on its way to a function of the harness.
type message struct {
	caller   *protocol.Address
	target   protocol.Address
	argument []byte
	time     time.Time // at which it would have come without an outage
	produced bool      // it is a record for a function of batches
	isAnswer bool      // its address has awaited it in a backlog
}

// timer is a delayed message.
type timer struct {
	message
	at    time.Time
	token string

	isFromClock bool // its delay has begun by the clock, and not at a time of a backlog
}

// take chooses an instance that has messages waiting, and its next batch.
func (h *Harness) take() (target protocol.Address, batch []message) {
	target, size := h.queue[0].target, 1
	if h.random != nil {
		target = h.queue[h.random.IntN(len(h.queue))].target
		size = 1 + h.random.IntN(maxBatch)
		h.loseAnswer(target)
	} else if h.queue[0].produced {
		size = defaultBatch
	}
	var rest []message
	for _, in := range h.queue {
		if in.target == target && len(batch) > 0 && !in.time.Equal(batch[0].time) { // A state may expire between the two.
			size = len(batch)
		}
		if in.target == target && len(batch) < size {
			batch = append(batch, in)
		} else {
			rest = append(rest, in)
		}
	}
	h.queue = rest
	return target, batch
}

// fire queues the delayed messages whose time has come. As in a worker, they wait for the records that are there, which can still cancel them.
func (h *Harness) fire() {
	if h.lags {
		h.admit()
		return
	}
	if len(h.queue) > 0 && (h.catchingUp || h.queue[0].caller == nil) { // records are queued before all messages that come of them
		return
	}
	due := 0
	for due < len(h.timers) && !h.timers[due].at.After(h.now) {
		h.route(h.fired(h.timers[due]))
		due++
	}
	h.timers = h.timers[due:]
}

// fired returns a delayed message as it is delivered. The timer of a workflow learns when it was due.
func (h *Harness) fired(t timer) message {
	delivered := protocol.Envelope{Invocation: protocol.AppendInvocation(nil, t.caller, t.argument)}.Fired(t.at.UnixMilli(), h.Now().UnixMilli())
	_, t.argument, _ = protocol.ParseInvocation(delivered.Invocation) // It has just been written.
	return t.message
}

// route queues a message for a function of the harness, and only notes it otherwise.
func (h *Harness) route(in message) {
	h.sent = append(h.sent, Sent{From: fromWire(*in.caller), To: fromWire(in.target), Message: messageOf(in.argument)})
	if h.served(fromWire(in.target).Type) {
		h.queue = append(h.queue, in)
	}
}

// schedule keeps a delayed message in the order of time. The tokens of an id are shared by its functions.
func (h *Harness) schedule(from protocol.Address, d protocol.DelayedMessage, answer *protocol.Answer, batch []message) error {
	sameToken := func(t timer) bool { return t.token == d.Token && t.token != "" && t.caller.ID == from.ID }
	if d.Forget {
		h.timers = slices.DeleteFunc(h.timers, func(t timer) bool { return *t.caller == from && t.target == from })
		return nil
	}
	if d.Cancel {
		h.timers = slices.DeleteFunc(h.timers, sameToken)
		return nil
	}
	if slices.ContainsFunc(h.timers, sameToken) {
		return fmt.Errorf("a delayed message with the token %q waits already: a runtime refuses a second one", d.Token)
	}
	added := h.timerOf(from, d, answer, batch)
	place := slices.IndexFunc(h.timers, func(t timer) bool { return t.at.After(added.at) })
	if place < 0 {
		place = len(h.timers)
	}
	h.timers = slices.Insert(h.timers, place, added)
	return nil
}

func toWire(a statefun.Address) (protocol.Address, error) {
	namespace, name, err := a.Type.Split()
	return protocol.Address{Type: protocol.TypeName{Namespace: namespace, Name: name}, ID: a.ID}, err
}

func fromWire(a protocol.Address) statefun.Address {
	return statefun.Address{Type: statefun.TypeName(a.Type.String()), ID: a.ID}
}

// messageOf reads an argument that the answer's parser has checked.
func messageOf(argument []byte) statefun.Message {
	var m statefun.Message
	if err := m.UnmarshalBinary(argument); err != nil {
		panic("statefuntest: an argument that was checked cannot be read: " + err.Error())
	}
	return m
}
