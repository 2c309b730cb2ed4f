package dispatch

import (
	"testing"
	"time"
)

func TestALimitKeepsHalfOfItsCallsInAnOutageAndRegainsTheRestInOneRound(t *testing.T) {
	l, now := newLimit(1024), time.Unix(1000, 0)
	l.answered(1, time.Minute, 0, now)
	l.calls, l.trial.from = 1024, 400 // The last step may have been too much.
	l.outageBegan(now)
	l.answered(1, time.Minute, 0, now.Add(time.Second)) // a call from before the outage
	l.outageEnded()
	if l.now() != 200 {
		t.Errorf("the limit is %d after the outage, want 200", l.now())
	}
	for range 210 {
		l.answered(1, time.Minute, 0, now.Add(time.Hour))
	}
	if l.now() != 400 {
		t.Errorf("the limit is %d after a round of answers, want 400", l.now())
	}
}

// If the first calls of a worker have timed out, they may have been too many, and the same start would bring the function down again.
func TestAWorkerThatStartsInAnOutageBeginsAsUsualUnlessItsCallsTimedOut(t *testing.T) {
	for failedAfter, counted := range map[time.Duration]int{time.Millisecond: 0, 2 * time.Minute: FewestCalls} {
		l, now := newLimit(1024), time.Unix(1000, 0)
		l.ended(failedAfter, now)
		l.outageBegan(now)
		now = now.Add(time.Hour)
		l.answered(1, time.Minute, 0, now) // the probe
		l.outageEnded()
		if got := l.counted(FewestCalls, FewestCalls, now.Add(StalledAfter)); got != counted {
			t.Errorf("after failures that took %v, %d long calls count for the limit, want %d", failedAfter, got, counted)
		}
	}
}
