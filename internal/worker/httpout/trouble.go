package httpout

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"time"
)

// A Reason says why the requests of an egress wait or fail.
type Reason string

// The reasons. Reasons has each of them.
const (
	ReasonPaused       Reason = "paused"       // the module says so
	ReasonDown         Reason = "down"         // the service fails for everybody
	ReasonRetryAfter   Reason = "retry-after"  // the service has asked for a pause
	ReasonUnauthorized Reason = "unauthorized" // requests end because the service does not accept the credentials
	ReasonFailing      Reason = "failing"      // requests end without success for another cause
	ReasonRetrying     Reason = "retrying"     // single requests fail, and are tried again
	ReasonUnanswered   Reason = "unanswered"   // first attempts take more than half of their time-out
	ReasonPerSecond    Reason = "per-second"   // the limit perSecond
	ReasonConcurrent   Reason = "concurrent"   // the limit concurrent
	ReasonPerAddress   Reason = "per-address"  // the limit perAddress
	ReasonCommit       Reason = "commit"       // answers are not committed

	ReasonStepFails    Reason = "step-fails"    // all attempts of a step fail
	ReasonStepRefused  Reason = "step-refused"  // the servers do not run a step
	ReasonGatewayHolds Reason = "gateway-holds" // a gateway does not stream the answers of a step
)

// Reasons are all reasons, in the order in which Troubles has them.
var Reasons = []Reason{
	ReasonPaused, ReasonDown, ReasonRetryAfter, ReasonUnauthorized, ReasonFailing, ReasonRetrying, ReasonUnanswered,
	ReasonPerSecond, ReasonConcurrent, ReasonPerAddress, ReasonCommit, ReasonStepFails, ReasonStepRefused, ReasonGatewayHolds,
}

// Failed reports whether the requests with this reason have ended without success.
func (r Reason) Failed() bool {
	return r == ReasonUnauthorized || r == ReasonFailing || r == ReasonStepFails || r == ReasonStepRefused
}

// A Trouble is one reason for which requests of an egress wait or fail in this worker. It has no secrets.
type Trouble struct {
	Reason   Reason
	Since    time.Time
	Requests int    // that wait, or have failed in a row
	Detail   string // what happens, with the last outcome
	Advice   string // the next step
}

const (
	// moment is how long a request may wait before that is a trouble.
	moment = 10 * time.Second
	// failedLately is for how long failed requests are a trouble if no other request follows them.
	failedLately = time.Minute
	// refusedInARow is how many requests in a row the service has to refuse for it to be a trouble: a single 404 or 402 is a usual answer.
	refusedInARow = 10
)

// A streak is the requests that have ended without success since the last one that had it.
type streak struct {
	since, latest time.Time
	requests      int
	last          outcome
	serious       bool // there are many, or one of them is more than a refusal
}

// add counts a request that has failed.
func (f *streak) add(o *outcome, now time.Time) {
	if now.Sub(f.latest) >= failedLately {
		*f = streak{}
	}
	f.extend(o, now)
	f.serious = f.serious || f.requests >= refusedInARow || o.serious()
}

// extend counts a request, however long ago the last one was.
func (f *streak) extend(o *outcome, now time.Time) {
	f.requests++
	f.since, f.latest, f.last = earlier(f.since, now), now, o.summary()
}

// serious reports whether a failure is more than a refusal.
func (o *outcome) serious() bool {
	return o.fault != "" || o.transient() || o.denied() && o.status != http.StatusForbidden
}

// failures are the requests that have ended without success lately.
type failures struct {
	inARow streak
	// Most requests may fail while a few succeed, for example if the secret only allows reading.
	most        streak // the serious failures, for as long as they are more than the successes
	lead        int    // by how many
	interrupted bool   // one of them came after a success
}

// note takes the outcome that a request has ended with.
func (f *failures) note(o *outcome, now time.Time) {
	switch {
	case o.fault == faultEnded:
	case o.fault == "" && (o.status < 300 || o.status == http.StatusNotModified):
		f.inARow, f.lead = streak{}, max(f.lead-1, 0)
	case o.serious():
		if f.lead == 0 || now.Sub(f.most.latest) >= failedLately {
			f.most, f.lead, f.interrupted = streak{}, 0, false
		}
		f.interrupted = f.interrupted || f.lead > 0 && f.inARow.requests == 0
		f.lead = min(f.lead+1, 2*refusedInARow) // so that a repair shows soon
		f.most.add(o, now)
		fallthrough
	default:
		f.inARow.add(o, now)
	}
}

// worst returns the failures that operators should know of, if they are serious.
func (f *failures) worst() *streak {
	if f.interrupted && f.lead >= refusedInARow {
		return &f.most
	}
	return &f.inARow
}

// Troubles lists why requests wait or fail for longer than a moment. It is empty while work goes on.
func (s *Service) Troubles(ctx context.Context) ([]Trouble, error) {
	var list []Trouble
	if err := s.ask(ctx, func() { list = s.troubles(time.Now()) }); err != nil {
		return nil, err
	}
	return list, nil
}

func (s *Service) troubles(now time.Time) (list []Trouble) {
	found := s.waits(now)
	if f := s.failures.worst(); f.serious && now.Sub(f.latest) < failedLately {
		reason := ReasonFailing
		if f.last.denied() {
			reason = ReasonUnauthorized
		}
		found[reason] = Trouble{Since: f.since, Requests: f.requests, Detail: f.last.why}
	}
	if s.steps != nil {
		s.steps.troubles(found, now)
	}
	for _, reason := range Reasons {
		if t, is := found[reason]; is {
			t.Reason = reason
			t.Detail, t.Advice = s.describe(reason, t.Detail)
			list = append(list, t)
		}
	}
	return list
}

// waits counts the requests that wait for longer than a moment, by their reasons. Detail is the last outcome only.
func (s *Service) waits(now time.Time) map[Reason]Trouble {
	found := map[Reason]Trouble{}
	held := s.circuit.trouble(now)
	switch {
	case s.Waiting() == 0:
	case s.Paused():
		found[ReasonPaused] = Trouble{Since: s.oldest(), Requests: s.Waiting()}
	case !held.until.IsZero():
		found[ReasonRetryAfter] = Trouble{Since: held.since, Requests: s.Waiting(), Detail: held.why}
	case !held.since.IsZero():
		found[ReasonDown] = Trouble{Since: held.since, Requests: s.Waiting(), Detail: held.why}
	default:
		s.countWaits(found, now)
	}
	return found
}

func (s *Service) oldest() (since time.Time) {
	for _, feed := range s.feeds {
		if feed.first != nil {
			since = earlier(since, time.UnixMilli(feed.first.since))
		}
	}
	return since
}

func (s *Service) countWaits(found map[Reason]Trouble, now time.Time) {
	limit := s.limit()
	for _, feed := range s.feeds {
		for q := feed.first; q != nil; q = q.newer {
			reason, since, last := q.waitsFor(limit, now.Add(-s.Egress.Timeout/2))
			heldByDrain := feed.leaving && q.run == nil // The drain tells of itself.
			if reason == "" || heldByDrain || s.steps != nil && q.waitsHealthily(limit) {
				continue
			}
			t := found[reason]
			found[reason] = Trouble{Since: earlier(t.Since, since), Requests: t.Requests + 1, Detail: cmp.Or(t.Detail, last)}
		}
	}
	maps.DeleteFunc(found, func(_ Reason, t Trouble) bool { return now.Sub(t.Since) < moment })
}

// limit is what keeps a request from beginning whose turn could come.
func (s *Service) limit() Reason {
	atOnce, perSecond := s.share()
	switch {
	case !s.hasRoom():
		return ReasonCommit
	case s.calling < atOnce && perSecond > 0:
		return ReasonPerSecond
	}
	return ReasonConcurrent
}

// waitsFor says what a request waits for; nothing while a first attempt is under way that began after overdue.
func (q *request) waitsFor(limit Reason, overdue time.Time) (reason Reason, since time.Time, last string) {
	since = time.UnixMilli(q.since)
	switch r := q.run; {
	case r == nil && q.address.turn:
		return limit, since, ""
	case r == nil:
		return ReasonPerAddress, since, ""
	case r.outcome != nil:
		return ReasonCommit, r.ended, ""
	case r.attempts > 0:
		return ReasonRetrying, since, r.last.why
	case r.began.Before(overdue):
		return ReasonUnanswered, r.began, ""
	}
	return "", since, ""
}

// describe has the words for a reason.
func (s *Service) describe(reason Reason, last string) (detail, advice string) {
	e := &s.Egress
	switch reason {
	case ReasonPaused:
		return "the egress is paused in the module", "set paused: false in the module, and reload it"
	case ReasonDown:
		if s.circuit.noLogin {
			return last, "repair the log-in or its token server; the requests are kept until giveUpAfter"
		}
		return "the service fails for everybody: " + last, "start or repair the service; the requests are kept until giveUpAfter or maxAttempts"
	case ReasonRetryAfter:
		return last, "wait, or retry one request with statefun-kafka requests ID --retry: if the service takes it, all requests go on"
	case ReasonUnauthorized:
		return "the service does not accept the credentials: " + last, "renew the secret in the headers of the egress or add a log-in, or give it the missing rights"
	case ReasonFailing:
		return "requests end without success, the last one with: " + last, "check the service, the url of the egress, and what the functions send"
	case ReasonRetrying:
		return "requests fail and are tried again: " + last, "look at them with statefun-kafka requests, and end those that cannot succeed"
	case ReasonUnanswered:
		return "the service has not answered in half of the timeout", "find out why the service is slow, or raise timeout if that is usual"
	case ReasonPerSecond:
		return fmt.Sprintf("requests wait for the limit perSecond: %d", e.PerSecond), "raise perSecond if the service takes more, or send fewer requests"
	case ReasonConcurrent:
		return fmt.Sprintf("requests wait for the limit concurrent: %d", e.Concurrent), "raise concurrent if the service takes more, or find out why it is slow"
	case ReasonPerAddress:
		return fmt.Sprintf("requests wait for earlier ones of their address (perAddress: %d)", e.PerAddress), "raise perAddress if their order does not matter"
	case ReasonStepFails:
		return last, "mend the step or what it uses; the log of the functions has more. " +
			"Its runs then go on, unless they have used up their attempts: see statefun-kafka workflows list"
	case ReasonStepRefused:
		return last, "deploy the version that has the step, or repair the server of the functions or its proxy. " +
			"If its arguments have changed and the workflow's version has not, two codes share one version: raise it, " +
			"or the old code may ask again with the old arguments"
	case ReasonGatewayHolds:
		return "the start of an answer arrived only with its end",
			"let the gateway or middleware before the functions stream answers. Until then its time-out cuts long steps, and a crash looks like an outage"
	case ReasonCommit:
	}
	return "the answers of the service wait for their commit", "find out why the worker does not commit, with statefun-kafka doctor"
}
