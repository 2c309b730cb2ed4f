package httpout

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// A connection that breaks before the head proves that an attempt has not started only if the way from
// the server streams. Behind a middleware that holds answers back, a crash looks the same. So after such
// a break, a probe goes before each attempt of that request. It runs no step:
//
//   - If no server answers the probe, there is an outage, and the attempt is not sent.
//   - If the answer streams, breaks go on counting as "not started".
//   - Otherwise a server was there, and another break is a loss. The first break then counts too.

const (
	// probeRequest asks for the declarations, which does no harm at a server of any version. With the
	// header Statefun-Attempt, a server that knows probes sends a head, and ends its answer after probePause.
	probeRequest = steps.ProbeRequest
	// probeStarted is the value of Statefun-Started in that head.
	probeStarted = steps.ProbeStarted
	probePause   = steps.ProbePause
	// probeBytes is how much of an answer is read, so that the attempt can use the same connection.
	probeBytes = 1 << 20
)

// A probeResult is what a probe has shown of the way from the server.
type probeResult int

const (
	probeNone     probeResult = iota // no probe was needed
	probeStreamed                    // the head came before the end
	probeHeld                        // the head came with the end
	probeUnknown                     // the server knows no probes
)

// probe goes the way of an attempt. If it finds no server, it returns the outcome for the attempt.
func (c *client) probe(ctx context.Context, request *Request, with sending) (probeResult, *outcome) {
	ctx, cancel := context.WithTimeout(ctx, c.egress.Timeout)
	defer cancel()
	r, began := *request, time.Now()
	r.Body, r.Key = []byte(probeRequest), rand.Text() // A gateway may store answers by their keys.
	response, o := c.roundTrip(ctx, &r, with)
	if response == nil {
		return probeNone, notSent(o)
	}
	defer response.Body.Close()
	if slices.Contains(nobodyThere, response.StatusCode) {
		return probeNone, notSent(c.read(response, response.Body, with.own))
	}
	known, head := response.Header.Get(headerStarted) == probeStarted, time.Now()
	if known && head.Sub(began) < probePause/2 {
		return probeStreamed, nil
	}
	_, err := io.Copy(io.Discard, io.LimitReader(response.Body, probeBytes))
	switch {
	case err != nil:
		return probeNone, notSent(with.own.failed(err, true))
	case !known:
		return probeUnknown, nil
	case time.Since(head) > probePause/2: // The server was slow to begin.
		return probeStreamed, nil
	}
	return probeHeld, nil
}

// notSent makes the failure of a probe that of the attempt.
func notSent(o outcome) *outcome {
	o.unsent, o.step.kind = true, stepUnreachable
	return &o
}

// mayHideCrash reports whether a failure without a head is what a crash of the server would cause.
func (o *outcome) mayHideCrash() bool {
	return !o.unsent && (o.fault == faultConnection || o.status == http.StatusBadGateway ||
		o.status == http.StatusServiceUnavailable && o.says(brokeBehindProxy))
}

// blames reports whether such a failure is a loss after a probe with this result. A balancer also answers
// 502 for a replica that is down, so that status counts only if answers are known to be held back.
func (x *exchange) blames(o *outcome, probed probeResult) bool {
	return probed == probeHeld || probed == probeUnknown && !x.streamedLately && o.status != http.StatusBadGateway
}

// A firstBreak is what has become of a request's first failure that may hide a crash.
type firstBreak int

const (
	breakNone firstBreak = iota
	breakExcused
	breakCounted
)

// noteBreak decides whether the next attempt needs a probe, and counts the first break once a second
// one has turned out to be a loss.
func (r *run) noteBreak(o *stepOutcome) {
	switch {
	case o.started:
		r.firstBreak = breakNone
	case o.excused && r.firstBreak == breakNone:
		r.firstBreak = breakExcused
	case o.lostAfterProbe && r.firstBreak == breakExcused:
		r.firstBreak = breakCounted
		r.counted++
	}
}
