package httpout

import (
	"context"
	"slices"
	"time"
)

// A drain ends the work on partitions that leave the worker, so that their next owner does not repeat a request that has been made.
type drain struct {
	ctx      context.Context
	leaves   func(partition int32) bool
	deadline time.Time     // of the attempts under way
	runs     []*run        // that it waits for
	done     chan struct{} // nil once it is closed
}

// Drain begins no more attempts for the partitions that leave, which have to be closed before ctx ends. The result is closed when the attempts
// under way have ended and their answers are committed.
//
// An attempt that still runs at the deadline is left to the next owner, who repeats it. If the egress allows one attempt only, the attempt is
// broken off instead, and the request ends with a time-out.
func (s *Service) Drain(ctx context.Context, leaves func(partition int32) bool, deadline time.Time) <-chan struct{} {
	done := make(chan struct{})
	d := &drain{ctx: ctx, leaves: leaves, deadline: deadline, done: done}
	s.post(func() {
		s.drains = append(s.drains, d)
		for _, feed := range s.feeds {
			d.take(feed)
		}
	})
	return done
}

// take stops a feed whose partition leaves.
func (d *drain) take(feed *partitionFeed) {
	if d.ctx.Err() != nil || !d.leaves(feed.Partition) {
		return
	}
	feed.leaving = true
	for q := feed.first; q != nil; q = q.newer {
		if q.run != nil {
			d.runs = append(d.runs, q.run)
		}
	}
}

// watchDrains closes the drains that wait for nothing any more, and returns the next deadline.
func (s *Service) watchDrains(now time.Time) (next time.Time) {
	s.drains = slices.DeleteFunc(s.drains, func(d *drain) bool { return d.ctx.Err() != nil })
	for _, d := range s.drains {
		late := !now.Before(d.deadline)
		d.runs = slices.DeleteFunc(d.runs, func(r *run) bool {
			if r.outcome != nil {
				return r.committed
			}
			return !r.calling || late && !s.AtMostOnce()
		})
		for _, r := range d.runs {
			if late && r.calling {
				r.end()
			}
		}
		if len(d.runs) == 0 && d.done != nil {
			close(d.done)
			d.done = nil
		}
		if len(d.runs) > 0 && !late {
			next = earlier(next, d.deadline)
		}
	}
	return next
}

// AtMostOnce reports whether the module allows a request one attempt only, which is what it says of a service that ignores keys.
func (s *Service) AtMostOnce() bool { return s.Egress.MaxAttempts == 1 }
