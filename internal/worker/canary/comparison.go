package canary

import (
	"fmt"
	"slices"
	"time"
)

const (
	// fewestCalls is how many calls the canary gets before its failures are judged: a quiet one would end by chance. One that has failed
	// every call for the time lasting need not have as many. Its circuit lets so few through that this could take half an hour.
	fewestCalls = 200
	// The canary fails clearly more often if it has moreFailures more than twice those that the old version has in as many calls, and
	// one call in failingShare fails. Where both fail alike, chance does not get that far.
	moreFailures = 10
	failingShare = 100
	// remembered is the number of the canary's calls at which all counts are halved, so that good hours do not hide a bad minute.
	remembered = 2000

	// lasting is for how long the canary has to be slow, or to fail every call. It lets a server warm up.
	lasting = 30 * time.Second
	// leastSlower is what a call has to take longer. A server in another zone doubles the time of a quick function, and harms nobody.
	leastSlower = 5 * time.Millisecond
	// Times are compared in rounds, each of which takes at least shortestRound and has at least fewestTimes answers of the canary.
	shortestRound = time.Second
	fewestTimes   = 15
	// timesKept is how many of the latest times a median is taken of.
	timesKept = 128
)

// comparison is what is known of both versions of a function. Its methods return why the canary is clearly worse, or nothing.
type comparison struct {
	canary, old version
	lastFailure error
	failing     time.Time // since when every call of the canary fails; zero: the last one did not
	round       time.Time // when the last round ended
	slow        time.Time // since when the canary is slower in every round; zero: it was not in the last one
}

// version is the recent calls of one version.
type version struct {
	calls, failures float64
	times           times
}

func (c *comparison) answered(took time.Duration, now time.Time) (worse string) {
	c.failing = time.Time{}
	c.canary.times.add(took)
	if worse := c.called(now); worse != "" {
		return worse
	}
	return c.slower(took, now)
}

func (c *comparison) failed(cause error, now time.Time) (worse string) {
	if c.failing.IsZero() {
		c.failing = now
	}
	c.lastFailure = cause
	c.canary.failures++
	return c.called(now)
}

// called counts a call of the canary, and compares failures.
func (c *comparison) called(now time.Time) (worse string) {
	canary, old := &c.canary, &c.old
	canary.calls++
	enough := canary.calls >= fewestCalls || !c.failing.IsZero() && now.Sub(c.failing) >= lasting
	expected := canary.calls * old.failures / max(old.calls, 1)
	if enough && canary.failures >= 2*expected+moreFailures && canary.failures*failingShare >= canary.calls {
		return fmt.Sprintf("failed in %.0f of %.0f calls, the old version in %.0f of %.0f; the last failure: %v",
			canary.failures, canary.calls, old.failures, old.calls, c.lastFailure)
	}
	if canary.calls >= remembered {
		canary.halve()
		old.halve()
	}
	return ""
}

func (v *version) halve() { v.calls, v.failures = v.calls/2, v.failures/2 }

// slower ends a round if it is complete, and compares times.
func (c *comparison) slower(took time.Duration, now time.Time) (worse string) {
	if c.canary.times.count < fewestTimes || c.old.times.count < fewestTimes || now.Sub(c.round) < shortestRound {
		return ""
	}
	canary, old := c.canary.times.median(), c.old.times.median()
	c.round, c.canary.times.count = now, 0
	switch {
	case canary < 2*old || canary-old < leastSlower:
		c.slow = time.Time{}
	case c.slow.IsZero():
		c.slow = now
	case now.Sub(c.slow) >= lasting && took >= 2*old: // after a pause the rest of the round is long ago
		const step = 100 * time.Microsecond
		return fmt.Sprintf("has been slower for %v: its median call takes %v, that of the old version %v",
			now.Sub(c.slow).Round(time.Second), canary.Round(step), old.Round(step))
	}
	return ""
}

// times are those of the latest calls.
type times struct {
	latest [timesKept]time.Duration
	count  int // that were added
}

func (t *times) add(took time.Duration) {
	t.latest[t.count%timesKept] = took
	t.count++
}

func (t *times) median() time.Duration {
	sorted := slices.Sorted(slices.Values(t.latest[:min(t.count, timesKept)]))
	return sorted[len(sorted)/2]
}
