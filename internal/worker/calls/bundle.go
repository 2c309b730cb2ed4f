package calls

import "time"

// A Bundle is calls of one function that travel together. They have the same endpoint and the same context.
type Bundle []ticket

// A ticket stands for a call while the call is away from the loop. The generation tells the call from a later one in the same memory.
type ticket struct {
	*Call
	generation uint32
}

const (
	// MostInBundle and mostBytesInBundle bound the calls of a bundle and the bytes of their messages.
	MostInBundle      = 256
	mostBytesInBundle = 256 << 10
	// mostInProcess is lower than MostInBundle, because a bundle in process has no request to pay for.
	mostInProcess = 128

	// quickCall is how long a call may take for others to wait behind it. A goroutine of its own costs a call a few microseconds.
	quickCall = 100 * time.Microsecond
	// patience is how often a bundle is looked at. A call that hangs delays the others by twice as much at most.
	patience = time.Millisecond
	// A slow call of a function in process adds slowWeight to the Slowness of its endpoint, up to mostSlowness, and a quick one takes 1 away.
	// Above slowWeight each call is a bundle by itself. One slow call is not enough: the garbage collector or the scheduler may have held it up.
	slowWeight   = 8
	mostSlowness = 4 * slowWeight
)

// notePace learns from a call that has come back whether the calls of its function may wait for each other.
func (c *Call) notePace() {
	if e := c.Endpoint(); c.slow {
		e.Slowness = min(e.Slowness+slowWeight, mostSlowness)
	} else {
		e.Slowness = max(e.Slowness-1, 0)
	}
}

// An openBundle takes further calls.
type openBundle struct {
	calls Bundle
	bytes int
}

// Make makes a call, at the next Flush at the latest. The call may have been made before.
func (c *Calls) Make(call *Call) {
	if !call.Ended.IsZero() {
		call.Result.reset()
	}
	t := ticket{call, call.Generation()}
	if call.Endpoint().Slowness > slowWeight {
		c.start(Bundle{t})
		return
	}
	open := c.openFor(call)
	open.calls, open.bytes = append(open.calls, t), open.bytes+call.Bytes
	if len(open.calls) >= call.mostInBundle() || open.bytes >= mostBytesInBundle {
		c.start(open.take())
	}
}

// mostInBundle is how many calls fill the bundle of this call.
func (c *Call) mostInBundle() int {
	if c.inProcess() {
		return mostInProcess
	}
	return min(c.Endpoint().CallsPerRequest(), MostInBundle)
}

// openFor returns the bundle that a call joins, or else an empty one.
func (c *Calls) openFor(call *Call) *openBundle {
	var empty *openBundle
	for i := range c.open {
		open := &c.open[i]
		if len(open.calls) == 0 {
			empty = open
		} else if first := open.calls[0]; first.Endpoint() == call.Endpoint() && first.Target.Type == call.Target.Type && first.Context == call.Context {
			return open
		}
	}
	if empty == nil {
		c.open = append(c.open, openBundle{})
		empty = &c.open[len(c.open)-1]
	}
	return empty
}

// take empties an open bundle, and returns its calls in memory of their own.
func (o *openBundle) take() Bundle {
	b := append(Bundle(nil), o.calls...)
	clear(o.calls)
	o.calls, o.bytes = o.calls[:0], 0
	return b
}

// Flush starts the calls that Make has been given.
func (c *Calls) Flush() {
	for i := range c.open {
		if len(c.open[i].calls) > 0 {
			c.start(c.open[i].take())
		}
	}
	c.open = c.open[:min(len(c.open), mostOpenKept)]
}

// mostOpenKept bounds the open bundles that keep their memory, because each Make looks through them.
const mostOpenKept = 8

// start sends a bundle on its way.
func (c *Calls) start(b Bundle) {
	if b[0].inProcess() {
		c.local.forEach(b, c.preloadInProcess, c.callInProcess, c.hand)
	} else {
		c.remote.forEach(b, c.preloadRequests, c.readStates, c.send)
	}
}
