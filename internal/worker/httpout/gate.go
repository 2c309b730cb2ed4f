package httpout

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// everybody is how many addresses have to fail in a row, with no success between, before the service is taken for down. If fewer have
	// requests, it is all of them, but two at least: one request that always fails has to end.
	everybody = 5
	// unreachable is how many attempts in a row find no server, before the same.
	unreachable = 3
	// longestProbe bounds the pause between the attempts that are made for all while the service is down.
	longestProbe = 10 * time.Second
	// refusedLately is for how long a refusal of one address (429) shows that another one is not to blame for its own.
	refusedLately = time.Minute
	// forgetFailures is after how long the failures of requests that have ended say nothing about the service any more.
	forgetFailures = time.Minute
	// patience is how long another attempt waits for the answer of one that is made for all.
	patience = time.Second
	// widest is how many attempts at once show that a service has recovered.
	widest = 64
	// lateness is what a late timer may catch up with, so that a high rate is reached.
	lateness = 10 * time.Millisecond
)

// A gate says when the next attempt may begin, for all requests of an egress together: it keeps the rate, the time that the service has
// asked for, and the pause while it is down. Times are given to it.
type gate struct {
	rate  time.Time // the next attempt that perSecond allows
	held  time.Time // until when the service wants to be left alone
	asked time.Time // when it began to say so
	said  time.Time // when it said so last

	success time.Time // the last one

	// Of failures in a row:
	since   time.Time          // of the first one
	why     string             // of the last one
	failed  time.Time          // of the last one
	failing []protocol.Address // different ones, at most everybody
	unsent  int

	down  bool
	probe time.Time // when the next attempt is made for all; zero: it is not down
	pause time.Duration

	// After an outage or a refusal of all, attempts are made one by one at first. Each success doubles how many there are at once, or adds one
	// to them if the service has asked for a pause: it takes some, and has to refuse the rest.
	window int // attempts at once; 0: as many as usual
	gentle bool
	era    int       // counts these times
	under  int       // attempts that have begun in this era and go on
	latest time.Time // when the last one began

	refused [2]refusal // of different senders, the latest first
}

type refusal struct {
	of protocol.Address
	at time.Time
}

// next is when an attempt may begin.
func (g *gate) next() time.Time {
	next := g.rate
	for _, at := range []time.Time{g.held, g.probe} {
		if at.After(next) {
			next = at
		}
	}
	if at := g.latest.Add(patience); g.window > 0 && g.under >= g.window && at.After(next) {
		return at // unless one of those before ends: each may hang
	}
	return next
}

// pace shortens the wait for the next attempt if the worker's share of perSecond has grown since the last one.
func (g *gate) pace(perSecond float64) {
	if perSecond > 0 {
		g.rate = earlier(g.rate, g.latest.Add(interval(perSecond)))
	}
}

func interval(perSecond float64) time.Duration {
	return time.Duration(float64(time.Second) / perSecond)
}

// begun notes an attempt, of which perSecond may begin; 0: any number. It returns the era, which ended needs.
func (g *gate) begun(now time.Time, perSecond float64) (era int) {
	g.under++
	g.latest = now
	if g.down {
		g.pause = backoff.Next(g.pause, firstPause, longestProbe)
		g.probe = now.Add(g.pause)
	}
	if perSecond > 0 {
		if earliest := now.Add(-lateness); g.rate.Before(earliest) {
			g.rate = earliest
		}
		g.rate = g.rate.Add(interval(perSecond))
	}
	return g.era
}

// ended notes how an attempt has ended that began then; of so many addresses that have requests. It reports whether a failure is the request's own: one
// that it shares with others does not count.
func (g *gate) ended(began, now time.Time, of protocol.Address, o *outcome, era, addresses int) (own bool) {
	current := era == g.era
	if current {
		g.under--
	}
	own = !o.unsent
	if !o.made() || o.canceled {
		return own
	}
	if began.After(g.said) && (o.holdsAll() || !o.transient()) {
		g.lift() // only an operator's retry begins during a hold, and its answer is the newer word of the service
	}
	if o.holdsAll() {
		g.hold(now, o.wait)
	}
	switch {
	case o.throttled:
		own = g.refuse(now, of)
	case !o.transient():
		g.healthy(now, current)
		return true
	case o.status/100 == 4:
		return true // the service works, and has something against this request
	}
	if began.Before(g.success) {
		return own // others had answers meanwhile
	}
	g.fail(now, of, o, addresses)
	return own && !g.down
}

// hold keeps all attempts back for as long as the service asks for.
func (g *gate) hold(now time.Time, hold time.Duration) {
	if !g.held.After(now) {
		g.asked = now
	}
	if until := now.Add(hold); until.After(g.held) {
		g.held = until
	}
	g.said = now
	g.narrow(true)
}

// lift ends the time that the service has asked for.
func (g *gate) lift() { g.held = time.Time{} }

// rest forgets old failures, and an outage, when requests come after a time without any.
func (g *gate) rest(now time.Time) {
	if now.Sub(g.failed) >= forgetFailures {
		g.clearFailures()
	}
}

func (g *gate) clearFailures() {
	g.failing, g.unsent, g.down, g.probe = g.failing[:0], 0, false, time.Time{}
}

// narrow begins an era in which attempts are made one by one.
func (g *gate) narrow(gentle bool) { g.window, g.gentle, g.under, g.era = 1, gentle, 0, g.era+1 }

// holds reports whether all attempts wait now, so that a request needs no pause of its own.
func (g *gate) holds(now time.Time) bool { return g.down || g.held.After(now) }

func (g *gate) healthy(now time.Time, current bool) {
	g.success = now
	g.clearFailures()
	if g.window == 0 || !current {
		return
	}
	if g.gentle {
		g.window++
	} else {
		g.window *= 2
	}
	if g.window > widest {
		g.window = 0
	}
}

func (g *gate) fail(now time.Time, of protocol.Address, o *outcome, addresses int) {
	if len(g.failing) == 0 && g.unsent == 0 {
		g.since = now
	}
	g.why, g.failed = o.why, now
	if o.unsent {
		g.unsent++
	}
	if len(g.failing) < everybody && !slices.Contains(g.failing, of) {
		g.failing = append(g.failing, of)
	}
	if !g.down && (g.unsent >= unreachable || len(g.failing) >= min(everybody, max(addresses, 2))) {
		g.down, g.pause, g.probe = true, firstPause, now.Add(firstPause)
		g.narrow(false)
	}
}

// refuse notes that the service wants fewer requests, and reports whether only this sender was told so lately.
func (g *gate) refuse(now time.Time, of protocol.Address) (own bool) {
	own = true
	for _, r := range g.refused {
		if r.of != of && now.Sub(r.at) < refusedLately {
			own = false
		}
	}
	if g.refused[0].of != of {
		g.refused[1] = g.refused[0]
	}
	g.refused[0] = refusal{of, now}
	return own
}

// A trouble is what operators see of a service that answers nobody, or wants to be left alone.
type trouble struct {
	since, until time.Time // until: zero if it is not known
	why          string
}

func (g *gate) trouble(now time.Time) trouble {
	switch {
	case g.held.After(now):
		why := fmt.Sprintf("the service wants no requests until %s (Retry-After)", g.held.UTC().Format(time.RFC3339))
		return trouble{since: g.asked, until: g.held, why: why}
	case g.down:
		return trouble{since: g.since, why: g.why}
	}
	return trouble{}
}
