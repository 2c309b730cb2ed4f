package invoker

import (
	"context"
	"sync/atomic"
	"time"
)

// budgeted is the context of a call in process, which ends with the call, or with its budget if it has one. What that
// takes is made when somebody asks to be told, or is late: most functions are through before, and a timer costs more than
// they do.
type budgeted struct {
	context.Context           // of the worker
	end             time.Time // of the budget; zero: none

	timed atomic.Pointer[timedContext] // nil: nobody has asked, and the call goes on
}

// A timedContext is the context that tells.
type timedContext struct {
	context.Context
	cancel context.CancelFunc
}

// overUnasked stands in for the timedContext of a call that has ended before anybody asked.
var overUnasked = &timedContext{cancel: func() {}}

// Deadline is the end of the budget, or that of the context behind it.
func (b *budgeted) Deadline() (time.Time, bool) {
	d, is := b.Context.Deadline()
	if b.end.IsZero() || is && d.Before(b.end) {
		return d, is
	}
	return b.end, true
}

// Done is closed when the call is over, given up, or out of its budget.
func (b *budgeted) Done() <-chan struct{} { return b.made().Done() }

// Err says why Done is closed.
func (b *budgeted) Err() error {
	early := b.timed.Load() == nil
	if early && b.Context.Err() == nil && (b.end.IsZero() || time.Until(b.end) > 0) { // asked for each message, and Now would read two clocks
		return nil
	}
	return b.made().Err()
}

// Value is that of the context behind it; package context finds what is to be cancelled by it.
func (b *budgeted) Value(key any) any {
	if timed := b.timed.Load(); timed != nil && timed != overUnasked {
		return timed.Value(key)
	}
	return b.Context.Value(key)
}

// made returns the context that tells.
func (b *budgeted) made() context.Context {
	for {
		before := b.timed.Load()
		if before != nil && before != overUnasked {
			return before.Context
		}
		timed := &timedContext{}
		if b.end.IsZero() {
			timed.Context, timed.cancel = context.WithCancel(b.Context)
		} else {
			timed.Context, timed.cancel = context.WithDeadlineCause(b.Context, b.end, errBudget)
		}
		if before == overUnasked {
			timed.cancel()
		}
		if !b.timed.CompareAndSwap(before, timed) {
			timed.cancel()
		}
	}
}

// close ends the context with its call.
func (b *budgeted) close() {
	if !b.timed.CompareAndSwap(nil, overUnasked) {
		b.timed.Load().cancel()
	}
}
