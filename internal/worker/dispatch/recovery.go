package dispatch

import "time"

// recovery is the way of a limit back to where it was before an outage. The steps of a limit take a round trip each, which is too slow for
// long calls. So the limit keeps half of its calls, and each answer adds one. It does not keep all, because fewer servers may come back.
type recovery struct {
	former  int       // the limit before the outage; 0: it is reached again
	since   time.Time // when the outage began
	untried bool      // the function has never worked on a call, so too many calls were not what brought it down
}

// proven is the limit without the calls that may be too many: those of a silence that no answer has ended, and of a step that was not judged yet.
func (l *limit) proven() int {
	switch {
	case l.times.calls == 0:
		return l.shown()
	case l.trial.from > 0:
		return min(l.trial.from, l.calls)
	}
	return l.calls
}

// outageBegan halves the limit.
func (l *limit) outageBegan(now time.Time) {
	s := &l.silence
	failedAtOnce := s.from > 0 && s.first.IsZero() && !s.over && s.usual.mean() < StalledAfter
	r := recovery{former: l.proven(), since: now, untried: l.times.calls == 0 && failedAtOnce}
	*l = limit{calls: max(r.former/2, min(FewestCalls, l.most)), most: l.most, times: l.times, recovery: r, pipeline: l.pipeline}
}

// outageEnded lets a worker that has started during the outage begin as it would have without one: until the next answer, long calls do not
// count for the limit.
func (l *limit) outageEnded() {
	if l.recovery.untried {
		l.times, l.recovery.untried = times{}, false
	}
}

// regain notes the answer to a call that was made at the given time. It reports whether the limit was still below its former value.
func (l *limit) regain(made, now time.Time) bool {
	if l.calls >= min(l.recovery.former, l.most) {
		l.recovery.former = 0
		return false
	}
	if !made.Before(l.recovery.since) { // A server that goes down may still answer what it has.
		l.calls++
		l.tally.beginAfter(now)
	}
	return true
}
