package deaths

import (
	"context"
	"time"
)

// A refusal says why work does not begin.
type refusal struct {
	why         error
	isPostponed bool // That is no failure.
	wait        time.Duration
}

// await is Ask for any goroutine but the loop. It sets the work's three functions, and waits until the
// work may begin, is refused, or ctx has ended. End must follow in each case.
func (g *Guard) await(ctx context.Context, w *Work) (refused *refusal, end func(hasReturned bool)) {
	decided := make(chan *refusal, 1)
	w.Begin = func(int) bool {
		decided <- nil
		return ctx.Err() == nil
	}
	w.Postpone = func(why error, until time.Time) {
		decided <- &refusal{why: why, isPostponed: true, wait: until.Sub(g.State.Now())}
	}
	w.Fail = func(why error) bool {
		decided <- &refusal{why: why}
		return false // The same work comes again.
	}
	g.State.Post(func() {
		if g.Passes(w.Partition, w.Address, w.Step) {
			decided <- nil
		} else {
			g.Ask(w)
		}
	})
	select {
	case refused = <-decided:
	case <-ctx.Done():
	case <-g.State.Done():
		refused = &refusal{why: errLeft, isPostponed: true}
	}
	return refused, func(hasReturned bool) {
		g.State.Post(func() {
			if !w.began.IsZero() { // Otherwise it may still stand in line, and ends when Begin finds ctx done.
				g.End(w, hasReturned)
			}
		})
	}
}
