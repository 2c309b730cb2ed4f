package httpout

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// failingToOpen is how many addresses have to fail in a row, with no success between, to open the circuit. If fewer addresses have requests, all of them
	// have to fail, but two at least: a single request that always fails has to end.
	failingToOpen = 5
	// unreachableToOpen is how many attempts in a row have to find no server to open the circuit.
	unreachableToOpen = 3
	// longestProbe bounds the pause between two probes while the circuit is open.
	longestProbe = 10 * time.Second
	// refusedLately is for how long a refusal of one address (429) shows that another one is not to blame for its own.
	refusedLately = time.Minute
	// forgetFailures is after how long the failures of requests that have ended say nothing about the service any more.
	forgetFailures = time.Minute
	// lateness is what a late timer may catch up with, so that a high rate is reached.
	lateness = 10 * time.Millisecond
)

// A circuit says when the next attempt may begin, for all requests of an egress together. It keeps the configured rate and the pause that
// the service has asked for. While the service is down, the circuit is open and lets only probes through. It does not read the clock.
type circuit struct {
	rate       time.Time // when perSecond allows the next attempt
	held       time.Time // the end of the pause that the service has asked for
	firstAsked time.Time // when the service first asked for this pause
	lastAsked  time.Time // when the service last asked for a pause

	success time.Time // when the last attempt succeeded

	// These fields describe the failures since the last success.
	since   time.Time          // the time of the first failure
	why     string             // the reason of the last failure
	noLogin bool               // that failure was one of the log-in
	busy    bool               // that failure was a refusal of too many requests
	failed  time.Time          // the time of the last failure
	failing []protocol.Address // the different senders, at most failingToOpen
	unsent  int                // the number of attempts that found no server

	open  bool
	probe time.Time // when the next probe begins; zero while the circuit is closed
	pause time.Duration

	window window

	refused [2]refusal // the latest refusals of two different senders, the latest first
}

type refusal struct {
	of protocol.Address
	at time.Time
}

// next is when an attempt may begin.
func (c *circuit) next() time.Time {
	next := c.rate
	for _, at := range []time.Time{c.held, c.probe, c.window.next()} {
		if at.After(next) {
			next = at
		}
	}
	return next
}

// age notes the attempts that the service has accepted without an answer yet. Such an attempt shows that
// the service is no longer busy. It does not end an outage, because a service that is down may hang.
func (c *circuit) age(now time.Time) {
	if !c.acceptsAt().IsZero() && c.window.age(now) && c.open {
		c.clearFailures()
	}
}

// acceptsAt is when age has something to do; the zero time: not before an attempt begins or ends.
func (c *circuit) acceptsAt() time.Time {
	if c.open && !c.window.busy {
		return time.Time{}
	}
	return c.window.acceptsAt()
}

// pace takes over the worker's share of the limits. It shortens the wait for the next attempt if the share of perSecond has grown since the last one.
func (c *circuit) pace(atOnce int, perSecond float64) {
	c.window.most = float64(atOnce)
	if perSecond > 0 {
		c.rate = earlier(c.rate, c.window.latest.began.Add(interval(perSecond)))
	}
}

func interval(perSecond float64) time.Duration {
	return time.Duration(float64(time.Second) / perSecond)
}

// begun notes the start of an attempt, and returns the ticket to pass to ended. perSecond limits the attempts; 0 means no limit.
func (c *circuit) begun(now time.Time, perSecond float64) ticket {
	if c.open {
		c.pause = backoff.Next(c.pause, firstPause, longestProbe)
		c.probe = now.Add(c.pause)
	}
	if perSecond > 0 {
		if earliest := now.Add(-lateness); c.rate.Before(earliest) {
			c.rate = earliest
		}
		c.rate = c.rate.Add(interval(perSecond))
	}
	return c.window.begin(now)
}

// ended notes the outcome of an attempt; addresses is the number of addresses that have requests. It reports whether a failure is the request's own,
// and not one that it shares with others.
func (c *circuit) ended(t ticket, now time.Time, of protocol.Address, o *outcome, addresses int) (own bool) {
	began, pending := t.began, c.window.remove(t)
	own = !o.unsent
	if !o.made() || o.canceled {
		return own
	}
	if o.lostAfterStart() { // The next attempt shows whether the server is down.
		return false
	}
	if began.After(c.lastAsked) && (o.holdsAll() || !o.transient()) {
		c.lift() // only an operator's retry begins during a hold, and its answer is the newer word of the service
	}
	if o.holdsAll() {
		c.hold(now, o.wait)
	}
	switch {
	case o.throttled:
		own = c.refuse(now, of) && own
	case !o.transient():
		c.healthy(now, pending)
		return true
	case o.status/100 == 4:
		return true // the service works, and has something against this request
	}
	c.window.failed(o.throttled || o.holdsAll(), now.Sub(began))
	if began.Before(c.success) {
		return own // others had answers meanwhile
	}
	c.fail(now, of, o, addresses)
	return own && !c.open
}

// hold keeps all attempts back for as long as the service asks for.
func (c *circuit) hold(now time.Time, hold time.Duration) {
	if !c.held.After(now) {
		c.firstAsked = now
	}
	if until := now.Add(hold); until.After(c.held) {
		c.held = until
	}
	c.lastAsked = now
	c.window.narrow()
}

// lift ends the pause that the service has asked for.
func (c *circuit) lift() { c.held = time.Time{} }

// rest forgets old failures, and an outage, when requests come after a time without any.
func (c *circuit) rest(now time.Time) {
	if now.Sub(c.failed) >= forgetFailures {
		c.clearFailures()
	}
}

func (c *circuit) clearFailures() {
	c.failing, c.unsent, c.open, c.probe = c.failing[:0], 0, false, time.Time{}
}

// holds reports whether all attempts wait now, so that a request needs no pause of its own.
func (c *circuit) holds(now time.Time) bool { return c.open || c.held.After(now) }

// recovers reports whether other attempts wait until the service accepts one.
func (c *circuit) recovers() bool { return c.open || len(c.window.pending) > 0 }

func (c *circuit) healthy(now time.Time, pending bool) {
	c.success = now
	c.clearFailures()
	if pending {
		c.window.grow()
	}
}

func (c *circuit) fail(now time.Time, of protocol.Address, o *outcome, addresses int) {
	if len(c.failing) == 0 && c.unsent == 0 {
		c.since = now
	}
	c.why, c.noLogin, c.busy, c.failed = o.why, o.noLogin, o.throttled, now
	if o.unsent {
		c.unsent++
	}
	if len(c.failing) < failingToOpen && !slices.Contains(c.failing, of) {
		c.failing = append(c.failing, of)
	}
	if !c.open && (c.unsent >= unreachableToOpen || len(c.failing) >= min(failingToOpen, max(addresses, 2))) {
		c.open, c.pause, c.probe = true, firstPause, now.Add(firstPause)
		c.window.narrow()
	}
}

// refuse notes that the service wants fewer requests, and reports whether only this sender was told so lately.
func (c *circuit) refuse(now time.Time, of protocol.Address) (own bool) {
	own = true
	for _, r := range c.refused {
		if r.of != of && now.Sub(r.at) < refusedLately {
			own = false
		}
	}
	if c.refused[0].of != of {
		c.refused[1] = c.refused[0]
	}
	c.refused[0] = refusal{of, now}
	return own
}

// A trouble is what operators see of a service that answers nobody, or wants to be left alone.
type trouble struct {
	since, until time.Time // until: zero if it is not known
	why          string
	busy         bool // the service refuses requests as too many
}

func (c *circuit) trouble(now time.Time) trouble {
	switch {
	case c.held.After(now):
		why := fmt.Sprintf("the service wants no requests until %s (Retry-After)", c.held.UTC().Format(time.RFC3339))
		return trouble{since: c.firstAsked, until: c.held, why: why}
	case c.open:
		return trouble{since: c.since, why: c.why, busy: c.busy}
	}
	return trouble{}
}
