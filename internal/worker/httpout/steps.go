package httpout

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// This file has what a service knows of a step across its attempts. See exchange.go for one attempt.

// A stepKind is the label outcome of statefun_step_attempts_total.
type stepKind string

const (
	stepSucceeded   stepKind = "succeeded"
	stepFailed      stepKind = "failed"      // the step has raised Failed, which is an answer and no trouble
	stepError       stepKind = "error"       // an exception, a time-out, or a result that cannot be stored
	stepBusy        stepKind = "busy"        // the step has raised Busy, or its process has no free place
	stepRefused     stepKind = "refused"     // the server or a proxy will not run it
	stepLost        stepKind = "lost"        // it may have started, and no report has come
	stepUnreachable stepKind = "unreachable" // no server has started it
	stepCancelled   stepKind = "cancelled"   // the worker has closed the connection, or the workflow has stopped it
)

var stepKinds = []stepKind{stepSucceeded, stepFailed, stepError, stepBusy, stepRefused, stepLost, stepUnreachable, stepCancelled}

const (
	// failedAttempts is how many attempts of a step have to fail in a row to be a trouble.
	failedAttempts = 3
	// lastingAttempts is that number for one run while others succeed, which takes half a minute by default.
	// So many runs are watched, because one is enough for a trouble.
	lastingAttempts, watchedRuns = 6, 1024
	// stepFailedLately is how long that trouble outlasts the last failure. It is more than the longest
	// default backoff.
	stepFailedLately = 2 * time.Minute
	// sharedLately is how long the status tells of two codes with one version. A run asks again after five seconds.
	sharedLately = 15 * time.Second
	// heldLately is how long the status warns after a gateway has held an answer back.
	heldLately = 10 * time.Minute
	// streamedLately is how long an attempt that has streamed speaks for a server that knows no probes.
	streamedLately = time.Minute
	// slowAttempt and slowLately are the bounds that a drain also has for calls of functions.
	slowAttempt = time.Second
	slowLately  = time.Hour
)

// A stepHistory belongs to the service of a step's egress. Only decide changes it.
type stepHistory struct {
	attempts map[stepKind]prometheus.Counter
	underWay map[*run]struct{}
	failing  streak               // the failures and refusals since the last result
	ofRuns   map[string]runStreak // likewise, by the id of the run
	shared   streak               // the refusals by other code of the same version
	timed    bool                 // an attempt has run to its end
	slowAt   time.Time            // when the last slow attempt ended

	gatewayHolds atomic.Bool // the head of the last long attempt came with its report
	held         streak      // those attempts, and the losses after a probe that was held back
	streamedAt   time.Time   // when the last attempt ended whose head came early
}

// A runStreak has the failures of one run, whose pauses the worker does not know.
type runStreak struct {
	streak
	pause time.Duration // between its last two failures
}

// mayGoOn reports whether the next attempt can still come. A pause is at most twice the one before.
func (f *runStreak) mayGoOn(now time.Time) bool {
	return now.Sub(f.latest) < max(stepFailedLately, 2*f.pause+time.Minute)
}

// IsStep reports whether the egress has the name that the SDKs give that of a step.
func (s *Service) IsStep() bool { return strings.HasPrefix(s.Egress.ID.Name, "step.") }

func (s *Service) newStepHistory() *stepHistory {
	h := &stepHistory{attempts: map[stepKind]prometheus.Counter{}, underWay: map[*run]struct{}{}, ofRuns: map[string]runStreak{}}
	for _, kind := range stepKinds { // An alert sees the first failure only if the series had a 0 before.
		h.attempts[kind] = s.Metrics.steps.WithLabelValues(s.Egress.ID.String(), string(kind))
	}
	return h
}

// streams reports whether the worker would hear of the start of an attempt. If not, failures are judged
// as those of any other service. Any goroutine may call it.
func (s *Service) streams() bool {
	c := s.route.Load().client
	offered, known := c.streaming.Offered()
	if !known { // Only SDKs that stream write the key wiring.
		offered = c.egress.Endpoint != nil && c.egress.Endpoint.Wiring != ""
	}
	return offered && !s.steps.gatewayHolds.Load() && !s.AtMostOnce()
}

// beginExchange notes that an attempt begins. It returns nil if the egress is not that of a step.
func (s *Service) beginExchange(r *run, t ticket) *exchange {
	if s.steps == nil {
		return nil
	}
	s.steps.underWay[r] = struct{}{}
	s.batch.add(r)
	recovers := s.circuit.recovers()
	probes, streamed := r.firstBreak != breakNone, time.Since(s.steps.streamedAt) < streamedLately
	return &exchange{streams: s.streams, probes: probes, streamedLately: streamed, withdrawn: &r.withdrawn, started: func(cancellable bool) {
		at := time.Now()
		s.postQuietly(func() { s.started(r, t, at, cancellable) })
		if recovers || cancellable { // Otherwise nothing waits for the news, and waking decide costs time.
			s.Wake()
		}
	}}
}

// started takes the server's word that it runs an attempt.
func (s *Service) started(r *run, t ticket, at time.Time, cancellable bool) {
	r.started, r.cancellable = true, cancellable
	wasOpen := s.circuit.open
	s.circuit.healthy(at, s.circuit.window.remove(t))
	s.logService(wasOpen)
	if s.steps.failing.last.step.kind == stepRefused {
		s.steps.failing = streak{}
	}
	if r.withdrawn.Load() {
		s.endWithdrawn(r)
	}
}

// attempted notes the end of one exchange.
func (h *stepHistory) attempted(r *run, o *outcome, now time.Time) {
	delete(h.underWay, r)
	kind := o.step.kind
	if kind == "" {
		return
	}
	if o.canceled {
		kind = stepCancelled
	}
	h.attempts[kind].Inc()
	h.timed = h.timed || kind == stepSucceeded || kind == stepFailed || kind == stepError
	if !o.unsent && now.Sub(r.began) >= slowAttempt {
		h.slowAt = now
	}
	if o.step.streamed || o.lostAfterStart() {
		h.streamedAt = now
	}
	if o.step.held {
		h.held.extend(o, now)
		if o.step.started { // A probe speaks only for its own attempt, so that an outage still costs nothing.
			h.gatewayHolds.Store(true)
		}
	} else if o.step.streamed {
		h.held = streak{}
		h.gatewayHolds.Store(false)
	}
}

// finished notes what a run is told. A loss that the worker repeats is no failure of the step.
func (h *stepHistory) finished(from string, o *outcome, now time.Time) {
	if o.step.kind == stepRefused && workflow.SharesVersion(o.why) {
		if now.Sub(h.shared.latest) >= sharedLately {
			h.shared = streak{}
		}
		h.shared.extend(o, now)
	}
	switch o.step.kind {
	case stepSucceeded, stepFailed:
		h.failing = streak{}
		delete(h.ofRuns, from)
	case stepError, stepRefused, stepLost:
		h.failing.extend(o, now)
		if f, isWatched := h.ofRuns[from]; isWatched || len(h.ofRuns) < watchedRuns {
			if isWatched {
				f.pause = now.Sub(f.latest)
			}
			f.extend(o, now)
			h.ofRuns[from] = f
		}
	}
}

// troubles adds the troubles that only steps have.
func (h *stepHistory) troubles(found map[Reason]Trouble, now time.Time) {
	if f := &h.shared; now.Sub(f.latest) < sharedLately { // A success does not end this: it may be an attempt without the field.
		delete(found, ReasonFailing)
		found[ReasonStepRefused] = Trouble{Since: f.since, Requests: f.requests, Detail: f.last.why}
	}
	f := h.failing
	if now.Sub(f.latest) >= stepFailedLately {
		f = streak{}
	}
	isFull := len(h.ofRuns) == watchedRuns
	for from, own := range h.ofRuns { // Without a limit of attempts, nothing else tells of a run that fails alone.
		switch {
		case !own.mayGoOn(now) && isFull: // Otherwise it stays, because a first pause can have any length.
			delete(h.ofRuns, from)
		case own.mayGoOn(now) && own.requests >= lastingAttempts && (f.requests < failedAttempts || own.since.Before(f.since)):
			f = own.streak
		}
	}
	if f.requests >= failedAttempts && now.Sub(f.since) >= moment {
		reason := ReasonStepFails
		if f.last.step.kind == stepRefused {
			reason = ReasonStepRefused
		}
		delete(found, ReasonFailing)
		found[reason] = Trouble{Since: f.since, Requests: f.requests, Detail: f.last.why}
	}
	if now.Sub(h.held.latest) < heldLately {
		found[ReasonGatewayHolds] = Trouble{Since: h.held.since, Requests: h.held.requests}
	}
}

// isQuick reports whether one more attempt will probably not prolong a drain. A step that has not run yet
// gets one attempt to show it.
func (h *stepHistory) isQuick(now time.Time) bool {
	if now.Sub(h.slowAt) < slowLately {
		return false
	}
	for r := range h.underWay {
		if !h.timed || now.Sub(r.began) >= slowAttempt {
			return false
		}
	}
	return true
}

// waitsHealthily reports whether the request of a step runs, or stands in line. Both may last for hours.
// If the line does not move because something is wrong, the requests at its front say so.
func (q *request) waitsHealthily(limit Reason) bool {
	switch r := q.run; {
	case r == nil:
		return limit != ReasonCommit
	case r.outcome != nil:
		return false
	case r.calling:
		return r.started
	default:
		return r.index < 0
	}
}
