package reading

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file tells a source that waits for the worker from one that should move, and gives a source
// that is stuck a new client.

// Activity says whether a source with unread records can be expected to move.
type Activity int

// The activities.
const (
	Fetched Activity = iota // nothing in the worker holds the source up
	Queued                  // it takes turns with the backlogs of other sources
	Blocked                 // its whole reader waits for memory, a table, the loop or a slow route
	Paused                  // the source itself waits, for a Reason
	InRoute                 // a route of the program has not returned since the last look
)

// Activities yields each source with its activity. It compares with its last call, so it can have only one caller.
func (rs *Readers) Activities() iter.Seq2[*task.Source, Activity] {
	return func(yield func(*task.Source, Activity) bool) {
		for _, r := range rs.now {
			ofReader := r.activity()
			for f := range r.active() {
				activity := ofReader
				if f.waits != NoReason {
					activity = Paused
				}
				if !yield(f.Source, activity) {
					return
				}
			}
		}
	}
}

func (r *reader) activity() Activity {
	routed, backlog := r.routed.Load(), false
	routes := routed != r.seenRouted
	r.seenRouted = routed
	for f := range r.active() {
		backlog = backlog || f.Source.Next() != f.seenNext && (f.Source.Behind > 0 || r.client.BufferedFetchRecords() > 0)
		f.seenNext = f.Source.Next()
	}
	switch routing := r.routing.Load(); {
	case routing && !routes:
		return InRoute
	case routing, r.valve.shut(), r.loadBegan.Load() != nil, len(r.readers.batches) > 0:
		return Blocked
	case backlog:
		return Queued
	}
	return Fetched
}

// Reopen replaces the readers of these sources. The new clients have new connections and fetch
// sessions, and begin at the leaders. A reader that is in a route stays, or the route would run twice at once.
func (rs *Readers) Reopen(sources []*task.Source) {
	for _, r := range slices.Clone(rs.now) {
		for f := range r.active() {
			if slices.Contains(sources, f.Source) && !r.routing.Load() {
				rs.reopen(r)
				break
			}
		}
	}
}

func (rs *Readers) reopen(old *reader, options ...kgo.Opt) {
	old.replaced = true
	old.cancel()
	rs.now = slices.DeleteFunc(rs.now, func(r *reader) bool { return r == old })
	feeds := map[module.TopicPartition]*Feed{}
	for tp, f := range old.feeds {
		switch {
		case f.IsMailbox():
			feeds[tp] = mailboxFeed(f.Task, f.Source)
		case !f.moved:
			feeds[tp] = rs.ingressFeed(f.Task, f.Source)
		}
	}
	r := rs.open(old.cluster, feeds, old.kind, options...)
	if r == nil {
		return
	}
	r.aside = old.aside
	for _, other := range rs.now {
		if other.aside == old {
			other.aside = r
		}
	}
	mixed := r.mixed()
	for f := range r.active() {
		f.filled = old.feeds[module.TopicPartition{Topic: f.Source.Topic, Partition: f.Source.Partition}].filled
		rs.holdFor(f, rs.mustWait(f, 1), mixed)
	}
	rs.regulate(r)
}
