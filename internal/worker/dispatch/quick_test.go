package dispatch

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// limitsAt answers calls for 20 s at the rate that each limit gives, and returns the lowest and highest limit of the second half.
func limitsAt(perSecond func(calls int) int) (lowest, highest int) {
	l, began := newLimit(1024), time.Unix(1000, 0)
	lowest = l.most
	for now := began; now.Sub(began) < 20*time.Second; {
		each := time.Second / time.Duration(perSecond(l.now()))
		l.reached(true, now)
		now = now.Add(each)
		l.answered(1, time.Duration(l.now())*each, 0, now)
		if now.Sub(began) > 10*time.Second {
			lowest, highest = min(lowest, l.now()), max(highest, l.now())
		}
	}
	return lowest, highest
}

func TestOnlyAQuickEndpointGetsSeveralBundlesWithoutATrial(t *testing.T) {
	if lowest, _ := limitsAt(func(int) int { return 50_000 }); lowest < quickCalls*3/4 {
		t.Errorf("a quick function has %d calls", lowest)
	}
	if _, highest := limitsAt(func(int) int { return 10_000 }); highest > 2*FewestCalls {
		t.Errorf("a function that computes has %d calls", highest)
	}
	if lowest, _ := limitsAt(func(calls int) int { return calls * 200 }); lowest <= quickCalls {
		t.Errorf("a function that waits 5 ms is held at %d calls", lowest)
	}
}

// A server takes 150 ms for its first calls, which ask for states or fail. Afterwards each takes 20 ms.
func TestASlowStartWithoutGoodAnswersDoesNotHoldTheLimit(t *testing.T) {
	const first, later = 150 * time.Millisecond, 20 * time.Millisecond
	for _, good := range []int{0, FewestCalls / 2} {
		l, began := newLimit(1024), time.Unix(1000, 0)
		l.reached(true, began)
		l.filled(true, FewestCalls, began)
		if l.grow(began.Add(silentFor), false); l.now() != 2*FewestCalls {
			t.Fatalf("the silence allows %d calls", l.now())
		}
		now := began.Add(first)
		for i := range FewestCalls {
			if l.ended(first, now); i < good {
				l.answered(1, first, 0, now)
			}
		}
		for ; now.Sub(began) < 5*time.Second; now = now.Add(later / time.Duration(l.now())) {
			l.ended(later, now)
			l.answered(1, later, 0, now)
		}
		if l.now() != 1024 {
			t.Errorf("with %d good answers at first, the limit is %d after 5 s", good, l.now())
		}
	}
}

func TestMessagesGatherOnlyBrieflyAndNotBesideUrgentOnes(t *testing.T) {
	d, fn, now := newPatternDispatcher(64), protocol.TypeName{Namespace: "shop", Name: "cart"}, time.Unix(1000, 0)
	e := d.Endpoint(fn)
	e.called = now
	if _, waits := d.Gather(fn, now.Add(longestGather)); waits || e.gathers() {
		t.Error("a function that has had no call for long waits on")
	}
	if until, waits := d.Gather(fn, now); !waits || !e.gathers() || until != now.Add(longestGather) {
		t.Errorf("waits: %v, until %v", waits, until)
	}
	if d.ResumeAll(); e.gathers() {
		t.Error("it waits in the next step, too")
	}
	d.Gather(fn, now)
	if e.ready(queueOf(t, "sent by a function")); e.gathers() {
		t.Error("a message of a function waits")
	}
}

// Records that come slowly would need many seconds to gather, and those of other topics would wait behind them.
func TestMessagesDoNotGatherBehindOneThatHasWaitedLong(t *testing.T) {
	for waited, want := range map[time.Duration]bool{longestWait - time.Millisecond: true, longestWait: false} {
		d, fn, now := newPatternDispatcher(64), protocol.TypeName{Namespace: "shop", Name: "cart"}, time.UnixMilli(0).Add(waited)
		e := d.Endpoint(fn)
		if begun, err := d.Begin(t.Context(), &Call{}, e, queueOf(t, "arrived at 0"), now); !begun {
			t.Fatal(err)
		}
		if _, waits := d.Gather(fn, now); waits != want {
			t.Errorf("after a call that has waited %v, messages gather: %v", waited, waits)
		}
		e.called = now.Add(longestGather)
		if _, waits := d.Gather(fn, e.called); !waits {
			t.Errorf("after a call that has waited %v, messages never gather again", waited)
		}
	}
}
