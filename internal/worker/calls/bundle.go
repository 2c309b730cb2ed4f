package calls

import (
	"errors"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// A Bundle is calls of one function that travel together. They have the same endpoint and the same context.
type Bundle []ticket

// A ticket stands for a call while the call is away from the loop. The generation tells the call from a later one in the same memory.
type ticket struct {
	*Call
	generation uint32
}

const (
	// BundleCalls and bundleBytes bound the calls of a bundle and the bytes of their messages.
	BundleCalls = 128
	bundleBytes = 256 << 10

	// quickCall is how long a call may take for others to wait behind it. A goroutine of its own costs a call a few microseconds.
	quickCall = 100 * time.Microsecond
	// patience is how often a bundle is looked at. A slow call delays the others by twice as much at most.
	patience = time.Millisecond
	// quickAgain is how many quick calls in a row end the time in which each call of a slow function in process is a bundle by itself.
	quickAgain = 16
)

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
	if call.Endpoint().Unbundled > 0 {
		c.start(Bundle{t})
		return
	}
	open := c.openFor(call)
	open.calls, open.bytes = append(open.calls, t), open.bytes+call.Bytes
	if len(open.calls) == BundleCalls || open.bytes >= bundleBytes {
		c.start(open.take())
	}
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
		c.local.each(b, c.callInProcess, c.hand)
	} else {
		c.remote.each(b, c.readStates, c.send)
	}
}

// each does a step for each call of a bundle, and passes the calls on to then. It returns at once.
//
// The step mostly takes microseconds, and may take for ever: a function, a disk or a schema registry can hang. One goroutine does it for one
// call after the other, and one timer watches that goroutine. The timer passes on the calls that are done. If they are few, it also gives each of
// the remaining calls a goroutine. So then may get the bundle in parts, at the same time.
func (g *goroutines) each(b Bundle, step func(*Call), then func(Bundle)) {
	p := &pass{on: g, step: step, then: then, calls: b, waiting: b, left: len(b)}
	g.run(p.work)
}

// A pass is a bundle on its way through a step.
type pass struct {
	on   *goroutines
	step func(*Call)
	then func(Bundle)

	mu      sync.Mutex
	waiting Bundle // have not begun the step
	calls   Bundle // the memory of the bundle, which takes those that are done, in place of those that have begun
	done    int    // of calls: have ended the step, and are not passed on yet
	left    int    // have not ended the step
	timer   *time.Timer
	watched bool // the timer runs
}

// errGoexit is the failure of a function that ended the goroutine on which it was called.
var errGoexit = &invoker.Error{Kind: invoker.KindPanic, URL: "in-process", Attempts: 1,
	Err: errors.New("the function ended its goroutine (runtime.Goexit, which the FailNow of a test calls too)")}

// work does the step for one call after the other.
func (p *pass) work() {
	for t := p.next(); t.Call != nil; t = p.next() {
		p.workOn(t)
	}
}

// workOn does the step for one call.
func (p *pass) workOn(t ticket) {
	returned := false
	defer func() {
		if !returned { // else the call's address would wait for ever, and say nothing
			protocol.ResetAnswer(&t.Answer)
			t.Err, t.Ended = errGoexit, time.Now()
			p.finish(t)
			p.on.run(p.work)
		}
	}()
	p.step(t.Call)
	returned = true
	p.finish(t)
}

// next takes a call that has not begun the step, or returns an empty ticket.
func (p *pass) next() (t ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		return t
	}
	t, p.waiting = p.waiting[0], p.waiting[1:]
	if len(p.waiting) > 0 && p.timer == nil {
		p.watch()
	}
	return t
}

// finish notes that a call has ended the step. The last one passes on all that are done.
func (p *pass) finish(t ticket) {
	p.mu.Lock()
	p.calls[p.done] = t
	p.done++
	if p.left--; p.left > 0 {
		p.watch()
		p.mu.Unlock()
		return
	}
	if p.watched {
		p.timer.Stop()
	}
	done := p.takeDone()
	p.mu.Unlock()
	p.then(done)
}

func (p *pass) takeDone() (done Bundle) {
	done, p.calls, p.done = p.calls[:p.done:p.done], p.calls[p.done:], 0
	return done
}

// watch lets the timer run.
func (p *pass) watch() {
	switch {
	case p.timer == nil:
		p.timer = time.AfterFunc(patience, p.look)
	case !p.watched:
		p.timer.Reset(patience)
	}
	p.watched = true
}

// look is the timer's job. It starts others under the lock, while a call is left whose goroutine keeps goroutines.wait from returning.
func (p *pass) look() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = false
	if p.left == 0 {
		return
	}
	if p.done >= int(patience/quickCall) {
		p.watch()
	} else {
		for _, t := range p.waiting {
			p.on.run(func() { p.workOn(t) })
		}
		p.waiting = nil
	}
	if done := p.takeDone(); len(done) > 0 {
		p.on.run(func() { p.then(done) })
	}
}
