package dispatch

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// longestGather is how long an endpoint may go without a call while messages gather. The records that are expected may all be for other workers.
	longestGather = 50 * time.Millisecond
	// longestWait is how long a message may wait for others to gather. A backlog that is read slowly would need many seconds, and all messages
	// behind it would wait as long.
	longestWait = time.Second
)

// Gather lets the calls of a function wait for more messages, until ResumeAll. It returns when that must be asked anew, or false if they do not wait.
func (d *Dispatcher) Gather(fn protocol.TypeName, now time.Time) (until time.Time, waits bool) {
	e := d.Endpoint(fn)
	if e == nil {
		return until, false
	}
	until = e.called.Add(longestGather)
	e.gathering = now.Before(until) && now.Sub(e.overdue) >= longestGather
	return until, e.gathering
}

// ResumeAll ends what Gather has begun.
func (d *Dispatcher) ResumeAll() {
	for _, e := range d.endpoints {
		e.gathering = false
	}
}

// gathers reports whether the calls wait. They never do while messages of functions, timers or web clients come first.
func (e *Endpoint) gathers() bool { return e.gathering && len(e.queues[fresh].waiting) == 0 }
