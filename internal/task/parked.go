package task

// parked has the delayed messages that the gate has let pass, and that wait until their address has processed the messages that it had then. One of those may
// cancel the delayed message, as a payment cancels a deadline. In the address's queue the delayed message would wait as long, but could not be cancelled.
type parked struct {
	behind map[*Queue]*parking
	free   []delayRef // they have waited enough, and fire in this order
	all    map[delayRef]struct{}
}

// parking has the parked messages of one address.
type parking struct {
	done     int // messages of the address since the first one was parked
	messages []parkedMessage
}

type parkedMessage struct {
	ref   delayRef
	after int // the value of done at which it is free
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
	q := f.find(target)
	at, full := p.behind[q], len(p.all) >= f.limits.parked
	if at == nil && (!cancellable || full || q == nil || q.unfinished() == 0) {
		return false
	}
	if p.all == nil {
		p.behind, p.all = map[*Queue]*parking{}, map[delayRef]struct{}{}
	}
	if at == nil {
		at = &parking{}
		p.behind[q] = at
		if q.turn != noTurn {
			f.gate.Hurry(q)
		}
	}
	at.messages, p.all[m.ref] = append(at.messages, parkedMessage{m.ref, at.done + q.unfinished()}), struct{}{}
	if full { // The messages of this address fire first in the next call, and so keep their order.
		p.advance(q, at, q.unfinished())
		f.left = 0
	}
	return true
}

// finished counts a message of an address that is done.
func (p *parked) finished(q *Queue) {
	if len(p.behind) > 0 && p.behind[q] != nil {
		p.advance(q, p.behind[q], 1)
	}
}

func (p *parked) advance(q *Queue, at *parking, done int) {
	at.done += done
	for len(at.messages) > 0 && at.messages[0].after <= at.done {
		p.free, at.messages = append(p.free, at.messages[0].ref), at.messages[1:]
	}
	if len(at.messages) == 0 {
		delete(p.behind, q)
	}
}

// takeUnparked fires the parked messages that are free, unless they were cancelled.
func (f *firing) takeUnparked() error {
	p := &f.parked
	for ; f.left > 0 && len(p.free) > 0; f.left-- {
		m, live, err := f.readDelayed(p.free[0])
		if live {
			err = f.fire(&m)
		}
		if err != nil {
			return err
		}
		delete(p.all, p.free[0])
		p.free = p.free[1:]
	}
	if len(p.all) == 0 {
		*p = parked{}
	}
	return nil
}
