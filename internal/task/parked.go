package task

import (
	"math"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// parked has the delayed messages that the gate has let pass, and that wait until their address has processed the messages that it had then. One of those may
// cancel the delayed message, as a payment cancels a deadline. In the address's queue the delayed message would wait as long, but could not be cancelled.
//
// For expiry, a parked message is an unfinished message of its address. Its lane is settled without
// it, or one paused address would stop the expiry of all others.
type parked struct {
	behind map[protocol.Address]*parking
	free   []*parking // once for each message that has waited enough; they fire in this order
	all    map[delayRef]struct{}
	times  map[firedMessage]int64 // of those that the last TakeDelayed has fired, for their delivery
}

// parking has the parked messages of one address.
type parking struct {
	address  protocol.Address
	done     int // messages of the address since the first one was parked
	messages []parkedMessage
	free     int // the first so many messages have waited enough
}

type parkedMessage struct {
	ref   delayRef
	after int   // the value of done at which it is free
	time  int64 // that it would have got in the queue
}

type firedMessage struct {
	to   protocol.Address
	date int64
}

// park reports whether a message has to wait for its address. So does one that cannot be cancelled, if it would overtake a parked one.
func (f *firing) park(m *delayedMessage) bool {
	p, target := &f.parked, m.message.Target
	cancellable := f.gate != nil && m.Sender == target.ID && (m.Token != "" || f.Registry.forgetting)
	if !cancellable && len(p.all) == 0 {
		return false
	}
	if _, already := p.all[m.ref]; already {
		return true
	}
	at, full, unfinished := p.behind[target], len(p.all) >= f.limits.parked, f.unfinishedOf(target)
	if at == nil && (!cancellable || full || unfinished == 0) {
		return false
	}
	if at == nil {
		at = f.beginParking(target)
	}
	one := parkedMessage{m.ref, at.done + unfinished, max(m.ref.fireAt, UnknownTime)}
	if f.Task.gate != nil {
		one.time = max(one.time, f.settled[f.laneOf(target.Type)])
	}
	at.messages, p.all[m.ref] = append(at.messages, one), struct{}{}
	if full { // The messages of this address fire first in the next call, and so keep their order.
		for ; at.free < len(at.messages); at.free++ {
			p.free = append(p.free, at)
		}
		f.left = 0
	}
	return true
}

func (t *Task) unfinishedOf(a protocol.Address) int {
	if q := t.find(a); q != nil {
		return q.unfinished()
	}
	return 0
}

func (f *firing) beginParking(a protocol.Address) *parking {
	p := &f.parked
	if p.all == nil {
		p.behind, p.all = map[protocol.Address]*parking{}, map[delayRef]struct{}{}
	}
	p.behind[a] = &parking{address: a}
	if q := f.find(a); q != nil && q.turn != noTurn {
		f.gate.Hurry(q)
	}
	return p.behind[a]
}

// finished counts a message of an address that is done.
func (p *parked) finished(q *Queue) {
	if len(p.behind) == 0 {
		return
	}
	if at := p.behind[q.Address()]; at != nil {
		at.done++
		p.advance(at)
	}
}

func (p *parked) advance(at *parking) {
	for ; at.free < len(at.messages) && at.messages[at.free].after <= at.done; at.free++ {
		p.free = append(p.free, at)
	}
}

// takeUnparked fires the parked messages that are free, unless they were cancelled.
func (f *firing) takeUnparked() error {
	p := &f.parked
	p.times = nil
	for ; f.left > 0 && len(p.free) > 0; f.left-- {
		if err := f.unparkFirst(p.free[0]); err != nil {
			return err
		}
		p.free = p.free[1:]
	}
	if len(p.all) == 0 {
		*p = parked{times: p.times}
	}
	return nil
}

func (f *firing) unparkFirst(at *parking) error {
	p, first := &f.parked, at.messages[0]
	delete(p.all, first.ref)
	at.messages, at.free = at.messages[1:], at.free-1
	if len(at.messages) == 0 {
		delete(p.behind, at.address)
	}
	m, live, err := f.readDelayed(first.ref)
	if !live {
		return err
	}
	if p.times == nil {
		p.times = map[firedMessage]int64{}
	}
	p.times[firedMessage{at.address, max(first.ref.fireAt, UnknownTime)}] = first.time
	return f.fire(&m)
}

// timeOf returns the time that a message which has just fired had when it was parked.
func (p *parked) timeOf(e *protocol.Envelope) (millis int64, wasParked bool) {
	if p.times != nil {
		millis, wasParked = p.times[firedMessage{e.Target, e.Time}]
	}
	return millis, wasParked
}

// earliest returns the earliest time among the parked messages of an address.
func (p *parked) earliest(a protocol.Address) int64 {
	earliest := int64(math.MaxInt64)
	if at := p.behind[a]; at != nil {
		for _, m := range at.messages {
			earliest = min(earliest, m.time)
		}
	}
	return earliest
}
