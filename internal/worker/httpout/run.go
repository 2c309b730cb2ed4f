package httpout

import (
	"cmp"
	"net/http"
	"sync/atomic"
	"time"
)

// A run is what is known of a request that has begun, or ended without that. It outlives the request: after an abort the partition is opened
// anew, its rows are found again, and no call is repeated.
type run struct {
	request   *request  // nil while nobody carries its partition
	left      time.Time // when that began
	partition int32
	id        id
	sender    sender
	seq       uint64
	since     int64
	open      bool // it counts for perAddress

	attempts int       // all
	counted  int       // those that count for maxAttempts
	alone    bool      // the last one failed while the service worked for others
	last     outcome   // of the last one, without headers and body
	doubt    *outcome  // of an attempt that may have acted, or inheritedDoubt; nil: there was none
	broke    bool      // a proxy has said that the connection of such an attempt broke
	taken    time.Time // when the worker took its partition over, if the doubt is inherited
	began    time.Time // when the last one did
	due      time.Time // of the next one, after a pause
	index    int       // among the pauses; -1: it is not there
	calling  bool
	retrying bool
	end      func() // ends the attempt under way

	started     bool        // the server has said that it runs the attempt under way
	cancellable bool        // and that it stops the attempt when the connection closes
	withdrawn   atomic.Bool // no further attempt follows; the goroutine of a probe reads it
	firstBreak  firstBreak

	stops        []*run          // that have withdrawn it, and end when its row is removed
	stopping     bool            // the server is being told
	attemptEnded <-chan struct{} // closed at the end of the attempt under way

	outcome   *outcome      // it has ended like this
	ended     time.Time     // when it did
	committed bool          // its row is removed
	removed   chan struct{} // closed when its row is removed, if somebody waits for that
	removing  func()        // called when a transaction gets its answer; nil: nobody asks
}

// mayHaveBeenMade is all that a worker knows of a request whose row it has taken over.
const mayHaveBeenMade = "it may have been made before a restart or by another worker"

// inheritedDoubt stands for an attempt of the last owner, which mostly was never made.
var inheritedDoubt = &outcome{fault: faultConnection, why: mayHaveBeenMade}

// inherit notes that the last owner of the partition may have made a request.
func (r *run) inherit(q *request) {
	if q.doubtful {
		r.doubt, r.taken = cmp.Or(r.doubt, inheritedDoubt), q.address.feed.opened
	}
}

// lastOwnersTime is for how long after a takeover the worker waits for an attempt of the last owner, unless the service says that it still runs.
func (s *Service) lastOwnersTime() time.Duration { return max(2*s.Egress.Timeout, time.Minute) }

// result is what a request ends with whose time is up between two attempts: the last answer, which may have to do without its body.
func (r *run) result() outcome {
	switch {
	case r.attempts > 0:
		return r.last
	case r.request.inherited:
		return outcome{fault: faultExpired, why: "its time was up, and " + mayHaveBeenMade}
	}
	return outcome{fault: faultExpired, why: "its time was up before an attempt"}
}

// attempted takes what has become of an attempt.
func (s *Service) attempted(r *run, o outcome, t ticket) {
	now := time.Now()
	s.calling--
	if r.retrying {
		s.retrying--
	}
	r.calling, r.retrying, r.end = false, false, nil
	r.started, r.cancellable = false, false
	if s.steps != nil {
		s.steps.attempted(r, &o, now)
		delete(s.batch.underWay, r)
	}
	if r.outcome != nil { // an operator has broken the attempt off, which says nothing about the service
		o = *r.outcome
	}
	before := s.circuit.open
	own := s.circuit.ended(t, now, r.sender.address(), &o, s.addresses)
	s.logService(before)
	if r.outcome != nil {
		return
	}
	r.note(&o)
	// Such a conflict is probably the answer, and must not hold the address for long. But time proves nothing, so the outcome stays unknown.
	lasting := r.doubt == inheritedDoubt && o.ordinaryConflict() && r.began.Sub(r.taken) >= s.lastOwnersTime()
	counts := s.counts(r, &o, own)
	if counts {
		r.counted++
	}
	r.alone = own && counts
	r.due = now.Add(r.pause())
	if asked := now.Add(o.wait); !o.holdsAll() && asked.After(r.due) {
		r.due = asked
	}
	next := r.due
	if at := s.circuit.next(); at.After(next) {
		next = at
	}
	if lasting || r.withdrawn.Load() || !o.repeats(r.doubt) || r.counted >= s.Egress.MaxAttempts || s.expired(r.since, next) {
		s.finish(r, o)
		return
	}
	s.logFailure(r, now)
	if !own && o.transient() && s.circuit.holds(now) { // the pause is that of all
		r.due = now
	}
	if r.request != nil {
		feed := r.request.address.feed
		feed.Metrics.Failed(feed.Target)
		s.pauses.add(r)
	}
}

// pause is the backoff before the next attempt. For a step it does not grow with an outage, in which the
// circuit sets the pace.
func (r *run) pause() time.Duration {
	switch {
	case r.last.lostAfterStart(), r.last.step.lostAfterProbe:
		return pauseAfter(r.counted)
	case r.last.step.kind != "" && r.last.unsent:
		return pauseAfter(min(r.attempts, unreachableToOpen))
	}
	return pauseAfter(r.attempts)
}

// note keeps what later attempts and operators have to know of an attempt.
func (r *run) note(o *outcome) {
	r.attempts++
	r.last = o.summary()
	r.noteBreak(&o.step)
	if o.safe {
		r.doubt = nil
	} else if o.unknown() {
		r.doubt = new(r.last)
		r.broke = r.broke || o.says(brokeBehindProxy)
	}
}

// counts reports whether an attempt counts for maxAttempts. Own says that the request is alone with its failure.
func (s *Service) counts(r *run, o *outcome, own bool) bool {
	switch {
	case s.AtMostOnce() && !o.turnedAway(): // also in an outage
		return true
	case o.renewed, o.status == http.StatusConflict && r.doubt != nil: // nobody knows for how long the earlier attempt runs
		return false
	}
	return own || o.reached() || o.step.lostAfterProbe
}

// finish ends a request. Once an attempt may have acted, the function gets that attempt's outcome in place of a refusal of a later one.
func (s *Service) finish(r *run, o outcome) {
	r.ended = time.Now()
	s.failures.note(&o, r.ended)
	if s.steps != nil {
		s.steps.finished(r.sender.id, &o, r.ended)
	}
	if o.denied() && s.warnedOfDenial.Allow(r.ended, hiddenFor) {
		s.Logger.Warn("an HTTP egress denies a request: check the secret in its headers, or add a log-in to the module (further denials are hidden for a minute)",
			"egress", s.Egress.ID.String(), "id", r.id.String(), "error", o.why)
	}
	if r.doubt != nil && o.inconclusive() {
		why := "the outcome of an earlier attempt is unknown (" + r.doubt.why + "), and the last attempt had: " + o.why
		o = outcome{status: r.doubt.status, fault: r.doubt.fault, why: why}
	}
	if r.broke && o.status == http.StatusServiceUnavailable && !o.reached() { // A server that the request has crashed refuses the next attempts.
		o = outcome{fault: faultConnection, why: "the connection of an earlier attempt broke behind a proxy, and the last attempt had: " + o.why}
	}
	if o.noLogin { // Only giveUpAfter ends such a request, and the service has not carried it out.
		o.fault = faultExpired
	}
	r.outcome = &o
	s.pauses.drop(r)
	s.Metrics.requests.WithLabelValues(s.Egress.ID.String(), o.label()).Inc()
	if r.request != nil {
		s.giveBack(r)
	}
}

// giveUp ends a request whose time is up.
func (s *Service) giveUp(r *run) { s.finish(r, r.result()) }

// giveBack hands the outcome of a request to its feed.
func (s *Service) giveBack(r *run) {
	if r.open {
		s.answers++
		s.answerBytes += len(r.outcome.body)
	}
	r.request.address.feed.finished(r)
	s.batch.wake(r)
}

// rowRemoved ends what is kept of a request, when the transaction is committed that has its answer.
func (s *Service) rowRemoved(r *run) {
	r.committed = true
	for _, stop := range r.stops {
		s.endStop(stop)
	}
	if r.removed != nil {
		close(r.removed)
		r.removed = nil
	}
	q := r.request
	if q == nil {
		delete(s.kept, r.id)
		return
	}
	s.release(r)
	a := q.address
	a.feed.unlink(q)
	s.count(a.function, -1)
	if r.open {
		a.open--
	}
	a.requests--
	s.takesTurn(a)
}

// release takes an outcome out of what is in memory for the loop.
func (s *Service) release(r *run) {
	if r.open && r.outcome != nil {
		s.answers--
		s.answerBytes -= len(r.outcome.body)
	}
	r.request = nil
}

// takesTurn lets an address wait for its turn, if it may begin another request, and forgets one without requests.
func (s *Service) takesTurn(a *address) {
	switch {
	case a.requests == 0:
		delete(a.feed.addresses, a.sender)
		s.addresses--
	case a.first != nil && !a.turn && a.admits(a.first, s.Egress.PerAddress):
		a.turn = true
		s.fresh.push(a)
	}
}

// logService says when the service goes down and comes back.
func (s *Service) logService(before bool) {
	switch {
	case s.circuit.open && !before:
		s.Logger.Warn("an HTTP egress fails for everybody: its requests are kept, and one tries for all", "egress", s.Egress.ID.String(), "error", s.circuit.why)
	case before && !s.circuit.open:
		s.Logger.Info("an HTTP egress gets answers again", "egress", s.Egress.ID.String())
	}
}

// hiddenFor is how long further failures are logged at level debug only.
const hiddenFor = time.Minute

// logFailure says that an attempt has failed and is followed by another one.
func (s *Service) logFailure(r *run, now time.Time) {
	log := s.Logger.Debug
	if s.warned.Allow(now, hiddenFor) {
		log = s.Logger.Warn
	}
	log("a request of a function failed: trying again (further failures of this egress are hidden for a minute)",
		"egress", s.Egress.ID.String(), "id", r.id.String(), "function", r.sender.function.name.String(), "key", r.sender.id, "attempts", r.attempts, "error", r.last.why)
}
