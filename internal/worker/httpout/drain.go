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
	if s.steps != nil {
		context.AfterFunc(ctx, func() { s.post(d.cancelLeft) })
	}
	s.post(func() {
		s.drains = append(s.drains, d)
		for _, feed := range s.feeds {
			d.take(feed)
		}
	})
	return done
}

// cancelLeft cancels the attempts that have outlasted a drain, if their step allows it. Otherwise they
// would run beside those of the next owner.
func (d *drain) cancelLeft() {
	for _, r := range d.runs {
		if r.cancellable {
			r.end()
		}
	}
}

// An admission lets a quick step go on for partitions that leave, until its context ends.
type admission struct {
	ctx    context.Context
	covers func(partition int32) bool
}

// AdmitQuick is for the service of a step, during a drain that has to wait anyway. Until ctx ends, attempts
// begin for these partitions, unless the step is slow. Only a later Drain waits for those attempts.
func (s *Service) AdmitQuick(ctx context.Context, covers func(partition int32) bool) {
	s.post(func() { s.admissions = append(s.admissions, admission{ctx, covers}) })
}

// holdsBack reports whether a drain forbids the next attempt for a partition.
func (s *Service) holdsBack(feed *partitionFeed, now time.Time) bool {
	if !feed.leaving {
		return false
	}
	admits := func(a admission) bool { return a.ctx.Err() == nil && a.covers(feed.Partition) }
	return !slices.ContainsFunc(s.admissions, admits) || !s.steps.isQuick(now)
}

// releaseHeld lines up the requests that a drain holds back no longer.
func (s *Service) releaseHeld(now time.Time) {
	s.admissions = slices.DeleteFunc(s.admissions, func(a admission) bool { return a.ctx.Err() != nil })
	if len(s.admissions) == 0 {
		return
	}
	for _, feed := range s.feeds {
		if s.holdsBack(feed, now) {
			continue
		}
		for _, a := range feed.heldAddresses {
			a.turn = false
			if a.first != nil {
				s.takesTurn(a)
			}
		}
		for _, r := range feed.heldRuns {
			s.lineUp(r)
		}
		feed.heldAddresses, feed.heldRuns = nil, nil
	}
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
