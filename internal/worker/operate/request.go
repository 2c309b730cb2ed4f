package operate

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Request is a change that an operator wants to have made. It goes to the loop, waits there until nothing stands in its way, is made in
// one step, and is answered once the transaction with it has ended.
type Request struct {
	// Entry is what the audit has of the change, and Record the same for its topic; nil: a dry run.
	Entry  *control.AuditEntry
	Record *kgo.Record

	free  func() bool                     // whether nothing stands in its way; the loop asks it again after each of its steps
	apply func() (done string, err error) // makes it, or only checks it for a dry run, and says in a sentence what was done

	settled atomic.Bool // the loop has begun to make it, or nobody waits for it any more: whoever sets it decides
	done    string
	result  chan outcome
}

type outcome struct {
	control.Committed
	err error
}

// End answers the request. Only the first answer counts.
func (r *Request) End(transaction string, at time.Time, err error) {
	select {
	case r.result <- outcome{control.Committed{Transaction: transaction, Time: at, Done: r.done}, err}:
	default:
	}
}

// EndAll answers the requests of a transaction that has ended.
func EndAll(list []*Request, transaction string, at time.Time, err error) {
	for _, r := range list {
		r.End(transaction, at, err)
	}
}

// requests are those that wait. Only the loop touches them.
type requests struct{ waiting []*Request }

// requestsWaiting bounds them: an operator who changes more at once is told to come again.
const requestsWaiting = 1000

// commit has a request carried out. The entry is for the audit topic; nil: the request only checks something.
func (c *Control) commit(ctx context.Context, entry *control.AuditEntry, r *Request) (done control.Committed, err error) {
	if entry != nil {
		if err := c.worker.PrepareAudit(ctx); err != nil {
			return done, err
		}
		if err := c.record(r, *entry); err != nil {
			return done, err
		}
	}
	return c.await(ctx, r)
}

// await gives a request to the loop and waits for the end of its transaction.
func (c *Control) await(ctx context.Context, r *Request) (done control.Committed, err error) {
	r.result = make(chan outcome, 1)
	if err := c.ask(ctx, func() { c.begin(r) }); err != nil {
		return done, err
	}
	select {
	case out := <-r.result:
		return out.Committed, out.err
	case <-ctx.Done():
		if r.settled.CompareAndSwap(false, true) {
			return done, fmt.Errorf("%w: %w", control.ErrBusy, ctx.Err())
		}
		return done, fmt.Errorf("%w: %w", control.ErrUnknown, ctx.Err())
	case <-c.app.Ended:
		select {
		case out := <-r.result:
			return out.Committed, out.err
		default:
			return done, fmt.Errorf("%w: the worker has ended", control.ErrUnknown)
		}
	}
}

// begin makes a change, or lets it wait.
func (c *Control) begin(r *Request) {
	if c.proceed(r) {
		return
	}
	if len(c.requests.waiting) >= requestsWaiting {
		r.End("", c.loop.Now(), fmt.Errorf("%w, and %d other changes wait already", control.ErrBusy, requestsWaiting))
		return
	}
	c.requests.waiting = append(c.requests.waiting, r)
}

// Proceed makes the changes that nothing stands in the way of any more. The loop has to call it after answers were applied and BEFORE
// new calls are made: an address that always has messages is free in between only.
func (c *Control) Proceed() {
	if len(c.requests.waiting) > 0 {
		c.requests.waiting = slices.DeleteFunc(c.requests.waiting, c.proceed)
	}
}

// proceed makes a change if it can be made now, and reports whether its request is settled.
func (c *Control) proceed(r *Request) (settled bool) {
	switch {
	case c.loop.Stopping():
		r.End("", c.loop.Now(), control.ErrNotRunning)
		return true
	case !r.free():
		return r.settled.Load()
	case !r.settled.CompareAndSwap(false, true):
		return true // nobody waits for it any more
	}
	c.loop.Tick()
	var err error
	r.done, err = r.apply()
	if err != nil || r.Record == nil {
		r.End("", c.loop.Now(), err)
		return true
	}
	c.loop.Commit(r)
	return true
}

// Waiting is how many changes wait for something that stands in their way. Only the loop may call it.
func (c *Control) Waiting() int { return len(c.requests.waiting) }
