package canary

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

var (
	cart      = protocol.TypeName{Namespace: "shop", Name: "cart"}
	errStatus = errors.New("status 500")
	start     = time.Unix(1_000_000, 0)
)

// behaviour is how a version does. Fails is asked with the number of the call, from 1 on; nil: none fails.
type behaviour struct {
	took  time.Duration
	fails func(call int) bool
}

func every(n int) func(int) bool { return func(call int) bool { return call%n == 0 } }

// run is a trial with a clock of its own.
type run struct {
	*Trial
	now   time.Time
	calls int // of the canary
}

func newRun() *run { return &run{Trial: New(module.AllIDs), now: start} }

// call calls both versions so often, with a pause before each call, or until the trial has ended.
func (r *run) call(fn protocol.TypeName, n int, pause time.Duration, canary, old behaviour) {
	for ; n > 0 && r.Ended() == nil; n-- {
		r.now = r.now.Add(pause)
		r.calls++
		if old.fails != nil && old.fails(r.calls) {
			r.OldFailed(fn)
		} else {
			r.OldAnswered(fn, old.took)
		}
		if canary.fails != nil && canary.fails(r.calls) {
			r.Failed(fn, errStatus, r.now)
		} else {
			r.Answered(fn, canary.took, r.now)
		}
	}
}

func TestACanaryEndsWhenItIsClearlyWorse(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		pause       time.Duration
		canary, old behaviour
		endsAt      int // 0: it does not end
		why         string
	}{
		"the same":              {pause: ms, canary: behaviour{took: 10 * ms}, old: behaviour{took: 10 * ms}},
		"every call fails":      {ms, behaviour{fails: every(1)}, behaviour{}, 200, "shop/cart failed in 200 of 200 calls, the old version in 0 of 200; the last failure: status 500"},
		"few calls, all fail":   {2 * time.Second, behaviour{fails: every(1)}, behaviour{}, 16, "failed in 16 of 16 calls"},
		"very few, all fail":    {time.Hour, behaviour{fails: every(1)}, behaviour{}, 10, "failed in 10 of 10 calls"},
		"few calls, half fail":  {time.Hour, behaviour{fails: every(2)}, behaviour{}, 200, "failed in 100 of 200 calls"},
		"2% fail":               {ms, behaviour{fails: every(50)}, behaviour{}, 500, "failed in 10 of 500 calls"},
		"0.8% fail":             {pause: ms, canary: behaviour{fails: every(125)}},
		"both fail":             {pause: time.Second, canary: behaviour{fails: every(1)}, old: behaviour{fails: every(1)}},
		"a little more fail":    {pause: ms, canary: behaviour{fails: every(8)}, old: behaviour{fails: every(10)}},
		"far more fail":         {ms, behaviour{fails: every(2)}, behaviour{fails: every(10)}, 200, "100 of 200 calls, the old version in 20 of 200"},
		"twice the time":        {10 * ms, behaviour{took: 20 * ms}, behaviour{took: 10 * ms}, 3015, "slower for 30s: its median call takes 20ms, that of the old version 10ms"},
		"nearly twice the time": {pause: 10 * ms, canary: behaviour{took: 19 * ms}, old: behaviour{took: 10 * ms}},
		"slower, and quick":     {pause: 10 * ms, canary: behaviour{took: 3 * ms}, old: behaviour{took: ms / 2}},
	} {
		r := newRun()
		r.call(cart, 20_000, test.pause, test.canary, test.old)
		switch end := r.Ended(); {
		case end == nil && test.endsAt > 0:
			t.Errorf("%s: it has not ended", name)
		case end != nil && (r.calls != test.endsAt || !strings.Contains(end.Why, test.why) || !end.At.Equal(r.now)):
			t.Errorf("%s: it has ended with call %d: %+v; want call %d: %s", name, r.calls, end, test.endsAt, test.why)
		case r.Selects("ada") != (end == nil):
			t.Errorf("%s: it selects an id: %v, and its end is %+v", name, r.Selects("ada"), end)
		}
	}
}

func TestVersionsThatFailAlikeDoNotEndItByChance(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, rate := range []float64{0.005, 0.01, 0.02, 0.05, 0.3} {
		flaky := behaviour{fails: func(int) bool { return random.Float64() < rate }}
		for range 20 {
			r := newRun()
			r.call(cart, 10_000, time.Millisecond, flaky, flaky)
			if end := r.Ended(); end != nil {
				t.Errorf("both fail in %v of their calls, and it has ended: %s", rate, end.Why)
			}
		}
	}
}

func TestGoodHoursDoNotHideABadMinute(t *testing.T) {
	t.Parallel()
	r := newRun()
	r.call(cart, 200_000, 100*time.Millisecond, behaviour{}, behaviour{})
	r.call(cart, 250, 100*time.Millisecond, behaviour{fails: every(10)}, behaviour{})
	if r.Ended() == nil {
		t.Error("it has not ended")
	}
}

func TestACanaryMayBeSlowForAWhile(t *testing.T) {
	t.Parallel()
	r, slow, quick := newRun(), behaviour{took: time.Second}, behaviour{took: 10 * time.Millisecond}
	for range 3 {
		r.call(cart, 2500, 10*time.Millisecond, slow, quick)
		r.call(cart, 300, 10*time.Millisecond, quick, quick)
	}
	r.call(cart, 500, 10*time.Millisecond, slow, quick)
	r.call(cart, 200, time.Minute, quick, quick) // the slow calls are long ago
	if end := r.Ended(); end != nil {
		t.Errorf("it has ended: %s", end.Why)
	}
}

func TestEachFunctionIsComparedWithItself(t *testing.T) {
	t.Parallel()
	r, slow, quick := newRun(), behaviour{took: time.Second, fails: every(5)}, behaviour{took: time.Millisecond}
	for range 1000 {
		r.OldAnswered(cart, quick.took)
		r.OldAnswered(cart, quick.took)
		r.call(protocol.TypeName{Namespace: "shop", Name: "report"}, 1, time.Second, slow, slow)
	}
	if end := r.Ended(); end != nil {
		t.Errorf("it has ended: %s", end.Why)
	}
	for i := range 10 * mostFunctions {
		r.OldFailed(protocol.TypeName{Namespace: "shop", Name: fmt.Sprint(i)})
	}
	if n := len(r.functions); n > mostFunctions+1 {
		t.Errorf("it remembers %d functions", n)
	}
}
