package httpout

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// This file has the worker's side of the exchange for one attempt of a step. The worker asks with the
// header Statefun-Attempt. Before the step's code runs, the server sends status 200 with the header
// Statefun-Started. Newlines follow, which only keep proxies open, and then the report.
//
// So an attempt without that header has not started, whatever a proxy answers. And only a whole report
// proves an end, because nginx turns a crash into a clean end of the body. See probe.go for a
// gateway that holds the head back.

const (
	// headerAttempt asks for streaming in a request, and offers it in an answer.
	headerAttempt = steps.Header
	// headerStarted has options such as "within=640000, cancellable". Within is in milliseconds.
	headerStarted = steps.StartedHeader
	// attemptPrefix begins the body of each request for an attempt.
	attemptPrefix = steps.RequestPrefix
	// longAttempt is how long an attempt must take to show whether a gateway holds answers back.
	longAttempt = 3 * time.Second
)

// An exchange is what a client needs for the attempt of a step. It is nil for other requests.
type exchange struct {
	// streams reports whether a server would have said that the attempt has started.
	streams func() bool
	// started is called when the server says so.
	started func(cancellable bool)
	// probes says that a probe goes before the attempt.
	probes bool
	// streamedLately says that another attempt has shown what a probe would.
	streamedLately bool
	// withdrawn may be set during a probe. The attempt must not begin then.
	withdrawn *atomic.Bool
}

// A report is what the worker reads of the body with which a server ends an attempt.
type report struct {
	Took    *int64          `json:"took"` // in milliseconds; each report has it
	Error   string          `json:"error"`
	Place   string          `json:"place"`   // of the exception
	Failure json.RawMessage `json:"failure"` // the step's own Failed
	Busy    string          `json:"busy"`
	Stuck   bool            `json:"stuck"` // threads that do not end have all places of the step
	Stopped bool            `json:"stopped"`
}

// A stepOutcome is the part of an outcome that only attempts of steps have.
type stepOutcome struct {
	kind    stepKind // empty: the request is not for a step
	started bool
	// streamed and held say whether the head of a long attempt or a probe came early or with the end.
	streamed, held bool
	// excused and lostAfterProbe say how a failure was judged that may hide a crash.
	excused, lostAfterProbe bool
}

// lostAfterStart reports whether the server has started the attempt, and no report has come.
func (o *outcome) lostAfterStart() bool { return o.step.started && o.step.kind == stepLost }

// doStep is do for the attempt of a step.
func (c *client) doStep(ctx context.Context, r *Request, with sending) outcome {
	probed := probeNone
	if with.step.probes {
		var outage *outcome
		probed, outage = c.probe(ctx, r, with)
		if with.step.withdrawn.Load() {
			return withdrawnOutcome()
		}
		if outage != nil {
			return *outage
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began, timeout := time.Now(), time.AfterFunc(c.egress.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer timeout.Stop()
	response, o := c.roundTrip(ctx, r, with)
	if response == nil {
		return with.step.withoutReport(o, probed)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return with.step.withoutReport(c.read(response, response.Body, with.own), probed)
	}
	c.streaming.Note(response.Header.Get(headerAttempt) == "1")
	untilHead, options := time.Since(began), response.Header.Get(headerStarted)
	if options != "" {
		within, cancellable := parseStarted(options)
		if within > c.egress.Timeout-untilHead { // The code may have a longer time-out than the module.
			timeout.Reset(within)
		}
		with.step.started(cancellable)
	}
	body := &afterHeartbeats{body: response.Body}
	o = c.read(response, body, with.own)
	started := options != "" || body.heartbeats // A gateway may drop headers that it does not know.
	took := o.readReport(started, with.own)
	o.step.started = started
	if afterHead := time.Since(began) - untilHead; started && took >= longAttempt {
		// A request that joins an attempt near its end shows neither.
		o.step.streamed, o.step.held = afterHead > took/2, untilHead > took-took/10 && afterHead < took/10
	}
	return o
}

// parseStarted ignores options that it does not know.
func parseStarted(options string) (within time.Duration, cancellable bool) {
	for option := range strings.SplitSeq(options, ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(option), "="); name {
		case "within":
			ms, _ := strconv.ParseUint(value, 10, 40) // 0 leaves the module's time-out, and 40 bits cannot overflow.
			within = time.Duration(ms) * time.Millisecond
		case "cancellable":
			cancellable = true
		}
	}
	return within, cancellable
}

var errNoReport = errors.New("the step has started, and the answer has ended without its report")

// readReport sorts an answer with status 200, and returns how long the step's code has run.
func (o *outcome) readReport(started bool, own *ownHeaders) (took time.Duration) {
	var r report
	switch {
	case o.fault == faultTooLarge:
		o.step.kind = stepError
	case o.fault == "" && json.Unmarshal(o.body, &r) == nil && r.Took != nil:
		o.step.kind, took = r.kind(), time.Duration(*r.Took)*time.Millisecond
		if r.Error != "" {
			o.why = firstLine(r.Error)
		}
		if r.Place != "" {
			o.why += " (" + firstLine(r.Place) + ")"
		}
		o.headers = http.Header{"Content-Type": o.headers["Content-Type"]} // A workflow reads no other header.
	case o.fault == "" && started:
		*o = own.failed(errNoReport, false)
		fallthrough
	default:
		o.step.kind = stepLost
	}
	return took
}

func (r *report) kind() stepKind {
	switch {
	case r.Stopped:
		return stepCancelled
	case r.Stuck:
		return stepRefused
	case r.Busy != "":
		return stepBusy
	case r.Failure != nil:
		return stepFailed
	case r.Error != "":
		return stepError
	}
	return stepSucceeded
}

// withoutReport sorts an attempt that had no answer with status 200.
func (x *exchange) withoutReport(o outcome, probed probeResult) outcome {
	if o.mayHideCrash() && x.blames(&o, probed) {
		o.step = stepOutcome{kind: stepLost, lostAfterProbe: true, held: probed == probeHeld}
		return o
	}
	if (o.fault == faultConnection || o.throttled || slices.Contains(nobodyThere, o.status)) && x.streams() {
		o.step.excused = o.mayHideCrash()
		o.unsent = true
	}
	switch {
	case o.throttled:
		o.step.kind = stepBusy
	case !o.transient():
		o.step.kind = stepRefused
		if o.status == http.StatusMisdirectedRequest {
			o.why += ": " + firstLine(string(o.body))
		}
	case !o.reached():
		o.step.kind = stepUnreachable
	default:
		o.step.kind = stepLost
	}
	return o
}

// firstLine is what operators see of a server's text.
func firstLine(text string) string {
	const most = 1200
	line, _, _ := strings.Cut(text[:min(len(text), most)], "\n")
	return strings.Clone(strings.ToValidUTF8(line, ""))
}

// afterHeartbeats reads a body without the newlines at its start, so that they do not count for maxAnswer.
type afterHeartbeats struct {
	body              io.Reader
	heartbeats, begun bool
}

// Read waits for the first byte of the report.
func (a *afterHeartbeats) Read(p []byte) (int, error) {
	for {
		n, err := a.body.Read(p)
		if a.begun {
			return n, err
		}
		rest := bytes.TrimLeft(p[:n], "\n")
		a.heartbeats, a.begun = a.heartbeats || len(rest) < n, len(rest) > 0
		if a.begun || err != nil || n == 0 {
			return copy(p, rest), err
		}
	}
}
