package httpout

import (
	"context"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
)

// A workflow cancels one step with a stop: a request with HeaderStop, and with the key of the step.
// The stop withdraws the earlier requests of its address that have this key. Its row stays until
// theirs are removed, so the next owner of the partition withdraws them too.
//
// Closing the connection would also cancel an attempt, but the workflow could then compensate while
// the attempt still cleans up. So the connection stays open for the report, and the server gets the
// stop as a request of its own. A process that does not run the attempt answers 421.

const (
	// stopTime is for how long the worker looks for the process. It then closes the attempt's connection.
	stopTime = 30 * time.Second
	// stopBackoff is by how much the pause grows with each try.
	stopBackoff = 2 * time.Millisecond
)

// applyStops takes the stops that a feed has just found.
func (s *Service) applyStops(feed *partitionFeed) {
	if len(feed.newStops) == 0 {
		return
	}
	type step struct {
		address *address
		key     string
	}
	stops, idle := map[step]*run{}, map[*run]bool{}
	for q := feed.last; q != nil; q = q.older {
		of := step{q.address, q.key}
		if !feed.newStops[q] && stops[of] == nil {
			continue
		}
		if q.run == nil {
			s.start(q, false)
		}
		if r := q.run; feed.newStops[q] {
			s.pauses.drop(r) // resume takes it for a request between two attempts
			stops[of], idle[r] = r, true
		} else {
			delete(idle, stops[of])
			r.withdrawn.Store(true)
			r.stops = append(r.stops, stops[of])
			s.endWithdrawn(r)
		}
	}
	clear(feed.newStops)
	for stop := range idle {
		s.endStop(stop)
	}
}

func (s *Service) endStop(stop *run) {
	if stop.outcome == nil {
		s.finish(stop, outcome{fault: faultEnded, why: "its step has ended"})
	}
}

// stopAttempt asks the server to cancel the attempt under way.
func (s *Service) stopAttempt(r *run) {
	if r.stopping || r.request == nil { // applyStops comes here again when the partition is opened anew
		return
	}
	r.stopping = true
	feed, seq, ended, end := r.request.address.feed, r.stops[len(r.stops)-1].seq, r.attemptEnded, r.end
	s.tasks.Go(func() {
		if !s.deliverStop(feed, seq, ended) {
			end()
		}
	})
}

// deliverStop sends a stop until the process of the attempt has it, and reports whether it has.
func (s *Service) deliverStop(feed *partitionFeed, seq uint64, attemptEnded <-chan struct{}) bool {
	item, there, err := feed.whole(seq)
	if err != nil || !there {
		return false
	}
	_, stop, err := requestOf(item)
	if err != nil {
		return false
	}
	// A connection that is kept would lead to the same process each time.
	stop.Headers = append(stop.Headers, httprequest.Header{Name: "connection", Value: "close"})
	ctx, cancel := context.WithTimeout(s.ctx, stopTime)
	defer cancel()
	for pause := stopBackoff; s.send(ctx, &stop, sending{own: s.client.own.Load()}).status != http.StatusOK; pause += stopBackoff {
		select {
		case <-time.After(pause):
		case <-attemptEnded:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}
