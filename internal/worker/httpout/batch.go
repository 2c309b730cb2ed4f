package httpout

import (
	"slices"
	"time"
)

// linger is how long a batch lasts at most, from the start of its first attempt.
const linger = 10 * time.Millisecond

// A batch is the attempts of a step that have begun at about the same time. Their results go to the
// loop together, so that the calls of their workflows share requests to the server.
//
// Only the waking of the feeds is put off. A result never waits if no other attempt of its batch
// is under way, so a single run is no slower, and neither is an attempt that outlasts the batch.
//
// The attempts themselves do not share a request. If one of them killed the server, all would be
// lost, and a worker could not cancel one by closing its connection.
type batch struct {
	began    time.Time
	underWay map[*run]struct{}
	feeds    []*partitionFeed // that have results, and were not woken for them
}

// add notes an attempt that begins.
func (b *batch) add(r *run) {
	if len(b.underWay) == 0 {
		b.began, b.underWay = r.began, map[*run]struct{}{}
	}
	b.underWay[r] = struct{}{}
}

// wake lets the feed of a finished request settle it, now or at the end of the batch.
func (b *batch) wake(r *run) {
	switch feed := r.request.address.feed; {
	case len(b.underWay) == 0 || r.began.Before(b.began) || r.outcome.step.kind != stepSucceeded:
		tell(feed.ended)
	case !slices.Contains(b.feeds, feed):
		b.feeds = append(b.feeds, feed)
	}
}

// endIfDue ends a batch whose attempts have ended, or whose time is up. It returns when the
// waiting results are due, or the zero time if none waits.
func (b *batch) endIfDue(now time.Time) time.Time {
	due := b.began.Add(linger)
	if len(b.underWay) == 0 || !now.Before(due) {
		for _, feed := range b.feeds {
			tell(feed.ended)
		}
		*b = batch{}
	}
	if len(b.feeds) == 0 {
		return time.Time{}
	}
	return due
}
