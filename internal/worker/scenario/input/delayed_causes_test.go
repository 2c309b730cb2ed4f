package input

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The random programs of package sim have found the cases of this file.

func TestAMessageStaysTimelyIfItsStuckSenderFirstSendsItToItself(t *testing.T) {
	atEachDesk(t, chained, func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 due")
		d.put("other", d.b, "stuck to g", d.b, "to f", d.a, "timely")
		// This timer waits for nothing, and so moves the floor of test/g.
		d.put("other", d.a, "after 8 nothing")
		time.Sleep(12 * time.Second)
		crash()
		d.mend()
		d.gets(d.a, "set", "timely", "due")
	})
}

func TestATimerWaitsForWhatAnEarlierMessageSendsToItsOwnAddress(t *testing.T) {
	for name, set := range map[string]func(d *desk) (outputs []string){
		"with a token":    func(d *desk) []string { d.put("in", d.a, "set", d.a, "3 due"); return []string{"set"} },
		"without a token": func(d *desk) []string { d.put("in", d.a, "after 3 due"); return []string{"after"} },
		"of another id":   func(d *desk) []string { d.put("in", d.b, "set", d.a, "3 due"); return nil },
	} {
		for _, topic := range []string{"in", "other"} {
			virtual.Subtest(t, name+", stuck behind "+topic, func(t *testing.T) {
				d := newDesk(t, "", chained, 2)
				before := set(d)
				time.Sleep(time.Second)
				way := map[string]string{"other": "to f " + d.a + " "}[topic]
				d.put(topic, d.a, "stuck", way+"to f", d.a, "to f", d.a, "timely")
				time.Sleep(10 * time.Second)
				d.mend()
				d.gets(d.a, append(before, "to", "to", "timely", "due")...)
			})
		}
	}
}

func TestATimerStopsAnAddressThatKeepsSendingToItself(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		var rounds, stoppedAfter atomic.Int64
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(time.Second)
			for _, argument := range call.Arguments {
				if string(argument) == "stop" {
					stoppedAfter.Store(rounds.Load())
				} else if string(argument) == "loop" && stoppedAfter.Load() == 0 {
					rounds.Add(1)
					r.Send(call.Target, "loop")
				}
			}
			return d.obey(ctx, call, r)
		})
		d.put("in", d.a, "set", d.a, "3 stop")
		d.put("in", d.a, "loop")
		time.Sleep(time.Minute)
		if n := stoppedAfter.Load(); n == 0 || n > 8 {
			t.Errorf("the timer has stopped the loop after %d of %d rounds", n, rounds.Load())
		}
	})
}

func TestTheTimerOfAnotherIDIsABarrierWhileItsReceiverIsStuck(t *testing.T) {
	atEachDesk(t, chained, func(d *desk, crash func()) {
		d.put("in", d.b, "set", d.a, "3 due")
		d.put("in", d.a, "stuck")
		time.Sleep(6 * time.Second)
		crash()
		d.put("other", d.b, "to f", d.a, "late")
		time.Sleep(10 * time.Second)
		d.mend()
		d.gets(d.a, "stuck", "due", "late")
	})
}

func TestTheTimerOfAnotherIDKeepsItsPlaceAmongThoseOfAStuckReceiver(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		d.put("in", d.a, "set", d.a, "2 own")
		d.put("in", lab.IDIn(0, 2, 1), "set", d.a, "5 other") // in the same partition
		d.gets(d.a, "set")
		d.put("in", d.a, "stuck")
		time.Sleep(8 * time.Second)
		d.put("in", d.a, "late")
		time.Sleep(time.Second)
		d.mend()
		d.gets(d.a, "set", "stuck", "own", "other", "late")
	})
}

func TestForgettingAnAddressLeavesTheBarrierOfAnotherIDsTimer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		var isLate atomic.Bool
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if strings.HasPrefix(string(call.Arguments[0]), "forget") {
				if !isLate.Load() {
					return lab.ErrFlaky
				}
				r.ForgetAddress()
			}
			return d.obey(ctx, call, r)
		})
		d.put("in", d.b, "set", d.a, "3 due")
		d.put("in", d.a, "forget")
		d.poison()
		d.Until("the notice has come", func() bool { return d.rowsOf(task.RowNotice) == 1 })
		isLate.Store(true)
		time.Sleep(20 * time.Second)
		d.gets(d.a, "forget")
		d.put("in", d.a, "late")
		time.Sleep(time.Second)
		d.mend()
		d.gets(d.a, "forget", "due", "late")
	})
}

// The calls of a slow function would give their messages the time of their end.
func TestByTimeCallsThatHangTogetherDoNotMakeTheirFunctionCountAsSlow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, lab.ByTime, "", 1)
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(50 * time.Millisecond) // or the next call of the first address would correct the estimate
			return d.obey(ctx, call, r)
		})
		const ids = 16
		for _, record := range []string{"takes 5", "later"} {
			for i := range ids {
				d.put("in", lab.IDIn(0, 2, i), record)
			}
			time.Sleep(2 * time.Second)
		}
		for i := range ids {
			d.gets(lab.IDIn(0, 2, i), "takes", "reply", "later")
		}
	})
}

// The function does not tell which message of a call has caused another.
func TestAMessageStaysTimelyIfItsCauseFollowsALaterOneInACall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		d.put("in", d.a, "set", d.a, "3 due")
		written, away := time.Now(), d.Block("other", 0)
		putAt(d.Lab, written, "other", 0, d.b, "to f "+d.a+" timely")
		time.Sleep(6 * time.Second)
		var calls atomic.Int64
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if call.Target.Type.Name == "g" && calls.Add(1) == 1 {
				time.Sleep(5 * time.Second) // The other two meet in the next call.
			}
			return d.obey(ctx, call, r)
		})
		d.put("other", d.b, "first")
		time.Sleep(time.Second)
		d.put("other", d.b, "later")
		time.Sleep(time.Second)
		away()
		d.gets(d.a, "set", "timely", "due")
	})
}

// The function test/f stands before test/h in reaches, but the reader test/g passes the reply of test/h on to it.
func TestATimerBehindAnAskerWaitsForItsOtherReplier(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", "reaches: [test/f, test/h, test/g],", 1)
		d.put("in", d.a, "after 3 due")
		d.put("other", d.a, "to h", d.a, "stuck to g", d.a, "to f", d.a, "timely")
		time.Sleep(10 * time.Second)
		d.mend()
		d.gets(d.a, "after", "timely", "due")
	})
}
