package task

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
)

// No horizon waits for what an address has yet to send to itself, so the floor of its lane says nothing
// of such a message. By arrival, one that stems from a late message therefore keeps its time, and the
// later timers that are parked at the address wait for it too, as do those of the functions behind it.
// Otherwise a failure would make it late, with all that it leads to.

// mostOwnHops is how many such messages in a row do so. An address may send itself messages until a
// timer or an expiry tells it to stop.
const mostOwnHops = 3

// countOwnHops marks the late messages that an answer sends to its own address. The call must not be finished yet.
func (o *Ordering) countOwnHops(c *Call, e *Effects, now time.Time) {
	q, sent, hops := c.Queue, 0, uint8(0)
	for i := range e.Messages {
		m := &e.Messages[i]
		if m.Target != c.Target {
			continue
		}
		sent++
		if m.Time == 0 || now.UnixMilli()-m.Time <= eventtime.Precision {
			continue
		}
		if hops == 0 {
			hops = o.nextHop(q)
		}
		m.OwnHops = hops
		if hops <= mostOwnHops {
			o.timers.AwaitOwn(c.Target, m.Time, q.unfinished()+sent)
			for _, a := range o.queues.awaited {
				a.sentOwn = a.sentOwn || a.left[q] > 0
			}
		}
	}
}

// nextHop begins anew after a call with any other message.
func (o *Ordering) nextHop(q *Queue) uint8 {
	hops := o.barring.ownHops[q]
	if hops == 0 || slices.ContainsFunc(q.head[:q.taken()], func(m message) bool { return m.wasDelayed() || !m.isFrom(q.Address()) }) {
		return 1
	}
	return min(hops, mostOwnHops) + 1
}

// keepsTime takes in the mark of a message. It has to carry the count, because an answer may have removed the queue.
func (o *Ordering) keepsTime(q *Queue, e *protocol.Envelope) bool {
	if e.OwnHops == 0 || !o.barring.on {
		return false
	}
	o.barring.ownHops[q] = e.OwnHops
	return e.OwnHops <= mostOwnHops
}
