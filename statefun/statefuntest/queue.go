package statefuntest

import (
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
	end := 0 // The messages behind the batch stay where they are, because there may be very many.
	for i := 0; i < len(h.queue) && len(batch) < size; i++ {
		in := &h.queue[i]
		if in.target != target {
			continue
		}
		if len(batch) > 0 && !in.time.Equal(batch[0].time) { // A state may expire between the two.
			break
		}
		batch, end = append(batch, *in), i+1
	}
	passed := slices.DeleteFunc(h.queue[:end], func(in message) bool { return in.target == target })
	h.queue = h.queue[len(batch):]
	copy(h.queue, passed)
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
