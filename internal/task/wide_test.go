package task

import "testing"

func TestWideCallsThatGainNothingStayRareAmongManyCallsInFlight(t *testing.T) {
	const inFlight = 1024
	var w width
	// round begins all calls before the first is answered, and returns how many were wide.
	round := func(taken int) (widened int) {
		for range inFlight {
			if w.takeTurn() {
				widened++
			}
		}
		for range widened {
			w.learn(2, taken)
		}
		return widened
	}
	round(0)
	if n := round(0); n == 0 || n > inFlight/50 {
		t.Errorf("%d of %d calls are wide, although none has gained anything", n, inFlight)
	}
	round(2)
	if n := round(2); n != inFlight {
		t.Errorf("%d of %d calls are wide, although they gain again", n, inFlight)
	}
}
