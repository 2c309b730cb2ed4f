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
	behind    map[protocol.Address]*parking
	free      []*parking // once for each message that has waited enough; they fire in this order
	all       map[delayRef]struct{}
	following []*parking             // see follow
	times     map[firedMessage]int64 // of those that the last TakeDelayed has fired, for their delivery
}

// parking has the parked messages of one address.
type parking struct {
	address  protocol.Address
	done     int // messages of the address since the first one was parked
	messages []parkedMessage
	free     int   // the first so many messages have waited enough
	apart    bool  // its timers get calls of their own, see mostApart
	span     int64 // of its function, in milliseconds
	follows  bool  // see follow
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

// A timer may forget its address, which cancels the later timers. So if functions forget, the timers
// that have become due together in an outage fire one after the other. That takes a call for each. If an
// address has more than mostApart of them, a slow function gets those of its span together, and can catch up.
const mostApart = 16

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
	date, fired := f.late[target]
	follows := fired && m.ref.fireAt-date > Precision
	if at == nil && (!cancellable || full || unfinished == 0 && !follows) {
		return false
	}
	if at == nil {
		at = f.beginParking(target)
		if follows {
			p.follow(at)
		}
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
	p.behind[a] = &parking{address: a, apart: f.Registry.forgetting}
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
		at.done, at.span = at.done+1, q.span()
		p.advance(at)
	}
}

func (p *parked) advance(at *parking) {
	together := int64(Precision)
	if len(at.messages) > mostApart {
		together = max(together, at.span)
	}
	for ; !at.follows && at.free < len(at.messages); at.free++ {
		m := at.messages[at.free]
		if m.after > at.done || at.apart && m.ref.fireAt-at.messages[0].ref.fireAt > together {
			return
		}
		p.free = append(p.free, at)
	}
}

// noteFired remembers the first late timer of each address that may be forgotten.
func (f *firing) noteFired(m *delayedMessage) {
	if !f.Registry.forgetting || f.now-m.ref.fireAt <= Precision {
		return
	}
	if f.late == nil {
		f.late = map[protocol.Address]int64{}
	}
	if _, known := f.late[m.message.Target]; !known {
		f.late[m.message.Target] = m.ref.fireAt
	}
}

// follow lets the parked messages of an address wait for a timer that has just fired. Only the next
// TakeDelayed finds that timer in the queue.
func (p *parked) follow(at *parking) {
	at.follows, p.following = true, append(p.following, at)
}

// takeUnparked fires the parked messages that are free, unless they were cancelled.
func (f *firing) takeUnparked() error {
	p := &f.parked
	for _, at := range p.following {
		at.follows, at.messages[0].after = false, at.done+f.unfinishedOf(at.address)
		p.advance(at)
	}
	p.following, p.times = nil, nil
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
	} else if at.apart && at.free == 0 {
		p.follow(at)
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
