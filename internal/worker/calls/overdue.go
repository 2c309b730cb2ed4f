package calls

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Nothing can stop a goroutine, so a function in process that ignores its deadline is left behind, and
// its call fails without it. For that, a goroutine lends its call out while the function runs: it then
// uses only its scratch, and the bytes of messages and states, which nobody overwrites. Whoever first
// takes the call back has it: that goroutine when the function returns, or the loop after the time-out.

// overdueAfter is how long after its deadline a function may still return, with its own error.
const overdueAfter = time.Second

// A loan is the part of a Call by which the loop can take it from its goroutine.
type loan struct {
	lender atomic.Pointer[scratch] // nil: the call is not lent out
	began  time.Time               // of the time-out; is set before lender
	pass   *pass                   // that the call is in
	calls  *Calls
}

// lend begins the time in which the goroutine of s may lose the call.
func (s *scratch) lend(call *Call, began time.Time) {
	s.lent, s.answer, call.loan.began = call, call.Answer, began
	call.loan.lender.Store(s)
}

// takeBack reports whether the goroutine still has its call. If not, it must not touch the call again.
func (s *scratch) takeBack() bool {
	if s.lent == nil {
		return true
	}
	call := s.lent
	s.lent, s.isLate = nil, !call.loan.lender.CompareAndSwap(s, nil)
	if !s.isLate {
		call.Answer = s.answer
	}
	return !s.isLate
}

// borrow lets a function use its call for a moment, unless the loop has taken it.
func (s *scratch) borrow(use func(*Call)) {
	if call := s.lent; call.loan.lender.CompareAndSwap(s, nil) {
		defer call.loan.lender.Store(s)
		use(call)
	}
}

// ReadMap is protocol.MapReader's.
func (s *scratch) ReadMap(read mapstate.Read) (v mapstate.View, ok bool) {
	s.borrow(func(call *Call) { v, ok = call.ReadMap(read) })
	return v, ok
}

// revise is protocol.Request.Revise.
func (s *scratch) revise() (changed bool) {
	s.borrow(func(call *Call) { changed = call.revise != nil && call.revise() })
	return changed
}

var errOverdue = errors.New("the function has not returned within the time-out of its call, and still runs: " +
	"pass its context to all that it waits for, or raise transport.call if it needs so long")

// FailIfOverdue is dispatch.Watched's.
func (c *Call) FailIfOverdue(now time.Time) {
	s, timeout := c.loan.lender.Load(), c.Spec.Transport.Call
	if s == nil || timeout <= 0 || now.Sub(c.loan.began) < timeout+overdueAfter {
		return
	}
	calls := c.loan.calls
	if !calls.abandoned.addIf(s, c.Target, func() bool { return c.loan.lender.CompareAndSwap(s, nil) }) {
		return
	}
	c.Answer, c.Inputs = protocol.Answer{}, slices.Clone(c.Inputs) // The function keeps the lists that it was given.
	calls.local.run(func() {                                       // The loop must not wait for room among the answers.
		c.failInProcess(&invoker.Error{Kind: invoker.KindCallTimeout, Err: errOverdue})
		c.slow = true
		c.noteMapPace()
		c.loan.pass.finish(ticket{c, c.Generation()})
	})
}

// failInProcess ends a call whose failure the invoker has not seen, and reports it as the invoker would.
func (c *Call) failInProcess(failure *invoker.Error) {
	counts := !c.Widened() && !c.Abandoned() && c.Context.Err() == nil // A wide call is repeated as a narrow one.
	if caller, is := c.Caller.(*invoker.InProcess); is {
		caller.Fail(c.Target, failure, counts)
	}
	c.Err, c.Ended = failure, time.Now()
}
