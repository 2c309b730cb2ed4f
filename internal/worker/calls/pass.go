package calls

import (
	"errors"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// forEach preloads a bundle, does a step for each of its calls, and passes the calls on to then. It returns at once.
//
// The step mostly takes microseconds, and may take for ever: a function, a disk or a schema registry can hang. One goroutine does it for one
// call after the other, and one timer watches that goroutine. The timer passes on the calls that are done. If they are few, it also starts further
// goroutines for the remaining calls. So then may get the bundle in parts, at the same time.
func (g *goroutines) forEach(b Bundle, preload func(Bundle), step func(*Call), then func(Bundle)) {
	p := &pass{on: g, step: step, then: then, calls: b, waiting: b, left: len(b)}
	g.run(func() {
		if len(b) >= fewestPreloaded {
			preload(b) // no other goroutine has a call of the bundle before work starts the timer
		}
		p.work()
	})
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
var errGoexit = errors.New("the function ended its goroutine (runtime.Goexit, which the FailNow of a test calls too)")

// work does the step for one call after the other.
func (p *pass) work() { p.workFrom(p.next()) }

// workFrom is work that begins with a call which was taken already.
func (p *pass) workFrom(t ticket) {
	cache := newScratch()
	defer cache.release()
	for ; t.Call != nil; t = p.next() {
		t.cache, t.loan.pass, cache.isLate = cache, p, false
		p.workOn(t)
	}
}

// help is work on a further goroutine, which first starts the next one. If the calls wait, each soon
// has a goroutine. If they are quick and only lacked a processor, the first goroutines finish them all.
func (p *pass) help() {
	if t := p.next(); t.Call != nil {
		p.on.run(p.help)
		p.workFrom(t)
	}
}

// workOn does the step for one call.
func (p *pass) workOn(t ticket) {
	s, returned := t.cache, false
	defer func() {
		if !returned { // else the call's address would wait for ever, and say nothing
			p.afterGoexit(t, s)
		}
	}()
	p.step(t.Call)
	returned = true
	if !s.isLate {
		p.finish(t)
	}
}

// afterGoexit fails the call whose function has ended the goroutine, and lets another one go on.
func (p *pass) afterGoexit(t ticket, s *scratch) {
	if !s.takeBack() {
		t.loan.calls.abandoned.remove(s) // The field never changes.
		return
	}
	protocol.ResetAnswer(&t.Answer)
	t.failInProcess(&invoker.Error{Kind: invoker.KindPanic, Err: errGoexit})
	p.finish(t)
	p.on.run(p.work)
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
	t.cache, t.loan.pass = nil, nil
	p.mu.Lock()
	p.calls[p.done] = t
	p.done++
	p.left--
	if p.left > 0 {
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
		p.timer = time.AfterFunc(patience, p.checkProgress)
	case !p.watched:
		p.timer.Reset(patience)
	}
	p.watched = true
}

// checkProgress is the timer's job. It starts others under the lock, while a call is left whose goroutine keeps goroutines.wait from returning.
func (p *pass) checkProgress() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = false
	if p.left == 0 {
		return
	}
	if p.done >= int(patience/quickCall) {
		p.watch()
	} else if len(p.waiting) > 0 {
		p.on.run(p.help)
	}
	if done := p.takeDone(); len(done) > 0 {
		p.on.run(func() { p.then(done) })
	}
}
