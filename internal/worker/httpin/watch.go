package httpin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/capacity"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// A watch is a read that waits until the states differ from those that its If-None-Match names. The ETag is all that a watch knows of the past. So
// a watch can begin again at any time and at any worker, and a change between two requests is found by the second one.

const (
	// watchShare says that watches get a third of maxOpen. Anonymous senders get half, and both together must leave places for the others.
	watchShare = 3
	// askAgainAfter is the pause before an owner is asked again that has not waited: it stops, or has a shorter wait.
	askAgainAfter = 500 * time.Millisecond
	// appliedHeader tells a client that its read was one that waits, so that the client needs no pause before the next one.
	appliedHeader = "Preference-Applied"
)

// isWatch reports whether a read waits for a change. A forwarded read has to say so, because every forwarded request has a wait.
func (e *exchange) isWatch() bool {
	if e.forwarded.is() {
		return e.forwarded.watch
	}
	_, asked := preferredWait(e.http.Header)
	return asked && e.wait > 0 && len(e.http.Header["If-None-Match"]) > 0
}

// watch is run for a watch, which needs a place among the watches too.
func (e *exchange) watch(ctx context.Context, p *places) *reply {
	s := e.server
	defer p.watches.Add(-1)
	if most := (int64(s.MaxOpen) + watchShare - 1) / watchShare; p.watches.Add(1) > most {
		return againOrElsewhere(outcomeWatches, fmt.Sprintf("%d reads wait for a change already, which is a third of maxOpen of the HTTP ingress", most))
	}
	if !capacity.Of(e.http).Linger() {
		return againOrElsewhere(outcomeWatches, "the reads that wait for a change have used up their share of the worker's connections or memory")
	}
	applied := fmt.Sprintf("wait=%d", e.wait/time.Second)
	if !e.forwarded.is() { // else the first worker counts it
		s.metrics.watches.Inc()
		defer s.metrics.watches.Dec()
	}
	r := e.run(ctx)
	for !e.forwarded.is() && e.isUnchanged(r) && e.mayWait() {
		if s.polling.Allow(time.Now(), time.Minute) {
			s.service.log.Info("reads that wait for a change ask the owner of their address again and again, because it stops, or has a shorter wait",
				"listen", s.Listen, "every", askAgainAfter)
		}
		e.await(ctx, nil, backoff.Jitter(askAgainAfter, 0.5, 1.5))
		r = e.run(ctx)
	}
	if r == nil || !r.isOfRow() {
		return r
	}
	if refusal := e.checkAccessAgain(); refusal != nil {
		r.discard()
		return refusal
	}
	r.header.Set(appliedHeader, applied)
	return r
}

// checkAccessAgain refuses a watch whose token or states were taken away while it waited, or its client would get values that were written later.
func (e *exchange) checkAccessAgain() *reply {
	s := e.server
	if e.forwarded.is() { // the worker that the client has asked decides
		return nil
	}
	if _, err := s.caller(e.http); err != nil {
		return s.refusalOf(e.http, err)
	}
	if !s.letsRead(s.functions[e.to.Type], e.states) {
		return e.worded(again(outcomeRefused, "a reload has taken some of them out of read while the request waited"))
	}
	return nil
}

// discard frees the connection to the owner of a reply that will not be written.
func (r *reply) discard() {
	if r.rest != nil {
		r.rest.Close()
		r.written()
	}
}

// watchHere reads this worker's store until the states have changed or the wait is over. It joins the watchers BEFORE the first read, and the
// loop wakes them AFTER rows are in the store, so no change falls between the two.
func (e *exchange) watchHere(ctx context.Context, partition int32) (*reply, error) {
	changed, remove := e.server.service.watchers.add(e.to, storedNames(e.states))
	defer remove()
	for pause := time.Duration(0); ; pause = backoff.Next(pause, firstPause, longestPause) {
		r, err := e.readHere(ctx, partition)
		if !e.isUnchanged(r) || !e.mayWait() {
			return r, err
		}
		e.await(ctx, nil, pause) // or a function that writes the same value in each commit would make all its watches read as often
		e.await(ctx, changed, e.wait)
		if e.server.service.isStopping() { // the store may be closed, and the next request finds any change
			return r, nil
		}
	}
}

// isUnchanged reports whether a reply tells the client what the client knows.
func (e *exchange) isUnchanged(r *reply) bool {
	if r != nil && r.outcome == outcomeNoState {
		known := e.http.Header["If-None-Match"]
		return !isAnyETag(known) && knowsETag(known, noStateETag)
	}
	return r != nil && r.status == http.StatusNotModified
}

// mayWait reports whether a watch goes on. One of a worker that stops does not, so that its client turns to another worker.
func (e *exchange) mayWait() bool {
	return time.Since(e.began) < e.wait && !e.server.service.isStopping() && e.http.Context().Err() == nil
}

func (s *Service) isStopping() bool {
	select {
	case <-s.ended:
		return true
	default:
		return s.ending.Err() != nil
	}
}

// await returns when changed has an element, after the given time, or when the watch may not wait any longer.
func (e *exchange) await(ctx context.Context, changed <-chan struct{}, most time.Duration) {
	s := e.server.service
	select {
	case <-changed:
	case <-time.After(min(most, e.wait-time.Since(e.began))):
	case <-ctx.Done():
	case <-s.ending.Done():
	case <-s.ended:
	}
}
